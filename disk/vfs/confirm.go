package vfs

import (
	"bytes"
	"errors"
	"hash/crc32"
	"io"
)

// When the writeback of a page fails, Linux keeps the page in its cache and takes it for clean. Reads then show bytes that the device lacks,
// also to a later process. Writing the page again need not help: on ext4 under Linux 6.12 the write and the sync succeed, and the device
// keeps zeros for as long as the page stays in the cache.
//
// A page is in doubt if it was unsynced when a sync of its file failed, or when an earlier process ended. The rule for all files is:
//
//	A sync proves nothing about a page in doubt until that page has left the cache.
//
// If the bytes of the page are not needed, its owner calls Evict before it uses that part of the file. If they are needed, the owner writes
// them, from their source or with WriteAgain, syncs, and calls Confirm. Eviction comes last there because readers depend on the cached copy
// for as long as the disk refuses writes.

// EndOfFile is an offset beyond the end of every file.
const EndOfFile = 1 << 60

// Evicter is a File whose pages can be dropped from the cache of the operating system.
type Evicter interface {
	// Evict advises the system to drop the pages that lie wholly in [from, to). It keeps those that were written since the last Sync,
	// whether or not that Sync succeeded. Eviction needs no disk space.
	Evict(from, to int64)
}

// Evict passes the advice to f if it implements Evicter.
func Evict(f File, from, to int64) {
	if e, ok := f.(Evicter); ok && from < to {
		e.Evict(from, to)
	}
}

// WriteAgain writes the bytes [from, to) of a file over themselves, as far as it has them. Sync and Confirm must follow. On a system that
// can neither evict pages nor read past them, this write is the only remedy.
func WriteAgain(f File, from, to int64) error {
	const pieceBytes = 256 << 10

	size, err := f.Size()
	if err != nil {
		return err
	}
	to = min(to, size)

	buf := make([]byte, min(max(to-from, 0), pieceBytes))
	for ; from < to; from += pieceBytes {
		piece := buf[:min(to-from, pieceBytes)]
		if err := ReadFull(f, piece, from); err != nil {
			return err
		}
		if _, err := f.WriteAt(piece, from); err != nil {
			return err
		}
	}
	return nil
}

// confirmBytes is the size and the alignment of the pieces that Confirm works on. Linux caches files in aligned units of up to 2 MiB, and
// evicts only whole units.
const confirmBytes = 2 << 20

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// errNotStored means that the device lacks bytes although their write and their sync have succeeded.
var errNotStored = errors.New("the device does not store what is written")

// Confirm makes sure that the device has the bytes [from, to) of a synced file as reads show them, and evicts the file from there to its end.
// What only the cache has outside the range may be lost. The system may have dropped a page before Confirm could read it, so the caller
// verifies the range afterwards, or compares sum, which is its CRC-32C.
//
// If eviction does not help, Confirm replaces the file with a copy, so the caller must not hold it open. The copy is made under the name
// temporary, where a crash may leave it. After an error the directory may be unsynced.
func Confirm(fsys FS, name, temporary string, from, to int64) (sum uint32, err error) {
	f, err := fsys.Open(name)
	if err != nil {
		return 0, err
	}
	sum, err = confirmInPlace(f, from, to)
	if err = errors.Join(err, f.Close()); !errors.Is(err, errNotStored) {
		return sum, err
	}

	hash := crc32.New(castagnoli)
	err = replaceVia(fsys, name, temporary, func(copied File) error {
		f, err := fsys.Open(name)
		if err != nil {
			return err
		}
		_, err = io.Copy(io.NewOffsetWriter(copied, 0), io.NewSectionReader(f, 0, EndOfFile))
		if err == nil {
			_, err = io.Copy(hash, io.NewSectionReader(copied, from, to-from))
		}
		return errors.Join(err, f.Close())
	})
	return hash.Sum32(), err
}

func confirmInPlace(f File, from, to int64) (sum uint32, err error) {
	size, err := f.Size()
	if err != nil {
		return 0, err
	}
	to = min(to, size)

	cached := make([]byte, min(max(to-from, 0), confirmBytes))
	scratch := make([]byte, len(cached))
	for at := from; at < to; {
		piece := cached[:min(to-at, confirmBytes-at%confirmBytes)]
		if err := ReadFull(f, piece, at); err != nil {
			return 0, err
		}
		if err := confirmPiece(f, piece, scratch[:len(piece)], at); err != nil {
			return 0, err
		}
		sum = crc32.Update(sum, castagnoli, piece)
		at += int64(len(piece))
	}

	// Later writes will continue the file, and the pages behind the range are in doubt too. The eviction begins a whole unit earlier,
	// because the offsets of an encrypted file do not show where the units of the cache begin.
	Evict(f, max(to-confirmBytes, 0), EndOfFile)
	return sum, nil
}

// confirmPiece gets bytes onto the device that were read through the cache.
func confirmPiece(f File, piece, scratch []byte, at int64) error {
	check := func() error {
		err := ReadFull(FromDevice(f), scratch, at)
		if err == nil && !bytes.Equal(piece, scratch) {
			return errNotStored
		}
		return err
	}

	// Evicting before the check also serves file systems that silently answer a direct read from the cache.
	start := at - at%confirmBytes
	Evict(f, start, start+confirmBytes)
	if check() == nil {
		return nil
	}

	if _, err := f.WriteAt(piece, at); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	return check()
}
