package backup

import (
	"fmt"

	"weir/model/archive"
	"weir/model/archive/natsstore"
	"weir/model/command"
	"weir/node/event"
)

// A backup of nats-server before 2.15 is a tar of the stream's files. Storage keeps it until it is complete, and then feeds it to the
// session's reader in the present format.

// uploadSlackBytes is what uploads may take beyond twice the limit of storage. Their blocks hold removed messages too.
const uploadSlackBytes = 32 << 20

// keepStart keeps a chunk while the format is not known.
func (r *receiving) keepStart(chunk []byte) {
	if r.state == nil && !r.oldFormat && r.bytes <= waitingBytesMax {
		r.start = append(r.start, chunk...)
	} else {
		r.start = nil
	}
}

// restartAsOld begins again if what the reader has refused is a backup in the old format, and reports whether it is.
func (r *receiving) restartAsOld() bool {
	if old, _ := natsstore.IsBackup(r.start); !old {
		return false
	}
	r.oldFormat, r.more = true, true
	r.chunks, r.start = r.start, nil
	r.reader, r.held = new(archive.Reader), 0
	return true
}

// nextUpload hands the received chunks to storage.
func (r *receiving) nextUpload() *event.Upload {
	part := &event.Upload{ID: r.id, Data: r.chunks, Now: r.sessions.step.Wall}
	r.held, r.chunks = len(r.chunks), nil
	return part
}

// uploaded follows an operation that has succeeded.
func (r *receiving) uploaded(part *event.Upload) error {
	if r.whole && len(part.Data) > 0 {
		r.more = true // the conversion is next
	}
	if n := len(part.Warnings); n > 0 {
		r.sessions.step.Log(event.Warn, fmt.Sprintf("Restore of stream '%s > %s' found damage in %d files, by which no message is known to be lost: %q",
			r.order.Account, r.order.Stream, n, part.Warnings[0]))
	}

	var bytes int64
	for _, other := range r.sessions.receiving {
		if other.oldFormat && other.failed == nil && other.order.Account == r.order.Account {
			bytes += other.bytes
		}
	}
	if limit := r.order.StorageBytes; limit > 0 && len(part.Data) > 0 && (bytes-uploadSlackBytes)/2 > limit {
		return fmt.Errorf("the uploaded backups take more than twice the %d bytes that the account may store", limit)
	}
	return nil
}

// discardUpload removes what storage has kept.
func (r *receiving) discardUpload() {
	if !r.oldFormat {
		return
	}
	order := &event.Unpacking{Upload: &event.Upload{ID: r.id, Discard: true}}
	r.sessions.env.Submit(&event.Op{Kind: event.Unpack, Unpack: order}, func(c *event.Completion) {
		if c.Err != nil {
			r.sessions.step.Log(event.Warn, fmt.Sprintf("The upload of stream '%s > %s' stays on disk until the next start: %v",
				r.order.Account, r.order.Stream, c.Err))
		}
	})
}

// watchOldPositions prepares setOldPositions for the sources of which the state of the archive says nothing.
func (r *receiving) watchOldPositions() {
	for _, source := range r.order.Sources {
		if _, recorded := r.state.SourceSeqs[source.IndexName()]; !recorded {
			r.unrecorded = append(r.unrecorded, source)
		}
	}
	r.positions = natsstore.NewPositions(r.unrecorded)
}

// setOldPositions queues the positions that the stream cannot derive itself, because nats-server before 2.12 has copied the messages.
// A backup in either format can hold those.
func (r *receiving) setOldPositions() {
	for _, source := range r.unrecorded {
		if position, ok := r.positions.Get(source); ok && position.OldForm {
			r.add(new(command.FollowSourceArgs{Source: source.IndexName(), After: position.Seq}.Command()))
		}
	}
}
