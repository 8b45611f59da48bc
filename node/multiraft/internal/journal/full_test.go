package journal

import (
	"strings"
	"testing"

	"weir/disk/vfs"
	"weir/disk/wal"
	"weir/node/event"
)

func TestLackOfDescriptorsIsNotCalledAFullDisk(t *testing.T) {
	for _, done := range []event.Completion{{Err: vfs.ErrExhausted}, {Short: true, Space: event.LogSpace{Exhausted: vfs.ErrExhausted}}} {
		s := &stage{}
		s.journal = New(&s.step, s, 1e9)
		s.journal.Persist(wal.Write{Group: 1, Entries: []wal.Entry{{Data: []byte("x")}}}, func(event.Ticket) {})
		var out event.Outputs
		s.journal.Flush(&out, false)

		done.Kind, done.Ticket = event.Persist, out.Storage[0].Ticket
		s.journal.Persisted(&done)
		if said := strings.Join(s.log, "\n"); !strings.Contains(said, exhaustedText) || strings.Contains(said, "log: The disk is full") {
			t.Errorf("the journal says %q", said)
		}
	}
}
