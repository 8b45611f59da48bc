package journal

import (
	"slices"

	"weir/disk/msgstore"
	"weir/disk/wal"
	"weir/model/command"
	"weir/node/event"
)

// The large payloads of a stream with compression are compressed during the sync of their entries, outside the engine. The append owns
// them until it completes, and only then does the index of the stream see them.

// compressing is a payload that belongs to an append.
type compressing struct {
	ticket  event.Ticket
	payload *msgstore.Precompressed
}

// beginCompressing attaches the large payloads of entries to the append of the step, which has that ticket.
func (w *Writer) beginCompressing(ticket event.Ticket, entries []wal.Entry) {
	index := w.group.Index()
	for i := range entries {
		e := &entries[i]
		if index == nil || !index.WantsPrecompressed(len(e.Data)) || e.Index <= w.replica.Applied().Index {
			continue
		}
		batch, err := command.Read(e.Data)
		if e.Type != 0 || err != nil {
			continue
		}

		var c command.Command
		for batch.Next(&c) {
			if c.Kind == command.Publish && index.WantsPrecompressed(len(c.Payload)) {
				payload := &msgstore.Precompressed{Entry: e.Index, Payload: c.Payload}
				w.journal.compress = append(w.journal.compress, payload)
				w.compressing = append(w.compressing, compressing{ticket: ticket, payload: payload})
			}
		}
	}
}

// endCompressing passes the payloads of the appends up to a ticket, which have completed, to the index.
func (w *Writer) endCompressing(ticket event.Ticket) {
	done := 0
	for ; done < len(w.compressing) && w.compressing[done].ticket <= ticket; done++ {
		payload := w.compressing[done].payload
		if index := w.group.Index(); index != nil && payload.Entry > w.replica.Applied().Index {
			index.AddPrecompressed(payload)
		}
	}
	w.compressing = slices.Delete(w.compressing, 0, done)
}
