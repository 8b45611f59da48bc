package osfs

import (
	"cmp"

	"golang.org/x/sys/unix"
)

// blockBytes returns the unit in which statfs counts blocks. Bsize is only the preferred size of a transfer, 1 MiB on virtiofs.
func blockBytes(st *unix.Statfs_t) int64 { return int64(cmp.Or(st.Frsize, st.Bsize)) }
