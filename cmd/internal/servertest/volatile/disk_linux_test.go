package volatile

import (
	"errors"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// original is what each file holds at first. It ends within its third page.
var original = strings.Repeat("0123456789", 1000)

// Each case opens a file of its own with some flags, and changes it in another process.
var cases = map[string]struct {
	flags  int
	change func(*os.File) error
	want   string
}{
	"append":             {flags: os.O_APPEND, change: write, want: original},
	"overwrite":          {change: write, want: original},
	"overwrite twice":    {change: steps(write, write), want: original},
	"across pages":       {change: writeAt(pageBytes - 1), want: original},
	"across the end":     {change: writeAt(len(original) - 1), want: original},
	"after a seek":       {change: steps(seek, write), want: original},
	"several buffers":    {change: writeBuffers, want: original},
	"direct":             {change: writeDirect, want: original},
	"truncate":           {change: steps(truncate, writeAt(pageBytes)), want: original},
	"truncate on open":   {flags: os.O_TRUNC, change: write, want: original},
	"allocate":           {change: allocate, want: original},
	"fsync":              {change: steps(write, (*os.File).Sync, write), want: "new" + original[3:]},
	"fdatasync":          {change: steps(truncate, datasync, write), want: "01234"},
	"another descriptor": {change: steps(write, syncByName), want: "new" + original[3:]},
	"O_SYNC":             {flags: os.O_TRUNC | os.O_SYNC, change: write, want: "new"},
	"O_DSYNC":            {flags: os.O_APPEND | unix.O_DSYNC, change: write, want: original + "new"},
	"replace":            {change: steps(write, replace), want: ""},
	"replace and sync":   {change: steps(write, replace, syncByName), want: "new"},
}

func steps(all ...func(*os.File) error) func(*os.File) error {
	return func(f *os.File) (err error) {
		for _, step := range all {
			err = errors.Join(err, step(f))
		}
		return err
	}
}

func errorOf[T any](_ T, err error) error { return err }

func write(f *os.File) error    { return errorOf(f.WriteString("new")) }
func seek(f *os.File) error     { return errorOf(f.Seek(2*pageBytes, 0)) }
func truncate(f *os.File) error { return f.Truncate(5) }
func allocate(f *os.File) error { return unix.Fallocate(int(f.Fd()), 0, 0, 8*pageBytes) }
func datasync(f *os.File) error { return unix.Fdatasync(int(f.Fd())) }

func writeAt(offset int) func(*os.File) error {
	return func(f *os.File) error { return errorOf(f.WriteAt([]byte("new"), int64(offset))) }
}

func writeBuffers(f *os.File) error {
	return errorOf(unix.Writev(int(f.Fd()), [][]byte{make([]byte, pageBytes), {1}}))
}

func writeDirect(f *os.File) error {
	_, _ = unix.FcntlInt(f.Fd(), unix.F_SETFL, unix.O_DIRECT) // not every file system has direct writes
	aligned, err := unix.Mmap(-1, 0, pageBytes, unix.PROT_READ, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	return errors.Join(err, errorOf(f.WriteAt(aligned, pageBytes)))
}

func syncByName(f *os.File) error {
	other, err := os.Open(f.Name())
	return errors.Join(err, other.Sync(), other.Close())
}

func replace(f *os.File) error {
	return errors.Join(os.WriteFile("next", []byte("new"), 0o600), os.Rename("next", f.Name()))
}

const changeArgument = "change-files"

func TestMain(m *testing.M) {
	switch {
	case len(os.Args) > 1 && os.Args[1] == LaunchArgument:
		log.Fatal(Launch(os.Args[2:]))
	case len(os.Args) > 1 && os.Args[1] == changeArgument:
		for name, c := range cases {
			f, err := os.OpenFile(name, os.O_RDWR|c.flags, 0)
			if err := errors.Join(err, c.change(f), f.Close()); err != nil {
				log.Fatal(name, ": ", err)
			}
		}
	default:
		m.Run()
	}
}

// changeFiles runs all cases in dir, in a process that uses a new disk for diskDir.
func changeFiles(t *testing.T, diskDir, dir string) *Disk {
	disk, err := New(diskDir)
	for name := range cases {
		err = errors.Join(err, os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, name), []byte(original), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(disk.Close)

	cmd := exec.Command("/proc/self/exe", changeArgument)
	cmd.Dir = dir
	cmd.Stderr = t.Output()
	err = disk.Start(cmd)
	if errors.Is(err, ErrUnavailable) {
		t.Skip(err)
	}
	if err := errors.Join(err, cmd.Wait()); err != nil {
		t.Fatal(err)
	}
	return disk
}

func expectAfterCut(t *testing.T, disk *Disk, path, want string) {
	t.Helper()
	if err := disk.Cut(); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("%s holds %.12q (%d bytes, error %v), want %.12q (%d bytes)", filepath.Base(path), got, len(got), err, want, len(want))
	}
}

func TestCutLeavesWhatWasSynced(t *testing.T) {
	dir := t.TempDir()
	disk := changeFiles(t, dir, dir)
	for name, c := range cases {
		expectAfterCut(t, disk, filepath.Join(dir, name), c.want)
	}
}

func TestCutLeavesWhatWasFlushed(t *testing.T) {
	dir := t.TempDir()
	disk := changeFiles(t, dir, dir)
	disk.Flush()
	expectAfterCut(t, disk, dir+"/append", original+"new")
}

func TestCutLeavesOtherDirectoriesAlone(t *testing.T) {
	dir := t.TempDir()
	disk := changeFiles(t, dir+"/data", dir+"/data2")
	expectAfterCut(t, disk, dir+"/data2/append", original+"new")
}
