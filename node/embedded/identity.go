package embedded

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"weir/disk/osfs"
	"weir/node/storage"
	"weir/spec/ident"
)

// serverID reads the identity of a data directory; a new directory gets fresh. A damaged identity is left for the storage to reject.
func serverID(dir string, fresh ident.Server) (ident.Server, error) {
	text, err := os.ReadFile(filepath.Join(dir, storage.IdentityFile))
	switch {
	case errors.Is(err, os.ErrNotExist):
		return fresh, nil
	case errors.Is(err, syscall.ENOTDIR):
		return 0, fmt.Errorf("storage directory is not a directory: %s; correct store_dir", dir)
	case err != nil:
		return 0, fmt.Errorf("identity of the data directory: %w", err)
	}
	if id, err := storage.ParseIdentity(text); err == nil {
		return id, nil
	}
	return fresh, nil
}

// setAside moves the data of a data directory into a subdirectory, whose path it returns.
func setAside(dir string) (string, error) {
	base, name := filepath.Split(dir)
	disk, err := osfs.New(base)
	if err != nil {
		return "", err
	}
	aside, err := storage.SetAside(disk, name)
	return filepath.Join(base, filepath.FromSlash(aside)), err
}

// salvageFirst is the advice for a directory that setAside has made.
const salvageFirst = `before you delete it, save any messages that the cluster lacks with "weir salvage DIR --to BACKUP"`

// randomID draws an identity that is not 0.
func randomID() (ident.Server, error) {
	var random [8]byte
	for {
		if _, err := rand.Read(random[:]); err != nil {
			return 0, err
		}
		if id := ident.Server(binary.LittleEndian.Uint64(random[:])); id != 0 {
			return id, nil
		}
	}
}
