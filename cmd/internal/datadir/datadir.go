// Package datadir reads the data directory of a stopped server without changing it, and rebuilds state machines from what it holds.
package datadir

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"weir/disk/cryptfs"
	"weir/disk/osfs"
	"weir/disk/vfs"
	"weir/node/adopt"
	"weir/node/storage"
)

// KeyVariable is the environment variable with the key of an encrypted directory. A flag would show the key in the list of processes.
const KeyVariable = "JS_KEY"

// Dir is an open data directory. No server can start on it until it is closed.
type Dir struct {
	io.Closer
	// Path is where it is.
	Path string
	// Files are its files as they are stored. They cannot be written.
	Files vfs.FS
}

// Open opens a data directory, or the one that a store directory holds as "jetstream". It works on a read-only mount.
func Open(path string) (*Dir, error) {
	path, err := find(path)
	if err != nil {
		return nil, err
	}
	disk, err := osfs.Existing(path)
	if err != nil {
		return nil, err
	}

	files := disk.ReadOnly()
	lock, err := files.Lock(storage.LockFile)
	if errors.Is(err, vfs.ErrLocked) {
		return nil, fmt.Errorf("a server uses %s, stop it first: %w", path, err)
	}
	if err != nil {
		return nil, fmt.Errorf("find out whether a server uses %s: %w", path, err)
	}
	return &Dir{Closer: lock, Path: path, Files: files}, nil
}

func find(path string) (string, error) {
	inner := filepath.Join(path, "jetstream")
	candidates := []string{
		filepath.Join(path, adopt.OutsideDir), filepath.Join(path, adopt.DataDir), filepath.Join(inner, adopt.DataDir), path, inner,
	}
	if filepath.Base(path) == "jetstream" {
		candidates = append(candidates, filepath.Join(path, "..", adopt.OutsideDir))
	}
	// A stream that was set aside with a damaged log has nothing but "groups".
	for _, sign := range []string{"format", "groups", "wal"} {
		for _, candidate := range candidates {
			if _, err := os.Stat(filepath.Join(candidate, sign)); err == nil {
				return candidate, nil
			}
		}
	}
	return "", fmt.Errorf("%s is no data directory of weir: there is no file \"format\" in it or in %s", path, inner)
}

// Decrypted returns the files of log, checkpoints and blocks in the clear. The key is empty for a directory without encryption.
func (d *Dir) Decrypted(key string) (vfs.FS, error) {
	view, err := storage.View(d.Files, ".", storage.Encryption{Key: key})
	if errors.Is(err, storage.ErrKeyMissing) || errors.Is(err, cryptfs.ErrWrongKey) {
		return nil, fmt.Errorf("%s is encrypted, and the environment variable %s does not hold its key", d.Path, KeyVariable)
	}
	return view, err
}
