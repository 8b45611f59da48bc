package sysinfo

import (
	"runtime"
	"syscall"
)

// UseHugePages asks the kernel to back the next bytes of heap growth with huge pages. This speeds up programs that cycle through much
// memory. It reserves address space only, and should be called once, early.
func UseHugePages(bytes int) {
	// The advice stays with the addresses, which the runtime reuses after it has collected the untouched slice.
	_ = syscall.Madvise(make([]byte, bytes), syscall.MADV_HUGEPAGE) // fails on kernels without huge pages
	runtime.GC()
}
