package storage

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"weir/disk/msgstore"
	"weir/disk/vfs"
	"weir/disk/wal"
	"weir/node/event"
	"weir/spec/splitmix"
)

// A full disk must not prevent its own cleanup: a purge needs a log entry and then a checkpoint. In the order in which they come into play:
//
//  1. Messages are refused while some space is still free (headroom.go).
//  2. The log has its next segment allocated (package wal), and blocks without live messages can be freed ahead of the checkpoint (hollow.go).
//     Neither needs new space, so another writer cannot spoil them.
//  3. Two files are removed to make space, one for the log and one for a checkpoint that frees more than it takes. Another writer may be
//     faster, but nothing else helps on a file system that copies on write or cannot punch holes.

const (
	// ReserveBytesDefault is the reserve of a server for checkpoints.
	ReserveBytesDefault = 4 << 20
	// LogReserveBytesDefault is the log's last reserve: enough for thousands of delete requests.
	LogReserveBytesDefault = 1 << 20
	// segmentReserveFactor is the default of wal.Options.ReserveBytes, in multiples of Options.LogReserveBytes.
	segmentReserveFactor = 4
	// reserveFreeFactor is how many times a reserve has to be free before it is made.
	reserveFreeFactor = 2
)

// openLog opens the log, with the space of its reserve if it takes that.
func (s *Storage) openLog(options wal.Options) (*wal.Log, wal.Recovered, error) {
	options.ReserveBytes = cmp.Or(options.ReserveBytes, segmentReserveFactor*s.options.LogReserveBytes)
	options.Beside = s.options.Beside
	dir := path.Join(s.dir, logDir)
	log, found, err := wal.Open(s.logFS, dir, options)
	if errors.Is(err, vfs.ErrNoSpace) && s.plainFS.Remove(path.Join(s.dir, logReserveFile)) == nil {
		options.Seed = options.Seed.Derive("second attempt") // no secret is used twice
		return wal.Open(s.logFS, dir, options)
	}
	return log, found, err
}

// openReserves finds or makes the reserves, and measures what space is left.
func (s *Storage) openReserves() {
	s.saveReserve = reserve{fs: s.plainFS, path: path.Join(s.dir, saveReserveFile), bytes: s.options.ReserveBytes}
	s.logReserve = reserve{fs: s.plainFS, path: path.Join(s.dir, logReserveFile), bytes: s.options.LogReserveBytes}
	s.snapshotReserve = reserve{fs: s.plainFS, path: path.Join(s.dir, snapshotReserveFile), bytes: s.options.SnapshotReserveBytes}
	s.logReserve.open()
	s.saveReserve.open()
	s.snapshotReserve.open()
	s.measure()
}

// reserve is a file that holds disk space for an emergency.
type reserve struct {
	fs    vfs.FS
	path  string
	bytes int64 // 0: there is never a reserve
	held  bool
	spent bool // released, possibly by an earlier process, and not yet recreated
}

// open recovers the reserve's state and creates it if possible.
func (r *reserve) open() {
	if r.bytes == 0 {
		return
	}
	if file, err := r.fs.Open(r.path); err == nil {
		size, err := file.Size()
		var first [8]byte
		_, _ = file.ReadAt(first[:], 0)
		r.held = file.Close() == nil && err == nil && size >= r.bytes
		r.spent = !r.held
		if r.held && (size > r.bytes || first == [8]byte{}) {
			r.renew()
		}
	}
	r.make()
}

// renew replaces a reserve of another size, or the zeros of an earlier release. On a full disk the old one stays.
func (r *reserve) renew() {
	if r.affordable() && r.fs.Remove(r.path) == nil {
		r.held = false
	}
}

func (r *reserve) affordable() bool {
	free, err := r.fs.Free()
	return err == nil && free >= reserveFreeFactor*r.bytes
}

// fillWithNoise fills p, whose length is a multiple of 8, with bytes that a file system can neither compress nor share with another file.
func (r *reserve) fillWithNoise(p []byte, at int64) {
	key := splitmix.Mix(uint64(len(r.path)))
	for i := 0; i < len(p); i += 8 {
		binary.LittleEndian.PutUint64(p[i:], splitmix.Mix(key+uint64(at)+uint64(i)))
	}
}

// make creates the reserve if there is space. Failure is harmless until the disk is full.
func (r *reserve) make() {
	if r.held || r.bytes == 0 || !r.affordable() {
		return
	}
	file, err := r.fs.Create(r.path)
	if errors.Is(err, fs.ErrExist) {
		file, err = r.fs.Open(r.path)
	}
	if err != nil {
		return
	}
	noise := make([]byte, min((r.bytes+7)/8*8, 256<<10))
	for at := int64(0); at < r.bytes && err == nil; at += int64(len(noise)) {
		r.fillWithNoise(noise, at)
		_, err = file.WriteAt(noise[:min(r.bytes-at, int64(len(noise)))], at)
	}
	if err == nil {
		err = file.Sync()
	}
	if err = errors.Join(err, file.Close()); err != nil {
		_ = r.fs.Remove(r.path)
		return
	}
	r.held, r.spent = true, false
}

// giveUp releases the space. An empty file remains as a marker for later processes; if it is lost, they assume that space is not short.
func (r *reserve) giveUp() error {
	r.held, r.spent = false, true
	if err := r.fs.Remove(r.path); err != nil {
		return fmt.Errorf("give up the reserve: %w", err)
	}
	if file, err := r.fs.Create(r.path); err == nil {
		_ = file.Close()
	}
	return r.fs.SyncDir(path.Dir(r.path))
}

// saveWithReserve makes a checkpoint durable, with the space of the reserve if it takes that.
func (s *Storage) saveWithReserve(op *event.Op) error {
	g := s.files(op.Group)
	for _, section := range op.Save.Update.Delete {
		if section > event.IndexSections {
			g.blocks.NoteGone(msgstore.BlockID(section - event.IndexSections))
		}
	}
	err := s.save(op)
	if errors.Is(err, vfs.ErrNoSpace) {
		s.alone(func() { err = s.saveOnFullDisk(op, err) })
	}
	if err != nil {
		return err
	}
	g.needed.noteSaved(op.Save.Blocks)
	s.renewReserves()
	return nil
}

// renewReserves makes the reserves for checkpoints and for snapshots if they are missing and there is space.
func (s *Storage) renewReserves() {
	for _, r := range [...]*reserve{&s.saveReserve, &s.snapshotReserve} {
		if !r.held && r.bytes > 0 && r.affordable() {
			s.alone(r.make)
		}
	}
}

// saveOnFullDisk repeats a checkpoint that has failed with the given error: without the messages that are gone, and then with the reserve.
func (s *Storage) saveOnFullDisk(op *event.Op, failure error) error {
	blocks := s.files(op.Group).blocks
	takes, discarded := blocks.Abandon(op.Save.Blocks)
	if discarded {
		failure = s.save(op)
	}
	if !errors.Is(failure, vfs.ErrNoSpace) || !s.saveReserve.held {
		return failure
	}
	for i := range op.Save.Update.Put {
		takes += int64(len(op.Save.Update.Put[i].Data))
	}
	frees, err := blocks.Removable(op.Save.Blocks)
	if err != nil || frees+op.Save.Reclaimable <= takes {
		return errors.Join(failure, err) // the reserve is not for growth
	}
	if err := s.saveReserve.giveUp(); err != nil {
		return errors.Join(failure, err)
	}
	return s.save(op)
}

// rewriteWithReserve compacts blocks, with the space of the reserve if it takes that.
func (s *Storage) rewriteWithReserve(g *groupFiles, op *event.Op) (msgstore.Rewritten, error) {
	done, err := g.blocks.Rewrite(&op.Block)
	if errors.Is(err, vfs.ErrNoSpace) && op.Urgent {
		s.alone(func() {
			if s.saveReserve.held && s.saveReserve.giveUp() == nil {
				done, err = g.blocks.Rewrite(&op.Block)
			}
		})
	}
	if done.To != 0 {
		g.needed.noteRewritten(&done)
	}
	return done, err
}

// appendWithReserve appends to the log, with the space of the reserve if it takes that.
func (s *Storage) appendWithReserve(m *merge) error {
	err := m.append(s.log)
	if errors.Is(err, vfs.ErrNoSpace) && s.logReserve.held && s.logReserve.giveUp() == nil {
		return m.append(s.log)
	}
	return err
}
