//go:build unix && !linux

package apptest

import "syscall"

// ownProcessGroup lets one signal reach a program and its children.
func ownProcessGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// killStrays does nothing, because only Linux shows which processes have left their process groups.
func killStrays(string) {}
