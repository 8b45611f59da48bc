package memfs

import (
	"fmt"
	"maps"

	"weir/disk/vfs"
)

// ReadDeviceAt implements vfs.DeviceReader. It differs from ReadAt only for sectors with RotBehindCache.
func (h *handle) ReadDeviceAt(p []byte, off int64) (int, error) {
	n, err := h.ReadAt(p, off)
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
