// Package cryptfs is a vfs.FS that encrypts the contents of the files of another one. Names and sizes of files are not hidden.
//
// # Format
//
// A file is a sequence of cells of 512 bytes, each sealed on its own with AES-256-GCM or ChaCha20-Poly1305:
//
//	 0        4          8      28        40           496   512
//	+--------+----------+------+---------+============+-----+
//	| cipher | data key | salt | counter | ciphertext | tag |
//	+--------+----------+------+---------+============+-----+
//
// Each open file that is written draws a random salt, derives a key from it and the newest data key of the Keyring, and uses a counter
// as the nonce. Nonces do not depend on the position or on anything stored, so overwriting, recycling a file, or restarting from a torn
// or restored disk never repeats one. The index of the cell is authenticated as additional data.
//
// Nine cells hold one page of 4096 bytes, so whole pages are written without a read. The last cell is followed by one byte of padding
// for each byte that it holds, so the size of the contents follows from the size of the file.
//
// # Crashes and damage
//
// A write reseals every cell that it touches. The other bytes of these cells survive a power loss provided that the device writes 512
// aligned bytes atomically.
//
// A cell that fails authentication reads as zeros, as a hole does. Only the caller knows whether it had been synced, and so whether it
// is a torn write or damage; it must checksum its data, as on any other disk. The same holds for a cell that was replaced with an older
// version of itself, or with the cell at the same index of another file.
package cryptfs

import (
	"weir/disk/record"
	"weir/disk/vfs"
)

// FS is an encrypting file system. It and its files must be used by one caller at a time, even for reading. Several may share the
// underlying file system and the keyring.
type FS struct {
	vfs.FS
	keys  *Keyring
	salts *record.Source
	cells []byte // scratch space for ciphertext
}

// New returns a file system that stores encrypted files in base. If it is written to, seed must be random and never be used again.
func New(base vfs.FS, keys *Keyring, seed record.Seed) *FS {
	return &FS{FS: base, keys: keys, salts: record.NewSource(seed)}
}

// Create implements vfs.FS.
func (fs *FS) Create(name string) (vfs.File, error) { return fs.wrap(fs.FS.Create(name)) }

// Open implements vfs.FS.
func (fs *FS) Open(name string) (vfs.File, error) { return fs.wrap(fs.FS.Open(name)) }

func (fs *FS) wrap(base vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &file{File: base, fs: fs}, nil
}

// Free implements vfs.FS. It accounts for the overhead of the cells.
func (fs *FS) Free() (int64, error) {
	free, err := fs.FS.Free()
	return contentSize(free), err
}

// scratch returns a buffer of n bytes, which is valid until the next call.
func (fs *FS) scratch(n int64) []byte {
	if int64(cap(fs.cells)) < n {
		fs.cells = make([]byte, n, 2*n)
	}
	return fs.cells[:n]
}
