package storage

import (
	"weir/disk/vfs"
	"weir/node/event"
)

// Progress tells a long operation from a disk that hangs. A Drop, a Save or an Install may work through thousands of files.
type Progress interface {
	// Advance is called when a file of a group has been opened, renamed or removed. It must not block, and may be called from any goroutine.
	Advance(queue event.DiskQueue)
}

// progressFS reports the calls of one shard to a Progress.
type progressFS struct {
	vfs.FS
	progress Progress
	queue    event.DiskQueue
}

// withProgress returns fsys for the shard that serves a queue. progress may be nil.
func withProgress(fsys vfs.FS, queue event.DiskQueue, progress Progress) vfs.FS {
	if progress == nil {
		return fsys
	}
	return &progressFS{FS: fsys, progress: progress, queue: queue}
}

// Open implements vfs.FS.
func (p *progressFS) Open(name string) (vfs.File, error) {
	defer p.progress.Advance(p.queue)
	return p.FS.Open(name)
}

// Rename implements vfs.FS.
func (p *progressFS) Rename(from, to string) error {
	defer p.progress.Advance(p.queue)
	return p.FS.Rename(from, to)
}

// Remove implements vfs.FS.
func (p *progressFS) Remove(name string) error {
	defer p.progress.Advance(p.queue)
	return p.FS.Remove(name)
}
