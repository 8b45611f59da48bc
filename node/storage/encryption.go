package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"weir/disk/cryptfs"
	"weir/disk/record"
	"weir/disk/vfs"
	"weir/disk/wal"
)

// Encryption configures encryption at rest. The zero value disables it.
type Encryption struct {
	// Key protects the data keys of the directory. Open encrypts a directory that is not encrypted yet.
	Key string
	// PreviousKey is tried if Key is wrong. Open then replaces it with Key.
	PreviousKey string
	// Cipher encrypts new data.
	Cipher cryptfs.Cipher
	// Iterations is the cost of deriving a key from Key; 0 selects the default. Tests lower it.
	Iterations uint32
}

// ErrKeyMissing is returned for an encrypted data directory if no key is given.
var ErrKeyMissing = errors.New("the data directory is encrypted, but no key is given: set key in the jetstream block of the configuration")

// keyFiles each hold the sealed keyring, because all data is lost with it. They are replaced in this order, and a new data key is
// not used before both have it.
var keyFiles = [...]string{"keys", "keys-copy"}

// encryptedDirs are the directories that hold data of clients.
var encryptedDirs = []string{logDir, draftsDir, "groups", quarantineDir}

// storedKeys is the keyring of a directory. The zero value stands for a directory that is not encrypted.
type storedKeys struct {
	ring     *cryptfs.Keyring
	sealed   []byte
	previous bool // it is sealed with Encryption.PreviousKey
}

// readKeys opens the first intact key file.
func (e Encryption) readKeys(fsys vfs.FS, dir string, encrypted bool) (storedKeys, error) {
	names, err := fsys.List(dir)
	if err != nil {
		return storedKeys{}, fmt.Errorf("list the data directory: %w", err)
	}
	for _, name := range keyFiles {
		encrypted = encrypted || slices.Contains(names, name)
	}
	if !encrypted {
		return storedKeys{}, nil
	}
	if e.Key == "" {
		return storedKeys{}, ErrKeyMissing
	}
	failures := record.ErrCorrupt
	for _, name := range keyFiles {
		keys, err := e.readKeyFile(fsys, path.Join(dir, name))
		if err == nil {
			return keys, nil
		}
		if errors.Is(err, cryptfs.ErrWrongKey) {
			return storedKeys{}, fmt.Errorf("%w: set the key of this data directory as key, or as prev_key to replace it", err)
		}
		failures = fmt.Errorf("%w; %s: %w", failures, name, err)
	}
	return storedKeys{}, fmt.Errorf("no key file of the encrypted data directory is readable; restore it from a copy: %w", failures)
}

func (e Encryption) readKeyFile(fsys vfs.FS, name string) (keys storedKeys, err error) {
	if keys.sealed, err = vfs.ReadFile(fsys, name); err != nil {
		return keys, err
	}
	keys.ring, err = cryptfs.OpenKeyring(keys.sealed, e.Key)
	if keys.previous = errors.Is(err, cryptfs.ErrWrongKey) && e.PreviousKey != ""; keys.previous {
		keys.ring, err = cryptfs.OpenKeyring(keys.sealed, e.PreviousKey)
	}
	return keys, err
}

// startEncryption creates, rotates or repairs the key files, encrypts the files that are still plaintext, and switches s to encrypting
// file systems. After a crash at any point, the next start continues.
func (s *Storage) startEncryption(keys storedKeys) error {
	seed := s.options.Seed.Derive("encryption")
	if keys.ring == nil {
		keys.ring = &cryptfs.Keyring{Converting: true}
	}
	if keys.sealed == nil || keys.previous {
		// With a new data key, the previous key and an old copy of the key files do not decrypt what is written from now on.
		keys.ring.AddKey(seed.Derive("data key"))
		keys.sealed = nil
	}
	keys.ring.Cipher = s.options.Encryption.Cipher
	if err := s.writeKeys(keys, seed.Derive("salt")); err != nil {
		return err
	}
	if err := s.ensureFile(formatFile, []byte(s.format.text())); err != nil {
		return err
	}
	files := cryptfs.New(s.fs, keys.ring, seed.Derive("groups"))
	if keys.ring.Converting {
		if err := s.encryptFiles(files); err != nil {
			return fmt.Errorf("encrypt the data directory: %w", err)
		}
		keys.ring.Converting, keys.sealed = false, nil
		if err := s.writeKeys(keys, seed.Derive("salt after conversion")); err != nil {
			return err
		}
	}
	s.keys = keys.ring
	s.fs, s.logFS = files, exceptMark{cryptfs.New(s.fs, keys.ring, seed.Derive("log"))}
	return nil
}

// writeKeys stores the keyring in all key files. It seals it first if keys.sealed is nil.
func (s *Storage) writeKeys(keys storedKeys, salt record.Seed) (err error) {
	if e := s.options.Encryption; keys.sealed == nil {
		if keys.sealed, err = keys.ring.Seal(e.Key, e.Iterations, salt); err != nil {
			return fmt.Errorf("seal the data keys: %w", err)
		}
	}
	for _, name := range keyFiles {
		if err := s.ensureFile(name, keys.sealed); err != nil {
			return err
		}
	}
	return nil
}

// ensureFile atomically replaces a file at the top of the data directory, unless it already holds data. In that case it is durable,
// because identify has synced the directory.
func (s *Storage) ensureFile(name string, data []byte) error {
	name = path.Join(s.dir, name)
	if old, err := vfs.ReadFile(s.fs, name); err == nil && bytes.Equal(old, data) {
		return nil
	}
	return s.spendingReserve(func() error { return replaceFile(s.fs, name, data) })
}

// replaceFile atomically and durably creates or replaces a small file.
func replaceFile(fsys vfs.FS, name string, data []byte) error {
	err := vfs.Replace(fsys, name, func(f vfs.File) error {
		_, err := f.WriteAt(data, 0)
		return err
	})
	if err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}

// encryptFiles converts all plaintext files in encryptedDirs.
func (s *Storage) encryptFiles(encrypting *cryptfs.FS) error {
	var pending, files []string
	for _, dir := range encryptedDirs {
		pending = append(pending, path.Join(s.dir, dir))
	}
	for i := 0; i < len(pending); i++ {
		name := pending[i]
		children, err := s.fs.List(name)
		if err != nil {
			// If this is a directory after all, Encrypt fails to open it.
			if i >= len(encryptedDirs) || !errors.Is(err, fs.ErrNotExist) {
				files = append(files, name)
			}
			continue
		}
		// A power loss must not bring back a plaintext file that a killed process has renamed or removed.
		if err := s.fs.SyncDir(name); err != nil {
			return err
		}
		for _, child := range children {
			pending = append(pending, path.Join(name, child))
		}
	}
	for _, name := range files {
		if isMark(name) || strings.HasSuffix(name, vfs.ReplacementSuffix) {
			continue
		}
		if err := encrypting.Encrypt(name); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// exceptMark leaves the mark of the log in plaintext. It holds no data of clients, and it proves that a log existed: segments that
// cannot be decrypted, as with the key files of another directory, are then reported instead of passing for an empty log.
type exceptMark struct{ *cryptfs.FS }

func isMark(name string) bool { return path.Base(name) == wal.MarkName }

func (e exceptMark) choose(name string) vfs.FS {
	if isMark(name) {
		return e.FS.FS
	}
	return e.FS
}

// Create implements vfs.FS.
func (e exceptMark) Create(name string) (vfs.File, error) { return e.choose(name).Create(name) }

// Open implements vfs.FS.
func (e exceptMark) Open(name string) (vfs.File, error) { return e.choose(name).Open(name) }

// View returns a file system for reading the log, the drafts and the groups of a data directory, encrypted or not. It changes nothing,
// and the result must not be written to. It fails as Open does for an unknown format or a wrong key.
func View(fsys vfs.FS, dir string, e Encryption) (vfs.FS, error) {
	format, err := readFormat(fsys, dir)
	if err != nil {
		return nil, err
	}
	keys, err := e.readKeys(fsys, dir, format.encrypted)
	switch {
	case err != nil:
		return nil, err
	case keys.ring == nil:
		return fsys, nil
	case keys.ring.Converting:
		return nil, errors.New("the data directory is only partly encrypted: start the server to finish")
	}
	return exceptMark{cryptfs.New(fsys, keys.ring, record.Seed{})}, nil
}
