package memfs

import (
	"path"
	"slices"
	"strings"
)

// deceived records a write that was reported as successful but lost or misdirected.
func (c *content) deceived(p []byte, off int64) {
	if c.truth == nil {
		c.truth = slices.Clone(c.data)
	}
	c.truth = put(c.truth, off, p)
}

// Deceived reports whether the disk has falsely reported success: through Lie, or through Lose or Astray in a file under the given name.
func (f *FS) Deceived(under string) bool {
	found := false
	f.each(func(name string, c *content) {
		found = found || c.claimed > 0 || c.truth != nil && strings.HasPrefix(name, under)
	})
	for i := range f.pending {
		found = found || len(f.pending[i].claimed) > 0
	}
	return found
}

// UnsyncedUnder returns the files under the name that have changes which a crash may lose.
func (f *FS) UnsyncedUnder(under string) []string {
	var found []string
	for _, name := range f.Files(path.Dir(under)) {
		if strings.HasPrefix(name, under) && len(f.lookup(name).file.writes) > 0 {
			found = append(found, name)
		}
	}
	return found
}

// Undeceive undoes Lie, Lose and Astray: data reported as synced becomes durable, and lost or misdirected writes reach their offsets. Files
// with such writes become fully durable.
func (f *FS) Undeceive() {
	f.each(func(_ string, c *content) {
		c.modify()
		for i := range c.claimed {
			c.synced = c.writes[i].apply(c.synced)
		}
		c.writes, c.claimed = c.writes[c.claimed:], 0
		before := int64(len(c.data))
		if c.truth != nil {
			c.data, c.synced, c.writes, c.truth = c.truth, slices.Clone(c.truth), nil, nil
		}
		f.used += int64(len(c.data)) - before
	})
	for i := range f.pending {
		op := &f.pending[i]
		op.waits = slices.DeleteFunc(op.waits, func(w *node) bool { return slices.Contains(op.claimed, w) })
		op.claimed = nil
	}
	f.settle()
}

// KeepLosses makes the lost and misdirected writes to files under the name final, so that Undeceive no longer brings them back.
func (f *FS) KeepLosses(under string) {
	f.each(func(name string, c *content) {
		if strings.HasPrefix(name, under) {
			c.truth = nil
		}
	})
}

// each visits every file that readers see.
func (f *FS) each(visit func(name string, c *content)) {
	for _, name := range f.Files(".") {
		visit(name, f.lookup(name).file)
	}
}
