// Package points reads and writes the layout of `weir backup`: a chain of points to restore, which share the objects that hold messages.
// docs/internals/backups.md specifies it. Three rules keep every listed point whole:
//
//   - A point's manifest is written after all that it names, and only if its number is free.
//   - A point names only objects that were written for it, or that the point before it names.
//   - A manifest is deleted before anything that it names.
//
// repository.go has the objects and their encryption, and manifest.go the documents, of which patches.go and diff.go store the large ones.
// draft.go, uploads.go and stream.go write a point, audit.go checks what it builds on, compact.go replaces segments, read.go joins them,
// rebuild.go finds them without an index, and collect.go deletes what needs.go does not protect.
package points

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"

	"filippo.io/age"

	"weir/node/admin/blob"
	"weir/node/auth/keyfile"
)

// Version is that of the layout.
const Version = 1

const (
	markerName = "weir-backup.json"
	pointsDir  = "points"
	dataDir    = "data"
)

// Errors that callers tell apart.
var (
	ErrNoBackup     = errors.New("no backup of `weir backup` is there")
	ErrDamaged      = errors.New("damaged")
	ErrSecondWriter = errors.New("a second writer has made a point meanwhile; run only one `weir backup` for each directory or prefix")
)

// marker is the only object that is never encrypted.
type marker struct {
	Version int    `json:"version"`
	ID      string `json:"id"`
	// KeyCheck is the encrypted ID, if the repository has a key.
	KeyCheck []byte `json:"key_check,omitempty"`
}

// Key encrypts a repository.
type Key = age.HybridIdentity

// NewKey returns a random key. Its String is the content of a key file.
func NewKey() (*Key, error) { return age.GenerateHybridIdentity() }

// ReadKey reads a key file. Without a path it returns nil.
func ReadKey(path string) (*Key, error) {
	if path == "" {
		return nil, nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read the key: %w", err)
	}

	if keys, err := age.ParseIdentities(bytes.NewReader(keyfile.Clean(text))); err == nil && len(keys) == 1 {
		if key, ok := keys[0].(*Key); ok {
			return key, nil
		}
	}
	return nil, fmt.Errorf("%s does not hold one key AGE-SECRET-KEY-PQ-1...; `weir backup keygen FILE` makes one", path)
}

// Repository is a directory or prefix with the points of one account. It has one draft at a time, beside which it may be read and collected.
type Repository struct {
	// SegmentBytes is the size of uncompressed messages at which a segment ends.
	SegmentBytes int

	store blob.Store
	key   *Key
	// newest is the point that was committed last through this value, and nil if the store has to be asked.
	newest *Point
	// oldest is the point before which Collect has deleted all manifests.
	oldest atomic.Uint64
	// retained is the oldest point of its origin, as of the last Collect that had nothing to delete.
	retained atomic.Uint64
	// unmarked is set if the marker is lost.
	unmarked bool
	cache    patchCache
}

// keyTrials is how many manifests may contradict a marker.
const keyTrials = 8

// Open opens a repository. key is nil if it is not encrypted.
func Open(ctx context.Context, store blob.Store, key *Key) (*Repository, error) {
	r := &Repository{SegmentBytes: 16 << 20, store: store, key: key}
	data, err := store.Get(ctx, markerName)
	switch {
	case errors.Is(err, blob.ErrNotFound):
		r.unmarked = true
		err = fmt.Errorf("%s: %w (%s is missing)", store, ErrNoBackup, markerName)
	case err != nil:
		return nil, err
	default:
		err = r.checkMarker(data)
	}
	if err == nil {
		return r, nil
	}
	if errors.Is(err, errLaterLayout) {
		return nil, err
	}

	// The marker has no checksum. A manifest that can be read proves it wrong.
	numbers, unlisted := r.manifests(ctx, 0, allNames)
	if r.unmarked && unlisted != nil {
		return nil, unlisted // a wrong endpoint or bucket has no marker either
	}
	for _, number := range numbers[max(len(numbers)-keyTrials, 0):] {
		if _, unread := r.Manifest(ctx, number); unread == nil {
			return r, nil
		}
	}
	if r.unmarked && len(numbers) > 0 {
		err = fmt.Errorf("%w, or --key does not fit its points", err)
	}
	return nil, err
}

var errLaterLayout = errors.New("use a later one; if none has written there, " + markerName + " is damaged and can be deleted")

func (r *Repository) checkMarker(data []byte) error {
	var m marker
	switch err := json.Unmarshal(data, &m); {
	case m.Version > Version:
		return fmt.Errorf("%s has layout version %d, and this release knows %d; %w", r, m.Version, Version, errLaterLayout)
	case err != nil || m.Version < 1:
		return r.damaged(markerName, errors.New("it names no version"))
	case r.key == nil && m.KeyCheck != nil:
		return fmt.Errorf("%s is encrypted; name its key with --key", r)
	case r.key != nil && m.KeyCheck == nil:
		return fmt.Errorf("%s is not encrypted; leave out --key, or use a new directory or prefix", r)
	}

	if _, err := r.decrypt(m.KeyCheck); err != nil {
		return fmt.Errorf("wrong key: %s is encrypted with another one", r)
	}
	return nil
}

// Create is Open, but makes the repository if there is none.
func Create(ctx context.Context, store blob.Store, key *Key) (*Repository, error) {
	r, err := Open(ctx, store, key)
	if needsMarker := errors.Is(err, ErrNoBackup) || err == nil && r.unmarked; !needsMarker {
		return r, err
	}

	r = &Repository{store: store, key: key}
	if err := r.checkNewStore(ctx); err != nil {
		return nil, err
	}
	m := marker{Version: Version, ID: rand.Text()}
	if key != nil {
		if m.KeyCheck, err = r.encrypt([]byte(m.ID)); err != nil {
			return nil, err
		}
	}

	data, err := json.Marshal(m)
	if err == nil {
		err = store.Put(ctx, markerName, data)
	}
	if err != nil && !errors.Is(err, blob.ErrExists) {
		return nil, err
	}
	return Open(ctx, store, key)
}

// checkNewStore makes sure that the store refuses to overwrite, and that points which have lost their marker do not get another key.
func (r *Repository) checkNewStore(ctx context.Context) error {
	numbers, _, err := r.chain(ctx)
	if err != nil && len(numbers) == 0 {
		return err
	}
	if err != nil {
		return fmt.Errorf("%s has points, but no %s; check --key: %w", r, markerName, err)
	}

	probe := newName(0, "probe")
	if err := r.store.Put(ctx, probe, []byte("first")); err != nil {
		return err
	}
	err = r.store.Put(ctx, probe, []byte("second"))
	_ = r.store.Delete(ctx, probe) // a writer need not be allowed to delete
	switch {
	case err == nil:
		return fmt.Errorf("%s ignores If-None-Match, so a second writer could destroy points; if there is none, pass --s3-single-writer", r)
	case errors.Is(err, blob.ErrExists):
		return nil
	}
	return err
}

// String returns the location.
func (r *Repository) String() string { return r.store.String() }

func (r *Repository) damaged(name string, why error) error {
	return fmt.Errorf("%s/%s is %w: %w", r, name, ErrDamaged, why)
}

func (r *Repository) missing(name string) error {
	return fmt.Errorf("the backup is %w: %s/%s is missing", ErrDamaged, r, name)
}

func (r *Repository) encrypt(plain []byte) ([]byte, error) {
	if r.key == nil {
		return plain, nil
	}

	sealed := bytes.NewBuffer(make([]byte, 0, len(plain)+len(plain)/1024+1024))
	w, err := age.Encrypt(sealed, r.key.Recipient())
	if err != nil {
		return nil, err
	}
	_, err = w.Write(plain)
	err = errors.Join(err, w.Close())
	return sealed.Bytes(), err
}

func (r *Repository) decrypt(sealed []byte) ([]byte, error) {
	if r.key == nil {
		return sealed, nil
	}

	reader, err := age.Decrypt(bytes.NewReader(sealed), r.key)
	if err != nil {
		return nil, err
	}
	plain := bytes.NewBuffer(make([]byte, 0, len(sealed)+bytes.MinRead))
	_, err = io.Copy(plain, reader)
	return plain.Bytes(), err
}

// get returns the checked and decrypted content of an object. One that is missing counts as damaged.
func (r *Repository) get(ctx context.Context, o Object) ([]byte, error) {
	if _, ok := numberOf(o.Name); !ok {
		return nil, fmt.Errorf("%s is %w: %q is no name of an object", r, ErrDamaged, o.Name)
	}

	data, err := r.store.Get(ctx, o.Name)
	switch {
	case errors.Is(err, blob.ErrNotFound):
		return nil, r.missing(o.Name)
	case err != nil:
		return nil, err
	case checksum(data) != o.SHA256:
		return nil, r.damaged(o.Name, errors.New("wrong checksum"))
	}

	if data, err = r.decrypt(data); err != nil {
		return nil, r.damaged(o.Name, err)
	}
	return data, nil
}

func checksum(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}
