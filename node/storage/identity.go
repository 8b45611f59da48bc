package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"weir/disk/record"
	"weir/disk/vfs"
	"weir/spec/ident"
)

// Server returns the id of the data directory, assigned when it was created.
func (s *Storage) Server() ident.Server { return s.server }

const (
	// IdentityFile is the name of the file that holds the identity of a data directory.
	IdentityFile = "identity"
	// loneServer is the identity that a directory gets when the owner gives none.
	loneServer = 1
)

// identify reads the identity of the directory, or writes it before anything else into one that is new.
func (s *Storage) identify() error {
	name := path.Join(s.dir, IdentityFile)
	data, err := vfs.ReadFile(s.fs, name)
	if err == nil {
		if s.server, err = ParseIdentity(data); err == nil {
			return s.syncIdentity(name)
		}
	}
	if errors.Is(err, vfs.ErrIO) {
		return fmt.Errorf("identity of the data directory: %w: %w", record.ErrCorrupt, err)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, record.ErrCorrupt) {
		return fmt.Errorf("identity of the data directory: %w", err)
	}
	names, listErr := s.fs.List(s.dir)
	if listErr != nil {
		return fmt.Errorf("list the data directory: %w", listErr)
	}
	for _, other := range []string{formatFile, logDir, "groups"} {
		if slices.Contains(names, other) {
			return fmt.Errorf("the data directory has %q, but its identity is missing or damaged; restore it from a copy, "+
				"or begin with an empty directory, as a new server: %w", other, record.ErrCorrupt)
		}
	}
	s.server = s.options.NewServer
	if s.server == 0 {
		s.server = loneServer
	}
	return replaceFile(s.fs, name, appendIdentity(nil, s.server)) // only an interrupted first start is overwritten
}

// ErrGone says that the data directory was removed, moved, replaced or unmounted under the running server.
var ErrGone = errors.New("the data directory is gone, and what is written to its open files would be lost with the process")

// CheckDirectory returns ErrGone if the data directory is no longer where it was opened. Open files keep working without it, so nothing else
// would fail. It may run beside any other method.
func (s *Storage) CheckDirectory() error {
	if s.gone != nil && s.gone() {
		return ErrGone
	}
	return nil
}

// watchDirectory prepares CheckDirectory. Only the file system of an operating system can change under a server.
func (s *Storage) watchDirectory() (err error) {
	type watcher interface {
		Watch(name string) (gone func() bool, release func() error, err error)
	}
	if real, ok := s.plainFS.(watcher); ok {
		s.gone, s.unwatch, err = real.Watch(path.Join(s.dir, IdentityFile))
	}
	return err
}

// release ends the watch of the directory and unlocks it.
func (s *Storage) release() error {
	if s.unwatch == nil {
		return s.lock.Close()
	}
	return errors.Join(s.unwatch(), s.lock.Close())
}

// ErrForeign says that the data directory is one of nats-server.
var ErrForeign = errors.New("the data directory holds streams of nats-server: stop that server and start Weir with --adopt (adopt: true in " +
	"the jetstream block, or Options.Adopt), which converts them and keeps the old files; or give Weir another store_dir and copy them with " +
	"\"weir import --from nats://HOST:PORT\"; see \"weir help migrating\"")

// refuseForeign rejects, without modifying it, a directory that holds nats-server streams (ACCOUNT/streams). Starting empty next to them
// would look like data loss.
func (s *Storage) refuseForeign() error {
	names, err := s.fs.List(s.dir)
	if err != nil {
		return fmt.Errorf("list the data directory: %w", err)
	}
	if slices.Contains(names, IdentityFile) {
		s.hasUploadsDir = slices.Contains(names, uploadsDir)
		return nil
	}
	for _, name := range names {
		below, err := s.fs.List(path.Join(s.dir, name))
		if err == nil && slices.Contains(below, "streams") {
			return ErrForeign
		}
	}
	return nil
}

// syncIdentity syncs an identity file whose name a killed process may have left unsynced, and one of an earlier release its content too.
func (s *Storage) syncIdentity(name string) error {
	file, err := s.fs.Open(name)
	if err == nil {
		err = errors.Join(file.Sync(), file.Close())
	}
	if err != nil {
		return fmt.Errorf("sync %s: %w", name, err)
	}
	return s.fs.SyncDir(s.dir)
}

// appendIdentity appends the text of the identity file: the id, and the CRC-32C of the line before it.
func appendIdentity(dst []byte, server ident.Server) []byte {
	line := fmt.Sprintf("weir server %016x", server)
	return fmt.Appendf(dst, "%s %08x\n", line, record.Checksum(0, []byte(line)))
}

// ParseIdentity reads the text of an identity file. The error wraps record.ErrCorrupt.
func ParseIdentity(data []byte) (ident.Server, error) {
	bad := fmt.Errorf("identity %q: %w", data[:min(len(data), 64)], record.ErrCorrupt)
	var server ident.Server
	var sum uint32
	if n, err := fmt.Sscanf(string(data), "weir server %016x %08x\n", &server, &sum); n != 2 || err != nil || server == 0 {
		return 0, bad
	}
	if text := string(appendIdentity(nil, server)); text != string(data) || !strings.HasSuffix(text, fmt.Sprintf(" %08x\n", sum)) {
		return 0, bad
	}
	return server, nil
}

// writeDurably writes a small file that is new, or a part of it that a crash left.
func writeDurably(fsys vfs.FS, name string, data []byte) error {
	file, err := fsys.Create(name)
	if errors.Is(err, fs.ErrExist) {
		file, err = fsys.Open(name)
	}
	if err != nil {
		return fmt.Errorf("create %s: %w", name, err)
	}
	_, err = file.WriteAt(data, 0)
	if size, sizeErr := file.Size(); err == nil && sizeErr == nil && size > int64(len(data)) {
		err = file.Truncate(int64(len(data)))
	}
	if err == nil {
		err = file.Sync()
	}
	if err := errors.Join(err, file.Close()); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return fsys.SyncDir(path.Dir(name))
}
