//go:build unix

package serve

import (
	"syscall"
)

// Unix-only signals: reopen the log file, and enter lame duck mode.
const (
	signalReopen   = syscall.SIGUSR1
	signalLameDuck = syscall.SIGUSR2
)

// kill sends a signal to a process.
func kill(pid int, signal syscall.Signal) error { return syscall.Kill(pid, signal) }
