package storage

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strconv"

	"weir/disk/vfs"
	"weir/model/archive/natsstore"
	"weir/node/event"
)

const uploadsDir = "uploads"

// uploads holds the backups of nats-server before 2.15 that are being restored. Only the end of one says which of its messages exist, so it
// waits in a file. These files are never synced, and a start removes them. All of this belongs to event.UnpackQueue.
type uploads struct {
	fs       vfs.FS
	dir      string
	open     map[uint64]*upload
	encodeS2 func(dst, src []byte) []byte // see Options
}

// upload is written, then scanned, and then packed as an archive of the present format.
type upload struct {
	file     vfs.File
	size     int64
	encodeS2 func(dst, src []byte) []byte
	scan     *natsstore.Scan
	packer   *natsstore.Packer
	fed      bool // the reader of the archive has unread input
}

// openUploads follows openFormat, which finds the keys.
func (s *Storage) openUploads() {
	s.uploads = uploads{
		fs:       s.encrypting(s.plainFS, s.options.Seed.Derive("uploads")),
		dir:      path.Join(s.dir, uploadsDir),
		open:     map[uint64]*upload{},
		encodeS2: s.options.EncodeS2,
	}
	if !s.hasUploadsDir {
		return
	}

	// A file that stays only takes space until the next start.
	names, _ := s.plainFS.List(s.uploads.dir)
	for _, name := range names {
		_ = s.plainFS.Remove(path.Join(s.uploads.dir, name))
	}
}

// unpack carries out an Unpack.
func (u *uploads) unpack(order *event.Unpacking) (err error) {
	switch part := order.Upload; {
	case part == nil:
		order.Batch, err = order.Reader.Read()
		return err
	case part.Discard:
		return u.discard(part.ID)
	case len(part.Data) > 0:
		if err := u.append(part.ID, part.Data); err != nil {
			return fmt.Errorf("keep the backup on disk until it is complete: %w", err)
		}
		return nil
	default:
		return u.open[part.ID].convert(order)
	}
}

func (u *uploads) name(id uint64) string { return path.Join(u.dir, strconv.FormatUint(id, 10)) }

func (u *uploads) append(id uint64, data []byte) error {
	if u.open[id] == nil {
		if err := u.fs.MkdirAll(u.dir); err != nil {
			return err
		}
		file, err := u.fs.Create(u.name(id))
		if err != nil {
			return err
		}
		u.open[id] = &upload{file: file, encodeS2: u.encodeS2}
	}
	to := u.open[id]

	// The stream will need as much again, and the others must not run out of space for a restore that cannot succeed.
	free, err := u.fs.Free()
	if err != nil {
		return err
	}
	if free < to.size+2*int64(len(data)) {
		return vfs.ErrNoSpace
	}

	n, err := to.file.WriteAt(data, to.size)
	to.size += int64(n)
	return err
}

// convert reads at most one file of a complete upload.
func (u *upload) convert(order *event.Unpacking) (err error) {
	if u.packer == nil {
		order.Batch.More = true
		return u.scanNext(order.Upload)
	}

	if !u.fed {
		piece, err := u.packer.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		order.Reader.Feed(piece)
	}
	order.Batch, err = order.Reader.Read()
	u.fed, order.Batch.More = order.Batch.More, true
	return err
}

func (u *upload) scanNext(part *event.Upload) error {
	if u.scan == nil {
		u.scan = natsstore.ScanBackup(u.file, u.size)
	}
	stream, err := u.scan.Step()
	if stream == nil {
		return err
	}
	if err := stream.Err(); err != nil {
		return err
	}

	for _, harmless := range stream.Damage {
		part.Warnings = append(part.Warnings, harmless)
	}
	u.scan, u.packer = nil, stream.Archive(part.Now)
	u.packer.Encoder = u.encodeS2
	return nil
}

func (u *uploads) discard(id uint64) error {
	open := u.open[id]
	if open == nil {
		return nil
	}
	delete(u.open, id)
	return errors.Join(open.file.Close(), u.fs.Remove(u.name(id)))
}

func (u *uploads) close() (err error) {
	for _, id := range slices.Sorted(maps.Keys(u.open)) {
		err = errors.Join(err, u.discard(id))
	}
	return err
}
