//go:build !linux

package sysinfo

// UseHugePages does nothing on this system.
func UseHugePages(int) {}

// HugePages allocates slices that are about to be filled.
type HugePages struct{}

// Allocate returns an ordinary slice on this system.
func (HugePages) Allocate(bytes int) []byte { return make([]byte, bytes) }
