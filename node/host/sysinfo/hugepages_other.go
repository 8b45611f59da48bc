//go:build !linux

package sysinfo

// UseHugePages does nothing on this system.
func UseHugePages(int) {}
