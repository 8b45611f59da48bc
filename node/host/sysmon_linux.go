package host

import (
	"syscall"
	"time"
	"unsafe"
)

const hasRawSleep = true

// rawSleep sleeps in a raw system call for d, or until a signal arrives.
func rawSleep(d time.Duration) {
	interval := syscall.NsecToTimespec(d.Nanoseconds())
	_, _, _ = syscall.RawSyscall(syscall.SYS_NANOSLEEP, uintptr(unsafe.Pointer(&interval)), 0, 0) // an interrupted sleep is harmless
}
