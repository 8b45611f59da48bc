package osfs

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// openDirect opens a file for direct I/O. It returns nil if the file system does not support that.
func openDirect(path string) *os.File {
	f, err := os.OpenFile(path, os.O_RDWR|unix.O_DIRECT, fileMode)
	if err != nil {
		return nil
	}
	return f
}

// preallocate allocates a range of a file at once, so that the writes to it need not extend the file one by one.
func preallocate(f *os.File, off, size int64) {
	_ = unix.Fallocate(int(f.Fd()), 0, off, size) // the writes report a lack of space
}

// newStagingBuffer maps stagingBytes of memory, as one huge page if the kernel grants it. A device then gets one contiguous range
// instead of hundreds of scattered pages, which more than doubles the throughput of some virtual disks.
func newStagingBuffer() []byte {
	memory, err := unix.Mmap(-1, 0, 2*stagingBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return make([]byte, stagingBytes) // if it is not aligned, writeStaged falls back to the page cache
	}
	skip := -int(uintptr(unsafe.Pointer(unsafe.SliceData(memory)))) & (stagingBytes - 1)
	buffer := memory[skip : skip+stagingBytes]
	_ = unix.Madvise(buffer, unix.MADV_HUGEPAGE) // only speed depends on it
	return buffer
}
