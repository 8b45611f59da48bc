package cryptfs

import (
	"errors"
	"io"

	"weir/disk/vfs"
)

// Encrypt atomically replaces a plaintext file with its encrypted form, as vfs.Replace does. A file that is already encrypted is left
// alone, so an interrupted conversion can be repeated.
func (fs *FS) Encrypt(name string) error {
	var chunk []byte
	err := fs.readStored(name, func(stored *io.SectionReader) error {
		chunk = make([]byte, min(stored.Size(), chunkBytes))
		_, err := io.ReadFull(stored, chunk)
		return err
	})
	if err != nil || len(chunk) == 0 || fs.hasAuthenticCell(chunk) {
		return err
	}

	return vfs.Replace(fs, name, func(encrypted vfs.File) error {
		return fs.readStored(name, func(plain *io.SectionReader) error {
			_, err := io.CopyBuffer(io.NewOffsetWriter(encrypted, 0), plain, chunk)
			return err
		})
	})
}

// readStored passes the bytes of a file, as they are stored, to read. It closes the file, which could not be replaced otherwise.
func (fs *FS) readStored(name string, read func(*io.SectionReader) error) error {
	file, err := fs.FS.Open(name)
	if err != nil {
		return err
	}
	size, err := file.Size()
	if err == nil {
		err = read(io.NewSectionReader(file, 0, size))
	}
	return errors.Join(err, file.Close())
}

// hasAuthenticCell examines all cells in the start of a file, so that a damaged one does not make the file pass for plaintext.
func (fs *FS) hasAuthenticCell(start []byte) bool {
	f := file{fs: fs}
	for index := range int64(len(start) / CellBytes) {
		if f.unseal(start[index*CellBytes:], index) {
			return true
		}
	}
	return false
}
