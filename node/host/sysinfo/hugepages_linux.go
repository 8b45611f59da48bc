package sysinfo

import (
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"unsafe"
)

const (
	hugePageBytes = 2 << 20
	// hugeSliceBytesMin keeps small slices from making a whole huge page resident.
	hugeSliceBytesMin = hugePageBytes / 2
)

// HugePages allocates slices that are about to be filled. Filling fresh memory takes twice as long in small pages, for their faults.
type HugePages struct{}

// Allocate returns a slice on the heap. A large one lies in huge pages where the kernel has some.
func (HugePages) Allocate(bytes int) []byte {
	b := make([]byte, bytes)
	if bytes < hugeSliceBytesMin || !needsAdvice() {
		return b
	}
	advise(b, syscall.MADV_HUGEPAGE)
	for i := 0; i < bytes; i += hugePageBytes { // the first write to a page decides its size
		b[i] = 0
	}
	b[bytes-1] = 0
	// The pages stay huge. If the advice stayed too, the kernel would refill what the runtime later gives back.
	advise(b, syscall.MADV_NOHUGEPAGE)
	return b
}

var needsAdvice = sync.OnceValue(func() bool {
	setting, _ := os.ReadFile("/sys/kernel/mm/transparent_hugepage/enabled") // missing on kernels without huge pages
	return hugeOnAdvice(string(setting), os.Getenv("GODEBUG"))
})

// hugeOnAdvice reports whether the kernel gives huge pages only to those who ask, and the operator has not forbidden them to Go.
func hugeOnAdvice(kernelSetting, godebug string) bool {
	return strings.Contains(kernelSetting, "[madvise]") && !slices.Contains(strings.Split(godebug, ","), "disablethp=1")
}

// advise gives advice for the huge pages that a slice touches. They lie within the heap, which the runtime maps in larger, aligned pieces.
func advise(b []byte, advice uintptr) {
	start := uintptr(unsafe.Pointer(unsafe.SliceData(b)))
	end := (start + uintptr(len(b)) + hugePageBytes - 1) &^ (hugePageBytes - 1)
	start &^= hugePageBytes - 1
	_, _, _ = syscall.Syscall(syscall.SYS_MADVISE, start, end-start, advice) // after a failure the pages are small
}

// UseHugePages asks the kernel to back the next bytes of heap growth with huge pages. This speeds up programs that cycle through much
// memory. It reserves address space only, and should be called once, early.
func UseHugePages(bytes int) {
	// The advice stays with the addresses, which the runtime reuses after it has collected the untouched slice.
	_ = syscall.Madvise(make([]byte, bytes), syscall.MADV_HUGEPAGE) // fails on kernels without huge pages
	runtime.GC()
}
