// Package salvage gets the intact streams and messages out of a damaged data directory, which it never changes.
//
// A message is returned only if its checksum is right. What else is known depends on the damage:
//
//   - If an intact checkpoint and the log after it lead to the end, the stream's state is exact, and so is the list of lost messages.
//   - Otherwise the stream gets all messages in its blocks that no intact record shows as removed, and the consumers of the newest intact
//     records. Publishes in the log behind a gap are appended.
package salvage

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"weir/cmd/internal/datadir"
	"weir/disk/vfs"
	"weir/disk/wal"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/rules"
	"weir/model/stream"
	"weir/node/storage"
	"weir/spec/ident"
)

// unknownAccount takes the streams whose account is lost. It is the account of a server that has no others.
const unknownAccount = "$G"

// Directory is a data directory that is being salvaged.
type Directory struct {
	// Notes describe damage that concerns all streams.
	Notes []string
	// Encrypted says that the directory needed its key.
	Encrypted bool
	// MayHideStreams says that both the log and the catalog are damaged, so that a stream may be lost without a trace.
	MayHideStreams bool

	// server is the owner of the directory, or nil if its identity is lost.
	server  *ident.Server
	fs      vfs.FS
	old     *storage.OldEntries
	catalog *meta.Machine
	// logs has all intact entries of each group, and ends the last index of those whose log is complete.
	logs map[ident.Group]*wal.Group
	ends map[ident.Group]uint64
}

// Open reads the log and the catalog. The key is empty for a directory without encryption.
func Open(dir datadir.Dir, key string) (*Directory, error) {
	files := &tolerant{FS: dir.Files}
	dir.Files = files
	view, err := dir.Decrypted(key)
	if err != nil {
		return nil, err
	}
	d := &Directory{fs: view, catalog: meta.New(), ends: map[ident.Group]uint64{}}
	d.Encrypted = view != dir.Files
	identity, _ := vfs.ReadFile(dir.Files, storage.IdentityFile) // what cannot be read does not parse
	if server, err := storage.ParseIdentity(identity); err == nil {
		d.server = &server
	}

	if d.old, err = storage.ReadOldEntries(dir.Files, "."); err != nil {
		d.old = new(storage.OldEntries)
		d.Notes = append(d.Notes, fmt.Sprintf("entries of old releases are replayed by newer rules: %v", err))
	}
	if err := d.readLog(files); err != nil {
		return nil, fmt.Errorf("read the log: %w", err)
	}
	if err := d.readCatalog(); err != nil {
		return nil, fmt.Errorf("read the catalog: %w", err)
	}
	return d, nil
}

func (d *Directory) readLog(files *tolerant) error {
	// Zeros at the end of the log would pass for a torn write, so the scan that decides which logs are complete must see the read errors.
	files.strictSegments = true
	found, err := wal.Scan(d.fs, "wal", nil)
	files.strictSegments = false
	if errors.Is(err, vfs.ErrIO) {
		found, err = wal.Recovered{Incomplete: true}, nil
	}
	if errors.Is(err, vfs.ErrNotExist) {
		d.Notes = append(d.Notes, "there is no log")
		return nil
	}
	if err != nil {
		return err
	}
	if found.Incomplete {
		d.MayHideStreams = true // unless the catalog lists them all
		d.Notes = append(d.Notes, "the damage in the log may hide streams that had no files yet")
	}

	for _, g := range found.Groups {
		d.ends[g.ID] = g.Compact + uint64(len(g.Entries))
	}
	d.logs, err = wal.Salvage(d.fs, "wal")
	return err
}

func (d *Directory) readCatalog() error {
	r, err := d.recordsOf(meta.Group)
	if err != nil {
		return err
	}

	if datadir.Replay(d.catalog, &r.whole, r.consecutive(r.whole.Index), nil) != nil {
		d.catalog = meta.New()
	}
	if r.endAt(d.catalog.Applied()) {
		d.MayHideStreams = false
	} else {
		d.Notes = append(d.Notes, "the catalog is damaged, so streams have the configuration in their own files")
	}
	return nil
}

// Found is a stream of which the directory has a trace.
type Found struct {
	Group ident.Group
	// Account and Config are the newest that are known. Names are unique in an account.
	Account string
	Config  *jsapi.StreamConfig
	// Notes say what is in doubt.
	Notes []string

	initial stream.Options
	// replayable says that initial has the stream's first configuration. With another, its first entries would have other results.
	replayable bool
}

// Streams lists the streams by account and name.
func (d *Directory) Streams() ([]*Found, error) {
	groups, err := d.groups()
	if err != nil {
		return nil, err
	}

	var all []*Found
	taken := map[[2]string]bool{}
	for _, group := range slices.Backward(groups) { // of two streams with one name, the later keeps it
		f, err := d.identify(group)
		if err != nil {
			return nil, fmt.Errorf("group %x: %w", group, err)
		}
		if taken[[2]string{f.Account, f.Config.Name}] {
			f.Notes = append(f.Notes, fmt.Sprintf("this is an earlier stream with the name %q", f.Config.Name))
			f.Config = unnamedConfig(group)
		}
		taken[[2]string{f.Account, f.Config.Name}] = true
		all = append(all, f)
	}

	slices.SortFunc(all, func(a, b *Found) int {
		return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.Config.Name, b.Config.Name))
	})
	return all, nil
}

// Absent lists the streams of the catalog that are not among those found: they are in memory, on other servers, or lost.
func (d *Directory) Absent(found []*Found) []*meta.Stream {
	here := map[ident.Group]bool{}
	for _, f := range found {
		here[f.Group] = true
	}
	return slices.DeleteFunc(slices.Clone(d.catalog.All()), func(s *meta.Stream) bool { return here[s.Group] })
}

// ShouldHold reports whether a stream of the catalog belongs in this directory, as far as that is known.
func (d *Directory) ShouldHold(s *meta.Stream) bool {
	// Only a cluster keeps its memory streams on disk.
	if standalone := len(s.Replicas) == 0 && len(s.Former) == 0; standalone {
		return s.Config.Storage != jsapi.MemoryStorage
	}
	if d.server == nil {
		return true
	}
	_, placedHere := s.On(*d.server)
	return placedHere
}

// groups returns the groups of streams with a log or with files, in ascending order.
func (d *Directory) groups() ([]ident.Group, error) {
	names, err := d.fs.List("groups")
	if err != nil && !errors.Is(err, vfs.ErrNotExist) {
		return nil, err
	}

	groups := slices.Collect(maps.Keys(d.logs))
	for _, name := range names {
		if id, err := strconv.ParseUint(name, 16, 64); err == nil {
			groups = append(groups, ident.Group(id))
		}
	}
	slices.Sort(groups)
	return slices.DeleteFunc(slices.Compact(groups), func(g ident.Group) bool { return g == meta.Group }), nil
}

// identify finds the name of a group, which stands in the catalog, in the log and in the checkpoint.
func (d *Directory) identify(group ident.Group) (*Found, error) {
	r, err := d.recordsOf(group)
	if err != nil {
		return nil, err
	}
	f := &Found{Group: group}
	entry := d.catalog.ByGroup(group)

	var known []stream.Options
	if initial, err := datadir.Initial(entry, &r.log); err == nil {
		known, f.replayable = append(known, initial), true
	}
	for _, s := range r.newest.Sections {
		if head, ok := stream.Identify(s.ID, s.Data); ok {
			known = append(known, head)
		}
	}
	if len(known) == 0 {
		f.Notes = append(f.Notes, "the name, account and configuration of the stream are lost")
		known = append(known, stream.Options{Account: unknownAccount, Name: unnamedConfig(group).Name, Config: unnamedConfig(group)})
	}

	newest := known[len(known)-1]
	f.initial, f.Account, f.Config = known[0], newest.Account, newest.Config
	switch {
	case entry == nil:
		f.initial.Version = rules.Latest // only the catalog knows better, and a checkpoint overrides it
		f.Notes = append(f.Notes, "the catalog does not list the stream, so it may have been deleted")
	case entry.Version >= newest.ConfigVersion:
		f.Config = entry.Config
	}
	return f, nil
}

// unnamedConfig is a configuration that keeps all messages and collides with no other stream.
func unnamedConfig(group ident.Group) *jsapi.StreamConfig {
	name := fmt.Sprintf("SALVAGED_%x", group)
	return &jsapi.StreamConfig{
		Name: name, Subjects: []string{name}, Storage: jsapi.FileStorage, Replicas: 1,
		MaxConsumers: -1, MaxMsgs: -1, MaxBytes: -1, MaxMsgsPerSubject: -1, MaxMsgSize: -1,
	}
}
