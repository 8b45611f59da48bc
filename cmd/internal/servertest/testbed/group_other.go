//go:build unix && !linux

package testbed

import "syscall"

// OwnProcessGroup gives a server a process group of its own, as the terminal's interrupt is not for it.
func OwnProcessGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
