package volume

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"weir/spec/soak"
)

const serveArgument = "serve"

func TestMain(m *testing.M) {
	if len(os.Args) != 3 || os.Args[1] != serveArgument {
		os.Exit(m.Run())
	}
	if err := Serve(os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// emptyDir returns a directory for a volume, and checks at the end that no file or mount is left.
func emptyDir(t *testing.T) string {
	t.Helper()
	if err := Available(); err != nil {
		t.Skip(err)
	}
	dir := t.TempDir()
	t.Cleanup(func() {
		mounts, err := os.ReadFile("/proc/self/mounts")
		succeed(t, err)
		entries, err := os.ReadDir(dir)
		succeed(t, err)
		if strings.Contains(string(mounts), dir) || len(entries) > 0 {
			t.Errorf("%s is not cleaned up: it has %v, and the mounts are\n%s", dir, entries, mounts)
		}
	})
	return filepath.Join(dir, "volume")
}

func mount(t *testing.T, limits Limits) *Volume {
	t.Helper()
	v, err := Mount([]string{os.Args[0], serveArgument}, emptyDir(t), limits)
	succeed(t, err)
	return v
}

// timeDirectWrites returns how long writers take that work side by side, and each write count blocks.
func timeDirectWrites(t *testing.T, dir string, writers, count, size int) time.Duration {
	t.Helper()
	block, err := unix.Mmap(-1, 0, size, unix.PROT_READ, unix.MAP_PRIVATE|unix.MAP_ANON) // aligned
	succeed(t, err)
	defer unix.Munmap(block)

	var group errgroup.Group
	began := time.Now()
	for writer := range writers {
		group.Go(func() error {
			f, err := os.OpenFile(filepath.Join(dir, fmt.Sprint(writer)), os.O_CREATE|os.O_WRONLY|unix.O_DIRECT, 0o600)
			for i := 0; i < count && err == nil; i++ {
				_, err = f.Write(block)
			}
			return errors.Join(err, f.Close())
		})
	}
	succeed(t, group.Wait())
	return time.Since(began)
}

func TestWritesTakeAsLongAsTheLimitsSay(t *testing.T) {
	soak.Only(t, soak.Machine)
	for _, c := range []struct {
		name                 string
		limits               Limits
		writers, count, size int // which take a second
	}{
		{name: "latency", limits: Limits{Latency: 2 * time.Millisecond}, writers: 1, count: 500, size: 4096},
		{name: "overlap", limits: Limits{Latency: 20 * time.Millisecond}, writers: 8, count: 50, size: 4096},
		{name: "bandwidth", limits: Limits{Bandwidth: 50}, writers: 2, count: 24, size: 1 << 20},
		{name: "operations", limits: Limits{IOPS: 200}, writers: 1, count: 50, size: 4 * operationBytes},
	} {
		t.Run(c.name, func(t *testing.T) {
			v := mount(t, c.limits)
			defer func() { succeed(t, v.Close()) }()
			// Written lifts the limits for a moment, and must restore them.
			_, err := v.Written()
			succeed(t, err)

			took := timeDirectWrites(t, v.dir, c.writers, c.count, c.size)
			t.Log(took)
			if took < time.Second-2*burst || took > 4*time.Second {
				t.Errorf("the writes take %v, want about a second", took)
			}
		})
	}
}

func TestUnsyncedWritesAreCountedAndReadBack(t *testing.T) {
	soak.Only(t, soak.Machine)
	v := mount(t, Limits{Latency: time.Millisecond})
	defer func() { succeed(t, v.Close()) }()
	data, path := bytes.Repeat([]byte("0123456789"), 1e6), filepath.Join(v.dir, "file")

	before, err := v.Written()
	succeed(t, errors.Join(err, os.WriteFile(path, data, 0o600)))
	after, err := v.Written()
	succeed(t, err)
	if ratio := float64(after-before) / float64(len(data)); ratio < 1 || ratio > 1.1 {
		t.Errorf("%d bytes count as %d", len(data), after-before)
	}

	f, err := os.Open(path)
	succeed(t, err)
	succeed(t, errors.Join(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close()))
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, data) {
		t.Errorf("the file has changed; error: %v", err)
	}
}

func TestChildCleansUpWithoutItsParent(t *testing.T) {
	soak.Only(t, soak.Machine)
	v := mount(t, Limits{Bandwidth: 1})
	succeed(t, os.WriteFile(filepath.Join(v.dir, "unsynced"), make([]byte, 1e7), 0o600))

	// The child ends only after the loop device has let go of its file.
	succeed(t, errors.Join(v.child.Process.Signal(unix.SIGTERM), v.requests.Close(), v.child.Wait()))
}

func TestParentCleansUpWithoutItsChild(t *testing.T) {
	soak.Only(t, soak.Machine)
	v := mount(t, Limits{IOPS: 100})
	succeed(t, v.child.Process.Kill())
	if err := v.Close(); err == nil || !strings.Contains(err.Error(), "killed") {
		t.Errorf("the error is %v", err)
	}
}

func TestFailedMountSaysWhy(t *testing.T) {
	soak.Only(t, soak.Machine)
	_, err := Mount([]string{"sh", "-c", "echo no device >&2; exit 1"}, emptyDir(t), Limits{})
	if err == nil || !strings.Contains(err.Error(), "no device") {
		t.Errorf("the error is %v", err)
	}
}
