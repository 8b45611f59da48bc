// Package inspect prints what a stopped server has stored: its log, its checkpoints, its message blocks, and the state
// that a start would arrive at from them.
//
// It promises to change nothing but the lock, which keeps servers away meanwhile: everything is read through a file system
// that keeps changes in memory. It repairs nothing and hides nothing; damage is printed where it is found.
package inspect

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"weir/cmd/internal/datadir"
	"weir/disk/checkpoint"
	"weir/disk/msgstore"
	"weir/disk/vfs"
	"weir/disk/wal"
	"weir/model/meta"
	"weir/node/event"
	"weir/node/storage"
	"weir/spec/ident"
)

// Options says what to print.
type Options struct {
	// Dir is a data directory, or the store directory that holds it as "jetstream".
	Dir string
	// Key is the encryption key of the directory, if it has one.
	Key string
	// Group limits the output to one group; 0 prints all.
	Group ident.Group
	// Log prints every entry of the log, Messages every message of the blocks.
	Log, Messages bool
	// Out receives the text.
	Out io.Writer
}

// look is an inspection under way.
type look struct {
	Options
	fs      *shadow
	old     *storage.OldEntries
	catalog *meta.Machine
	damaged map[ident.Group]error
	// findings counts the lines that report damage.
	findings int
	// groupFound is set once the group of Options.Group has been seen.
	groupFound bool
}

// ErrDamaged is returned when the output reports damage.
var ErrDamaged = errors.New("the data directory is damaged")

// damage prints a finding after a prefix, and counts it.
func (l *look) damage(prefix string, what any) {
	l.findings++
	fmt.Fprintf(l.Out, "%sDAMAGE: %v\n", prefix, what)
}

// Run prints. It returns ErrDamaged if it has printed damage, and another error if the directory could not be read at all.
func Run(o Options) (err error) {
	dir, err := datadir.Open(o.Dir)
	if err != nil {
		return err
	}
	view, err := dir.Decrypted(o.Key)
	if err != nil {
		return errors.Join(err, dir.Close())
	}
	l := &look{Options: o, fs: newShadow(view), catalog: meta.New(), damaged: map[ident.Group]error{}}
	defer func() { err = errors.Join(err, l.fs.close(), dir.Close()) }()
	format, err := vfs.ReadFile(dir.Files, "format")
	if err != nil {
		return err
	}
	fmt.Fprintf(o.Out, "data directory %s: %s\n", dir.Path, strings.TrimSpace(string(format)))
	l.old, err = storage.ReadOldEntries(dir.Files, ".")
	if err != nil {
		return err
	}
	log, found, err := wal.Open(l.fs, "wal", wal.Options{})
	if err != nil {
		return fmt.Errorf("read the log: %w", err)
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	l.segments(&found)
	l.groups(&found)
	if l.findings > 0 {
		return fmt.Errorf("%w: see the lines marked DAMAGE, and `weir help corruption`; `weir salvage` saves what is intact", ErrDamaged)
	}
	if l.Group != 0 && !l.groupFound {
		return fmt.Errorf("there is no group %x in %s; leave out --group to see all", l.Group, dir.Path)
	}
	return nil
}

// segments prints the files of the log.
func (l *look) segments(found *wal.Recovered) {
	fmt.Fprintf(l.Out, "log: %d segments, %d groups\n", len(found.Segments), len(found.Groups)+len(found.Damaged))
	w := tabwriter.NewWriter(l.Out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "segment\tfile bytes\tused bytes\tappends\trecords\t  damage at\t")
	for _, s := range found.Segments {
		fmt.Fprintf(w, "%016x\t%d\t%d\t%d\t%d\t  %v\t\n", s.ID, s.FileBytes, s.End, s.Appends, s.Records, s.Damage)
	}
	if err := w.Flush(); err != nil {
		return // the reader of the output is gone
	}
	for _, s := range found.Segments {
		if len(s.Damage) > 0 {
			l.damage("", fmt.Sprintf("segment %016x has bad frames where it was synced", s.ID))
		}
	}
	for _, note := range found.Notes {
		fmt.Fprintln(l.Out, "note:", note)
	}
	if found.Incomplete {
		l.damage("", "the log may have held groups that nothing else names")
	}
	for _, d := range found.Damaged {
		l.damaged[d.Group] = d.Err
	}
}

// groups prints every group, the catalog first: it names the others.
func (l *look) groups(found *wal.Recovered) {
	for i := range found.Groups {
		l.groupFound = l.groupFound || found.Groups[i].ID == l.Group
		if found.Groups[i].ID == meta.Group {
			l.showCatalog(&found.Groups[i])
		}
	}
	if err := l.damaged[meta.Group]; err != nil {
		fmt.Fprintf(l.Out, "\ncatalog (group %x)\n", meta.Group)
		l.damage("  ", err)
	}
	for i := range found.Groups {
		if g := &found.Groups[i]; g.ID != meta.Group && l.wanted(g.ID) {
			l.showStream(g)
		}
	}
	for _, d := range found.Damaged {
		if d.Group != meta.Group && l.wanted(d.Group) {
			l.title(d.Group)
			l.damage("  ", d.Err)
			l.files(d.Group)
		}
	}
}

func (l *look) wanted(id ident.Group) bool { return l.Group == 0 || id == l.Group }

// title prints the heading of a group.
func (l *look) title(id ident.Group) *meta.Stream {
	entry := l.catalog.ByGroup(id)
	if entry == nil {
		fmt.Fprintf(l.Out, "\ngroup %x: not in the catalog\n", id)
		return nil
	}
	fmt.Fprintf(l.Out, "\nstream '%s > %s' (group %x), created %s\n  config: %s\n", entry.Account, entry.Name, id,
		stamp(entry.Created), entry.JSON)
	return entry
}

// raft prints what the log holds of a group.
func (l *look) raft(g *wal.Group) {
	fmt.Fprintf(l.Out, "  raft: term %d, vote %d, commit %d\n", g.HardState.Term, g.HardState.Vote, g.HardState.Commit)
	bytes := 0
	for i := range g.Entries {
		bytes += len(g.Entries[i].Data)
	}
	if n := len(g.Entries); n > 0 {
		fmt.Fprintf(l.Out, "  log: entries [%d,%d], %d bytes, compacted up to %d\n", g.Entries[0].Index, g.Entries[n-1].Index, bytes, g.Compact)
	} else {
		fmt.Fprintf(l.Out, "  log: no entries, compacted up to %d\n", g.Compact)
	}
	if l.Log && l.wanted(g.ID) {
		for i := range g.Entries {
			l.entry(&g.Entries[i])
		}
	}
}

// checkpoint prints and returns the checkpoint of a group.
func (l *look) checkpoint(id ident.Group) (checkpoint.State, error) {
	state, err := checkpoint.Load(l.fs, storage.GroupDir(id)+"/checkpoint", id)
	switch {
	case err != nil:
		l.damage("  checkpoint: ", err)
	case state.Index == 0:
		fmt.Fprintln(l.Out, "  checkpoint: none")
	default:
		bytes := 0
		for _, s := range state.Sections {
			bytes += len(s.Data)
		}
		fmt.Fprintf(l.Out, "  checkpoint: at index %d of term %d, %d sections, %d bytes\n", state.Index, state.Term, len(state.Sections), bytes)
	}
	return state, err
}

// files prints checkpoint and blocks of a group and returns the checkpoint.
func (l *look) files(id ident.Group) (checkpoint.State, bool) {
	state, err := l.checkpoint(id)
	if err != nil {
		return state, false
	}
	var sections []msgstore.StateSection
	for _, s := range state.Sections {
		if s.ID >= event.IndexSections {
			sections = append(sections, msgstore.StateSection{ID: s.ID - event.IndexSections, Data: s.Data})
		}
	}
	states, next, err := msgstore.DecodeState(sections)
	if err != nil {
		l.damage("  blocks: ", err)
		return state, false
	}
	files := msgstore.NewFiles(l.fs, storage.GroupDir(id)+"/msgs", id)
	blocks, err := files.Load(states)
	if err != nil {
		l.damage("  blocks: ", err)
		return state, false
	}
	fmt.Fprintf(l.Out, "  blocks: %d in the checkpoint, the next is %d\n", len(blocks), next)
	sound := true
	for i := range blocks {
		sound = l.block(files, &blocks[i]) && sound
	}
	if err := files.Close(); err != nil {
		fmt.Fprintf(l.Out, "  blocks: %v\n", err)
	}
	return state, sound
}

// block prints a block, and its messages when they are asked for. Every message is read, so that damage shows.
func (l *look) block(files *msgstore.Files, b *msgstore.BlockInfo) bool {
	locs := b.Locs(nil)
	messages, sound := 0, true
	files.ReadEach(locs, func(m msgstore.Msg, err error) {
		seq := locs[messages].Seq
		messages++
		if err != nil {
			sound = false
			l.damage("    ", fmt.Errorf("block %d, sequence %d: %w", b.State.ID, seq, err))
		} else if l.Messages {
			fmt.Fprintf(l.Out, "    %d %s %s header %d bytes, payload %d bytes\n", seq, stamp(m.Time), m.Subject, len(m.Header), len(m.Payload))
		}
	})
	kind := "open"
	if b.State.Sealed {
		kind = "sealed"
	}
	if b.State.Packed {
		kind = fmt.Sprintf("compressed from %d bytes", b.State.PlainSize)
	}
	fmt.Fprintf(l.Out, "    block %s: sequences [%d,%d], %d messages, %d bytes, %s\n", msgstore.FileName(b.State.ID), b.State.First,
		b.State.Last, messages, b.State.Size, kind)
	return sound
}

// stamp writes unix nanoseconds for a person.
func stamp(nanos int64) string {
	if nanos == 0 {
		return "never"
	}
	return time.Unix(0, nanos).UTC().Format("2006-01-02T15:04:05.000000Z")
}
