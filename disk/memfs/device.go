package memfs

import (
	"errors"
	"fmt"
	"maps"

	"weir/disk/vfs"
)

// ReadDeviceAt implements vfs.DeviceReader. It begins with a writeback of the unsynced writes, which the rules for Sync can fail.
func (h *handle) ReadDeviceAt(p []byte, off int64) (int, error) {
	n, err := h.ReadAt(p, off)
	if n > 0 && len(h.c.writes) > 0 {
		failure := h.fs.applyRules(Op{Kind: OpSync, Number: h.fs.ops, Name: h.name})
		if failure != nil && !errors.Is(failure, errLie) {
			h.fs.failWriteback(h.c, h.fs.aftermath)
			h.c.unreported = failure
			clear(p[:n])
			return 0, failure
		}
	}
	if n > 0 && h.c.syncFailed {
		copy(p[:n], h.c.onDevice()[off:])
	}
	if n == 0 || len(h.c.badOnDevice) == 0 {
		return n, err
	}

	sector := int64(h.fs.opts.SectorBytes)
	for s := off / sector; s*sector < off+int64(n); s++ {
		if h.c.badOnDevice[s] {
			intact := max(s*sector-off, 0)
			clear(p[intact:n])
			return int(intact), fmt.Errorf("read %s at %d: %w", h.name, s*sector, vfs.ErrIO)
		}
	}
	return n, err
}

// ExposeDamage drops the sectors with RotBehindCache from the page cache, so that every read of them fails. It counts no operation.
func (f *FS) ExposeDamage() {
	f.each(func(_ string, c *content) { c.exposeDamage() })
}

func (c *content) exposeDamage() {
	if len(c.badOnDevice) > 0 {
		maps.Copy(c.badOnDevice, c.bad)
		c.bad, c.badOnDevice = c.badOnDevice, nil
	}
}
