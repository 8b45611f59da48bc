package osfs

import "golang.org/x/sys/unix"

// StartWriteback implements vfs.WritebackStarter. Other systems have no such call.
func (o *osFile) StartWriteback(off, size int64) {
	// The flags that wait must not be added. With them the kernel would report a failed write to this call, and no longer to the next
	// Sync. Without them the call does what the kernel's own writeback does, so its result can be ignored, also where it is unsupported.
	_ = unix.SyncFileRange(int(o.f.Fd()), off, size, unix.SYNC_FILE_RANGE_WRITE)
}
