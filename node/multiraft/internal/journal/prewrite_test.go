package journal

import (
	"slices"
	"testing"

	"weir/disk/wal"
	"weir/model/command"
)

func TestPayloadsAreLocatedInTheirEntries(t *testing.T) {
	data := command.AppendHeader(nil, 1, 1)
	for _, c := range []command.Command{
		{Kind: command.Publish, Subject: []byte("a"), Header: []byte("NATS/1.0\r\n\r\n"), Payload: []byte("first")},
		{Kind: command.Tick},
		{Kind: command.Publish, Subject: []byte("b"), Payload: []byte("second")},
	} {
		data = command.Append(data, &c)
	}
	entries := []wal.Entry{{Index: 1}, {Index: 2, Data: data}, {Index: 3, Type: 2, Data: data}} // empty, commands, membership
	entries = append(entries, wal.Entry{Index: 4, Data: command.SetWaited(slices.Clone(data), 1)})
	var got []string
	for _, m := range published(entries, 4) {
		got = append(got, string(entries[m.Entry-1].Data[m.EntryOffset:][:len(m.Payload)]))
	}
	if !slices.Equal(got, []string{"first", "second", "first", "second"}) {
		t.Errorf("the offsets point at %q", got)
	}
	if over := published(entries, 1); over != nil {
		t.Errorf("%d messages are drafted beyond the limit", len(over))
	}
}
