package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/volatile"
	"weir/node/embedded"
	"weir/spec/gate"
)

// TestAcknowledgedMessagesSurviveAPowerCut fails if the real binary leaves out a sync. The simulator cannot show that, because it replaces
// disk/osfs and node/host.
func TestAcknowledgedMessagesSurviveAPowerCut(t *testing.T) {
	if err := lossInPowerCut(t, func(string) bool { return false }); err != nil {
		t.Error(err)
	}
}

// TestEachMissingSyncLosesMessages is the control of that test: the disk ignores the syncs of one kind of path.
func TestEachMissingSyncLosesMessages(t *testing.T) {
	gate.Only(t, "starts many servers")
	for name, ignored := range map[string]string{
		"log":                      `/wal/[0-9a-f]{16}`,
		"block":                    `/msgs/.`,
		"checkpoint":               `/checkpoint/.`,
		"directory of the log":     `/wal$`,
		"directory of blocks":      `/msgs$`,
		"directory of checkpoints": `/checkpoint$`,
		"directory of groups":      `/groups$`,
	} {
		t.Run(name, func(t *testing.T) {
			err := lossInPowerCut(t, regexp.MustCompile(ignored).MatchString)
			if err == nil {
				t.Fatal("nothing was lost")
			}
			t.Log(err)
		})
	}
}

// lossInPowerCut cuts the power of a server whose oldest messages are only in blocks, and whose newest message is only in the log. It returns
// an error unless the server has all messages afterwards.
func lossInPowerCut(t *testing.T, ignoresSync func(path string) bool) error {
	dir := must(filepath.EvalSymlinks(t.TempDir()))(t)
	data := filepath.Join(dir, "data")
	disk := must(volatile.New(data))(t)
	t.Cleanup(disk.Close)

	names := syncedNames{data: true}
	disk.OnSync = func(path string) bool {
		if ignoresSync(path) {
			return false
		}
		names.addEntriesOf(path)
		return true
	}

	// A small store has short log segments and frequent checkpoints.
	config := filepath.Join(dir, "server.conf")
	if err := os.WriteFile(config, []byte("jetstream { max_file_store: 64MB }"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := &server{t: t, dir: dir, args: []string{"-c", config}, launch: func(cmd *exec.Cmd) error {
		err := disk.Start(cmd)
		if errors.Is(err, volatile.ErrUnavailable) {
			t.Skip(err)
		}
		return err
	}}
	s.start()
	t.Cleanup(func() { _ = s.cmd.Process.Kill() }) // it has exited already, unless the test has failed

	last := publishUntilLogIsTrimmed(t, s, filepath.Join(data, "jetstream", "wal"))
	s.end(syscall.SIGKILL)
	if err := errors.Join(disk.Cut(), names.removeOthers(data)); err != nil {
		t.Fatal(err)
	}
	return readNumbered(t, data, last)
}

// syncedNames has the paths that existed when their directory was synced. A volatile.Disk leaves names alone, so the test removes the others.
type syncedNames map[string]bool

func (n syncedNames) addEntriesOf(path string) {
	entries, _ := os.ReadDir(path) // a file has none
	for _, entry := range entries {
		n[filepath.Join(path, entry.Name())] = true
	}
}

func (n syncedNames) removeOthers(root string) error {
	return filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if n[path] {
			return err
		}
		return os.RemoveAll(path)
	})
}

// numbered returns the payload of a message. It is too small to bypass the log as a large payload.
func numbered(seq uint64) []byte { return bytes.Repeat(fmt.Appendf(nil, "%15d,", seq), 1024) }

// publishUntilLogIsTrimmed fills the stream S until the log has given up the segment of the first message. It returns the last sequence.
func publishUntilLogIsTrimmed(t *testing.T, s *server, logDir string) (last uint64) {
	js := must(jetstream.New(s.connect(nats.NoReconnect()), jetstream.WithDefaultTimeout(patience)))(t)
	must(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S"}))(t)
	publish := func() {
		last++
		must(js.Publish(t.Context(), "S", numbered(last)))(t)
	}

	publish()
	segments := must(filepath.Glob(logDir + "/0*"))(t)
	if len(segments) == 0 {
		t.Fatalf("%s has no segment", logDir)
	}
	for _, segment := range segments {
		// If the log is never trimmed, the store fills up and a publish fails.
		for _, err := os.Stat(segment); err == nil; _, err = os.Stat(segment) {
			publish()
		}
	}

	// The segment was given up near a checkpoint, and the last message should come after that.
	for range 10 {
		publish()
	}
	return last
}

// readNumbered returns an error unless a server starts from a store directory, and has all messages up to last.
func readNumbered(t *testing.T, data string, last uint64) error {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	s, err := embedded.Start(ctx, embedded.Options{StoreDir: data, Config: `listen: "127.0.0.1:-1", jetstream { max_file_store: 64MB }`})
	if err != nil {
		return fmt.Errorf("start after the power cut: %w", err)
	}
	defer s.Shutdown()
	nc := must(dial(s.ClientURL()))(t)
	defer nc.Close()

	stream, err := must(jetstream.New(nc))(t).Stream(ctx, "S")
	if err != nil {
		return fmt.Errorf("the stream after the power cut: %w", err)
	}
	for seq := uint64(1); seq <= last; seq++ {
		m, err := stream.GetMsg(ctx, seq)
		if err != nil {
			return fmt.Errorf("message %d of %d after the power cut: %w", seq, last, err)
		}
		if !bytes.Equal(m.Data, numbered(seq)) {
			return fmt.Errorf("message %d of %d has changed in the power cut", seq, last)
		}
	}
	return nil
}
