package blob

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"weir/disk/osfs"
)

// Dir is a Store in a directory, which only its owner can read. A Put that is killed leaves a file NAME.partialN, which List shows.
type Dir string

func (d Dir) String() string { return string(d) }

func (d Dir) path(name string) string { return filepath.Join(string(d), filepath.FromSlash(name)) }

// Put implements Store.
func (d Dir) Put(ctx context.Context, name string, data []byte) error {
	err := d.put(ctx, name, data)
	if osfs.IsFull(err) {
		return fmt.Errorf("the disk is %w: %w", ErrFull, err)
	}
	return err
}

func (d Dir) put(ctx context.Context, name string, data []byte) error {
	if int64(len(data)) > objectBytesMax {
		return fmt.Errorf("write %s: %w", d.path(name), errTooLarge)
	}
	if err := ctx.Err(); err != nil {
		return err
	}

	path := d.path(name)
	if err := makeDir(filepath.Dir(path)); err != nil {
		return err
	}
	partial, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".partial")
	if err != nil {
		return err
	}
	defer os.Remove(partial.Name())

	_, err = partial.Write(data)
	if err := cmp.Or(err, partial.Sync(), partial.Close()); err != nil {
		return err
	}
	if err := publish(partial.Name(), path, data); err != nil {
		return err
	}
	return osfs.SyncDir(filepath.Dir(path))
}

// publish gives a written file its name, unless that is taken.
func publish(partial, path string, data []byte) error {
	if os.Link(partial, path) == nil {
		return nil
	}

	present, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist): // the file system has no hard links
		return os.Rename(partial, path)
	case err == nil && !bytes.Equal(present, data):
		return fmt.Errorf("write %s: %w", path, ErrExists)
	}
	return err
}

// makeDir creates a directory and its parents, durably.
func makeDir(path string) error {
	parent := filepath.Dir(path)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) || parent == path {
		return err
	}

	if err := makeDir(parent); err != nil {
		return err
	}
	if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return osfs.SyncDir(parent)
}

// Get implements Store.
func (d Dir) Get(ctx context.Context, name string) ([]byte, error) {
	info, err := os.Stat(d.path(name))
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("read %s: %w", d.path(name), ErrNotFound)
	case err == nil && info.Size() > objectBytesMax:
		return nil, fmt.Errorf("read %s: %w", d.path(name), errTooLarge)
	}
	return os.ReadFile(d.path(name))
}

// List implements Store.
func (d Dir) List(ctx context.Context, dir, after, before string, visit func(string) bool) error {
	err := fs.WalkDir(os.DirFS(string(d)), dir, func(name string, entry fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return err
		case entry.IsDir() || name <= after:
		case before != "" && name >= before, !visit(name):
			return fs.SkipAll
		}
		return ctx.Err()
	})
	if err != nil {
		return fmt.Errorf("list %s: %w", d, err)
	}
	return nil
}

// Size implements Store.
func (d Dir) Size(ctx context.Context, name string) (int64, error) {
	info, err := os.Stat(d.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, fmt.Errorf("find %s: %w", d.path(name), ErrNotFound)
	}
	if err != nil {
		return 0, err
	}
	return info.Size(), ctx.Err()
}

// Delete implements Store.
func (d Dir) Delete(ctx context.Context, names ...string) error {
	for i, name := range names {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := os.Remove(d.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}

		parent := filepath.Dir(name)
		if i+1 < len(names) && filepath.Dir(names[i+1]) == parent {
			continue
		}
		if parent != "." && os.Remove(d.path(parent)) == nil { // this was the last file there
			continue
		}
		// A crash must not bring back a manifest whose objects are deleted next.
		if err := osfs.SyncDir(d.path(parent)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
