package storage

import (
	"errors"

	"weir/disk/vfs"
)

// A follower whose disk has filled takes no more entries, so it learns of a purge only from a snapshot. To see which of its blocks it may
// free (room.go), it must first store the manifest and the sections of that snapshot. The snapshot reserve holds the space for them, and
// for the checkpoint that they become.
//
// Unlike the other reserves, it is only lent. Blocks that the full disk has refused take any space that becomes free, and a follower may
// be offered many snapshots that do not fit before the one that helps. So a write gives back at once what it has not used, and a snapshot
// gives back the rest when it is removed. The blocks of a snapshot never borrow.
//
// For example, a manifest of 100 bytes finds the disk full. The reserve shrinks from 4 MiB to 3.5 MiB, the manifest takes a page, and the
// reserve grows to a page less than 4 MiB. When the snapshot is discarded, the reserve gets that page too.

// slackShare is the part of the snapshot reserve that a write gets beyond its own bytes, for directories and the like.
const slackShare = 8

// borrowing does a write of about that many bytes for a snapshot. On a full disk it repeats the write in space of the snapshot reserve.
func (s *Storage) borrowing(bytes uint64, write func() error) error {
	r := &s.snapshotReserve
	var err error
	s.repaying(func() { err = write() }) // it may replace what an earlier attempt has left
	if r.bytes == 0 || !errors.Is(err, vfs.ErrNoSpace) {
		return err
	}
	s.alone(func() {
		if r.shrink(int64(min(bytes, uint64(r.bytes))) + r.bytes/slackShare) {
			err = write()
		}
		r.refill()
	})
	return err
}

// repaying does work that may remove files of a snapshot, and gives their space to the snapshot reserve if that has lent any.
func (s *Storage) repaying(work func()) {
	r := &s.snapshotReserve
	if !r.spent {
		work()
		return
	}
	s.alone(func() {
		work()
		r.refill()
	})
}

// shrink releases up to that many bytes of the reserve, and reports whether it has released any.
func (r *reserve) shrink(bytes int64) bool {
	file, err := r.fs.Open(r.path)
	if err != nil {
		return false
	}
	size, err := file.Size()
	if err == nil && size > 0 {
		r.held, r.spent = false, true
		if err = file.Truncate(max(size-bytes, 0)); err == nil {
			err = file.Sync() // a journaling file system hands the space out only after a commit
		}
	}
	return errors.Join(err, file.Close()) == nil && size > 0
}

// refillBytes is the step in which a reserve takes back space. It is small because a write that does not fit may store nothing.
const refillBytes = 4096

// refill grows a reserve that has shrunk, as far as there is space.
func (r *reserve) refill() {
	if !r.spent {
		return
	}
	file, err := r.fs.Open(r.path)
	if err != nil {
		return
	}
	at, err := file.Size()
	noise := make([]byte, refillBytes)
	for ; at < r.bytes && err == nil; at += refillBytes {
		r.fillWithNoise(noise, at)
		_, err = file.WriteAt(noise[:min(r.bytes-at, refillBytes)], at)
	}
	if errors.Join(err, file.Sync(), file.Close()) == nil {
		r.held, r.spent = true, false
	}
}
