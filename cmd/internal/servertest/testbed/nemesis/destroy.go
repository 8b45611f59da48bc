//go:build unix

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"weir/cmd/internal/servertest/testbed"
)

// Faults that destroy data hit only one server per run: damage stays latent until it is read, and a cluster tolerates data loss only on a
// minority of its servers.

// weak is that server.
func (n *Nemesis) weak() *testbed.Server {
	return n.cluster.Servers[n.seed%uint64(len(n.cluster.Servers))]
}

// wipe stops a server and empties its disk. It restarts as a new server with the same name.
func (n *Nemesis) wipe(fault) (string, func() error, error) {
	s := n.weak()
	return s.Name, nil, n.destroy(s, func() error { return os.RemoveAll(s.DataDir()) })
}

// rot ends a server and changes one byte of what it has stored.
func (n *Nemesis) rot(f fault) (string, func() error, error) {
	s := n.weak()
	var where string
	err := n.destroy(s, func() (err error) {
		where, err = flip(s.DataDir(), f.at)
		return err
	})
	return s.Name + " " + where, nil, err
}

// destroy does something to the disk of a server while it is down and waits until everything has been repaired.
func (n *Nemesis) destroy(s *testbed.Server, harm func() error) error {
	n.whole.Lock()
	defer n.whole.Unlock()
	// All replicas must be current first: a lagging server could hold the copy that recovery depends on.
	if err := n.mended(); err != nil {
		return fmt.Errorf("nothing is destroyed: %w", err)
	}
	s.Kill()
	if err := errors.Join(harm(), s.Start()); err != nil {
		return err
	}
	n.observer.Changed(n.cluster.HasQuorum(), "after harm")
	if err := n.mended(); err != nil {
		n.observer.Overdue(fmt.Errorf("the data destroyed on %s was not repaired after %v: %w", s.Name, mendMax, err))
		return err
	}
	return nil
}

// mended waits until all streams have all their replicas.
func (n *Nemesis) mended() error {
	limit, cancel := context.WithTimeout(context.Background(), mendMax)
	defer cancel()
	return testbed.Retry(limit, func(ctx context.Context) error { return n.app.CheckCurrent(ctx, n.workload.Streams()...) })
}

// flip changes a byte of a file below a directory; draw chooses both among the files of the log, of blocks and of
// checkpoints.
func flip(dir string, draw uint64) (string, error) {
	var files []string
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		name := strings.TrimPrefix(path, dir)
		stored := strings.Contains(name, "/wal/") || strings.HasSuffix(name, ".blk") || strings.HasSuffix(name, ".ckpt")
		if info, err := entry.Info(); err == nil && stored && info.Size() > 0 && !strings.Contains(name, "/dropped/") {
			files = append(files, path)
		}
		return nil
	})
	if err != nil || len(files) == 0 {
		return "", errors.Join(err, errors.New("there is no file to damage"))
	}
	path := files[draw%uint64(len(files))]
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return "", err
	}
	info, err := file.Stat()
	if err != nil {
		return "", errors.Join(err, file.Close())
	}
	at, one := int64(draw/7%uint64(info.Size())), []byte{0}
	if _, err := file.ReadAt(one, at); err != nil {
		return "", errors.Join(err, file.Close())
	}
	one[0] ^= 1 << (draw % 8)
	_, err = file.WriteAt(one, at)
	return fmt.Sprintf("%s at %d", strings.TrimPrefix(path, dir), at), errors.Join(err, file.Close())
}
