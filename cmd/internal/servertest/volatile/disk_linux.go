package volatile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"weir/cmd/internal/servertest/intercept"
)

// Disk tracks the unsynced changes that its processes make to the files below one directory. It is safe for concurrent use.
type Disk struct {
	// OnSync, if set before the first Start, is called with the path of each file or directory that is about to be synced. If it returns false,
	// the sync does not count. Calls do not overlap with each other or with Cut.
	OnSync func(path string) bool

	dir     string
	closed  chan struct{}
	serving sync.WaitGroup

	mu       sync.Mutex
	unsynced map[fileID]*undo
	missed   error // about the first call that was carried out although it could not be tracked
}

type fileID struct{ device, inode uint64 }

// New returns the disk for a directory, which it creates if necessary. What the directory holds already counts as synced.
func New(dir string) (*Disk, error) {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return nil, err
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	if dir, err = filepath.EvalSymlinks(dir); err != nil {
		return nil, err
	}
	return &Disk{dir: dir, closed: make(chan struct{}), unsynced: map[fileID]*undo{}}, nil
}

// Start is cmd.Start for a process that uses the disk. The command must have no ExtraFiles, and cannot be used again after an error, which
// may be ErrUnavailable. What a process leaves unsynced when it ends stays unsynced.
func (d *Disk) Start(cmd *exec.Cmd) error {
	listener, err := startIntercepted(cmd)
	if err != nil {
		return err
	}
	d.serving.Go(func() {
		defer listener.Close()
		intercept.Serve(listener, d.closed, d.handle)
	})
	return nil
}

// Flush makes all changes so far count as synced, as if the kernel had written them back by itself.
func (d *Disk) Flush() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for id := range d.unsynced {
		d.forget(id)
	}
}

// Cut takes each file back to its last sync. All processes must have exited. After an error, the files prove nothing about the processes.
func (d *Disk) Cut() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	err := d.missed
	for id, changes := range d.unsynced {
		err = errors.Join(err, changes.apply())
		d.forget(id)
	}
	return err
}

// Close leaves the files as they are. All processes must have exited.
func (d *Disk) Close() {
	close(d.closed)
	d.serving.Wait()
	d.Flush()
}

func (d *Disk) handle(call intercept.Call) {
	d.mu.Lock()
	defer d.mu.Unlock()
	err := d.track(call)
	carriedOut := call.Resume()

	// A file that is only now being created has nothing to lose, and a call with a closed descriptor fails.
	harmless := err == nil || errors.Is(err, fs.ErrNotExist)
	if carriedOut && !harmless && d.missed == nil {
		d.missed = fmt.Errorf("track system call %d: %w", call.Number, err)
	}
}

// track notes the effect of a call that is about to be carried out.
func (d *Disk) track(call intercept.Call) error {
	path, link, err := targetOf(call)
	if err != nil || !strings.HasPrefix(path+"/", d.dir+"/") {
		return err
	}
	effect, err := effectOf(call)
	if err != nil {
		return err
	}
	info, err := os.Stat(link)
	if err != nil {
		return err
	}
	stat := info.Sys().(*syscall.Stat_t)
	id := fileID{device: uint64(stat.Dev), inode: stat.Ino}

	if effect.syncs {
		if d.OnSync == nil || d.OnSync(path) {
			d.forget(id)
		}
		return nil
	}
	if !info.Mode().IsRegular() {
		return nil
	}
	if d.unsynced[id] == nil {
		d.forgetRemoved()
		changes, err := newUndo(link, info.Size())
		if err != nil {
			return err
		}
		d.unsynced[id] = changes
	}
	return d.unsynced[id].save(effect.offset, effect.length)
}

// forgetRemoved keeps a process that replaces a file again and again, without a sync, from using up the descriptors of this process.
func (d *Disk) forgetRemoved() {
	for id, changes := range d.unsynced {
		if changes.removed() {
			d.forget(id)
		}
	}
}

func (d *Disk) forget(id fileID) {
	if changes := d.unsynced[id]; changes != nil {
		_ = changes.file.Close() // the writes of a cut have reported their errors
		delete(d.unsynced, id)
	}
}
