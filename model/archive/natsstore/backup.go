package natsstore

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/klauspost/compress/s2"

	"weir/model/archive"
)

const (
	tarMagic       = "ustar"
	tarMagicOffset = 257
	// failureFile is the member with which nats-server ends a backup that it cannot complete.
	failureFile = "errors.txt"

	// A file of a backup, and all that a scan keeps in memory, may each take blockBytesMax and backupInflation times the size of the backup.
	// So a small upload cannot claim much memory.
	backupInflation = 64
)

// IsBackup reports whether prefix is the start of a backup made before nats-server 2.15. If known is false, it takes more bytes to tell.
func IsBackup(prefix []byte) (old, known bool) {
	input := &watched{Reader: bytes.NewReader(prefix)}
	start := make([]byte, tarMagicOffset+len(tarMagic))
	_, err := io.ReadFull(s2.NewReader(input, s2.ReaderAllocBlock(1024)), start)

	switch {
	case bytes.HasPrefix(start, []byte(archive.Magic)):
		return false, true
	case err != nil:
		return false, input.err == nil
	}
	return string(start[tarMagicOffset:]) == tarMagic, true
}

// OpenBackup scans a backup made before nats-server 2.15, as that server sent it.
func OpenBackup(r io.ReaderAt, size int64) (*Stream, error) { return ScanBackup(r, size).all() }

// ScanBackup is OpenBackup in steps.
func ScanBackup(r io.ReaderAt, size int64) *Scan {
	room := blockBytesMax + backupInflation*size
	scan := newScan(func() files {
		b := &backup{input: watched{Reader: io.NewSectionReader(r, 0, size)}, limit: min(room, fileBytesMax)}
		b.plain.Reader = s2.NewReader(&b.input)
		b.members = tar.NewReader(&b.plain)
		return b
	}, room)
	scan.online = true
	return scan
}

// watched remembers the error of a reader, which the readers above it replace with their own.
type watched struct {
	io.Reader
	err error
}

// Read implements io.Reader.
func (w *watched) Read(p []byte) (n int, err error) {
	n, w.err = w.Reader.Read(p)
	return n, w.err
}

// backup implements files for a backup. Its frames have checksums, so those of the small files are not needed.
type backup struct {
	input, plain watched
	members      *tar.Reader
	limit        int64 // of a member that is not a block
	size         int64 // of the current member
	buffer       []byte
}

func (b *backup) next() (string, error) {
	member, err := b.members.Next()
	// Package tar takes the end of its input for the end of the archive, even without the mark that should be there.
	if err == io.EOF && b.plain.err == nil {
		return "", io.EOF
	}
	if err != nil {
		return "", b.explain(err)
	}

	// nats-server on Windows names the files of consumers with backslashes.
	name := path.Clean(strings.ReplaceAll(member.Name, `\`, "/"))
	b.size = member.Size
	limit := b.limit
	if path.Ext(name) == ".blk" {
		limit = blockBytesMax
	}
	if b.size < 0 || b.size > limit {
		return "", fmt.Errorf("%w: %.300q has %d bytes, and the maximum is %d", archive.ErrMalformed, name, b.size, limit)
	}

	if name == failureFile {
		reason, err := b.read()
		if err != nil {
			return "", err
		}
		return "", fmt.Errorf("%w: nats-server could not complete this backup: %.300q", archive.ErrMalformed, reason)
	}
	return name, nil
}

func (b *backup) read() (data []byte, err error) {
	if b.buffer, err = readSized(b.buffer, b.members, b.size, b.limit); err != nil {
		return nil, b.explain(err)
	}
	return b.buffer, nil
}

func (b *backup) explain(err error) error {
	switch {
	case errors.Is(b.input.err, io.EOF):
		return fmt.Errorf("%w: it is cut off", archive.ErrMalformed)
	case b.input.err != nil:
		return b.input.err
	}
	return fmt.Errorf("%w: %v", archive.ErrMalformed, err)
}
