package inspect

import (
	"fmt"
	"strings"

	"weir/cmd/internal/datadir"
	"weir/disk/wal"
	"weir/model/command"
	"weir/model/meta"
	"weir/model/stream"
	"weir/node/storage"
)

// showCatalog rebuilds the catalog and prints its group.
func (l *look) showCatalog(g *wal.Group) {
	shown := l.wanted(g.ID)
	out := l.Out
	if !shown {
		l.Out = &strings.Builder{}
	}
	fmt.Fprintf(l.Out, "\ncatalog (group %x)\n", meta.Group)
	l.raft(g)
	state, err := l.checkpoint(g.ID)
	if err == nil {
		l.old.Stamp(g)
		err = datadir.Replay(l.catalog, &state, g.Entries, nil)
	}
	l.Out = out
	if err != nil {
		l.damage("  ", err)
		return
	}
	if shown {
		fmt.Fprintf(l.Out, "  streams: %d, digest %016x\n", len(l.catalog.All()), l.catalog.Digest())
	}
}

// showStream prints a stream's group and rebuilds its state.
func (l *look) showStream(g *wal.Group) {
	entry := l.title(g.ID)
	l.raft(g)
	state, sound := l.files(g.ID)
	if entry == nil || !sound {
		return
	}
	var m *stream.Machine
	initial, err := datadir.Initial(entry, g)
	if err == nil {
		_, err = storage.ResolveReferences(l.fs, ".", g, state.Index)
	}
	if err == nil {
		l.old.Stamp(g)
		m = stream.New(initial)
		err = datadir.Replay(m, &state, g.Entries, nil)
	}
	if err != nil {
		l.damage("  ", err)
		return
	}
	s := m.State()
	fmt.Fprintf(l.Out, "  state: %d messages, %d bytes, sequences [%d,%d], %d subjects, digest %016x\n", s.Msgs, s.Bytes, s.FirstSeq,
		s.LastSeq, s.NumSubjects, m.Digest())
	for _, c := range m.Consumers() {
		if info, ok := m.ConsumerInfo(c.Name()); ok {
			fmt.Fprintf(l.Out, "    consumer %s: delivered %d (stream %d), ack floor %d (stream %d), %d await acks, %d redelivered, %d pending\n",
				info.Name, info.Delivered.Consumer, info.Delivered.Stream, info.AckFloor.Consumer, info.AckFloor.Stream,
				info.NumAckPending, info.NumRedelivered, info.NumPending)
		}
	}
}

// entry prints one entry of the log and the commands in it.
func (l *look) entry(e *wal.Entry) {
	fmt.Fprintf(l.Out, "    entry %d, term %d, %d bytes", e.Index, e.Term, len(e.Data))
	switch {
	case e.Type == storage.EntryReference:
		fmt.Fprintln(l.Out, ": payloads are in a message block")
		return
	case e.Type != 0:
		fmt.Fprintln(l.Out, ": change of membership")
		return
	case len(e.Data) == 0:
		fmt.Fprintln(l.Out, ": empty, begins a term")
		return
	}
	r, err := command.Read(e.Data)
	if err != nil {
		l.damage(": ", err)
		return
	}
	fmt.Fprintf(l.Out, ", time %s\n", stamp(r.Time()))
	var c command.Command
	for r.Next(&c) {
		fmt.Fprintf(l.Out, "      %s\n", &c)
	}
	if err := r.Err(); err != nil {
		l.damage("      ", err)
	}
}
