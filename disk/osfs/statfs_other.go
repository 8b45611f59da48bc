//go:build unix && !linux

package osfs

import "golang.org/x/sys/unix"

// blockBytes returns the unit in which statfs counts blocks.
func blockBytes(st *unix.Statfs_t) int64 { return int64(st.Bsize) }
