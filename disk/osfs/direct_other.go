//go:build !linux

package osfs

import "os"

// Direct I/O is used on Linux only.

func openDirect(string) *os.File { return nil }

func newStagingBuffer() []byte { return make([]byte, stagingBytes) }

func preallocate(*os.File, int64, int64) {}
