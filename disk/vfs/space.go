package vfs

import "errors"

// Allocator is a File that can take and give back disk space without writing. Its methods fail with errors.ErrUnsupported where the file
// system cannot.
type Allocator interface {
	// Allocate makes sure that the file has disk space for its first size bytes, and grows it with zeros where needed. After an error it
	// may have grown by a part.
	Allocate(size int64) error
	// Punch gives back the disk space of a range, which needs none. The size of the file and its other bytes stay; the contents of the
	// range are undefined.
	Punch(off, size int64) error
}

// Allocate calls f.Allocate if f is an Allocator, and fails with errors.ErrUnsupported otherwise.
func Allocate(f File, size int64) error {
	if a, ok := f.(Allocator); ok {
		return a.Allocate(size)
	}
	return errors.ErrUnsupported
}

// Punch calls f.Punch if f is an Allocator, and fails with errors.ErrUnsupported otherwise.
func Punch(f File, off, size int64) error {
	if a, ok := f.(Allocator); ok {
		return a.Punch(off, size)
	}
	return errors.ErrUnsupported
}
