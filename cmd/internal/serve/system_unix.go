//go:build unix

package serve

import (
	"syscall"
)

// The signals that no other system has: to open the log file anew, and to send clients away.
const (
	signalReopen   = syscall.SIGUSR1
	signalLameDuck = syscall.SIGUSR2
)

// kill sends a signal to a process.
func kill(pid int, signal syscall.Signal) error { return syscall.Kill(pid, signal) }
