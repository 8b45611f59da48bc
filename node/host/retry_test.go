package host

import (
	"bytes"
	"errors"
	"path"
	"testing"

	"weir/disk/vfs"
	"weir/node/storage"
)

// keyRecorder records the key files that are about to be installed, and fails the first installation.
type keyRecorder struct {
	vfs.FS
	sealed [][]byte
}

func (k *keyRecorder) Rename(from, to string) error {
	if path.Base(to) == "keys" {
		data, err := vfs.ReadFile(k.FS, from)
		if k.sealed = append(k.sealed, data); err != nil || len(k.sealed) == 1 {
			return errors.Join(err, vfs.ErrIO)
		}
	}
	return k.FS.Rename(from, to)
}

func TestRetriedStartUsesANewSeed(t *testing.T) {
	t.Parallel()
	var disk keyRecorder
	h := newHost(t, t.TempDir(), func(o *Options) {
		disk.FS, o.Disk = o.Disk, &disk
		o.Node.Storage.Encryption = storage.Encryption{Key: "key", Iterations: 1}
	})
	if err := h.Shutdown(); err != nil {
		t.Fatal(err)
	}
	if bytes.Equal(disk.sealed[0], disk.sealed[1]) {
		t.Error("both attempts drew the same data key and salt")
	}
}
