package host

import (
	"sync/atomic"
	"time"

	"weir/disk/osfs"
)

// freeSpaceInterval is the time between two measurements. It is shorter than the end of a move, so that the catalog hears of the space that
// a new replica takes before it stops accounting for that replica itself.
const freeSpaceInterval = 250 * time.Millisecond

// freeSpace tells the engine of a clustered server how much of the disk is free, by which replicas are placed. It measures on a goroutine of
// its own, because other programs can fill the disk of an idle server, and because the call can hang.
type freeSpace struct{ bytes atomic.Int64 }

// watch measures until quit is closed.
func (f *freeSpace) watch(disk *osfs.FS, quit <-chan struct{}) {
	each := time.NewTicker(freeSpaceInterval)
	defer each.Stop()
	for {
		free, err := disk.Free()
		if err != nil {
			free = -1 // some file systems cannot tell; a disk that has failed is reported by the next write
		}
		f.bytes.Store(free)

		select {
		case <-quit:
			return
		case <-each.C:
		}
	}
}
