package memfs

import "errors"

// ErrInUse is returned for a rename that Windows refuses: onto a file that is open, or of a directory with an open file below it. An open
// file can itself be renamed and removed, since osfs opens files in that mode.
var ErrInUse = errors.New("a file is open")

// OpenFiles returns the number of handles that have not been closed. None survives Crash.
func (f *FS) OpenFiles() int { return f.handles }

func (f *FS) newHandle(name string, c *content) *handle {
	f.handles++
	c.handles++
	return &handle{fs: f, name: name, c: c}
}

// inUse reports whether a file is open, or one below a directory.
func (n *node) inUse() bool {
	if n.file != nil {
		return n.file.handles > 0
	}
	for _, child := range n.visible { // order-free: any one decides
		if child.inUse() {
			return true
		}
	}
	return false
}
