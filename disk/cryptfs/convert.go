package cryptfs

import (
	"errors"
	"io"

	"weir/disk/vfs"
)

// Encrypt atomically replaces a plaintext file with its encrypted form, as vfs.Replace does. A file that is already encrypted is left
// alone, so an interrupted conversion can be repeated.
func (fs *FS) Encrypt(name string) (err error) {
	plain, err := fs.FS.Open(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, plain.Close()) }()
	size, err := plain.Size()
	if err != nil {
		return err
	}
	chunk := make([]byte, min(size, chunkBytes))
	if err := vfs.ReadFull(plain, chunk, 0); err != nil || size == 0 || fs.hasAuthenticCell(chunk) {
		return err
	}
	return vfs.Replace(fs, name, func(encrypted vfs.File) error {
		_, err := io.CopyBuffer(io.NewOffsetWriter(encrypted, 0), io.NewSectionReader(plain, 0, size), chunk)
		return err
	})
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
