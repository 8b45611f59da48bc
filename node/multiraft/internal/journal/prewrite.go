package journal

import (
	"weir/disk/msgstore"
	"weir/disk/wal"
	"weir/model/command"
	"weir/model/stream"
	"weir/node/replica"
)

// If the messages that an append will store can be predicted, their payloads are written only once, into a draft: a message block that is
// written ahead of its entries. See msgstore.Draft for the mechanism, and node/storage for the order of the writes.

const (
	// PrewriteBytesDefault is the default size from which an append is drafted. A draft costs a new file and two more syncs; for less data it
	// is faster to overwrite space that the log already has.
	PrewriteBytesDefault = 2 << 20
	// messagesMax is how many messages that size may consist of. For small messages the processor is the limit, not the disk.
	messagesMax = 1024
)

// planPrewrite returns a draft for entries that r is about to append, or nil. bytesMin is the size from which that pays.
//
// It serves streams with one replica, whose backlog comes as one write. gather.go serves the others.
func planPrewrite(r *replica.Replica, index *msgstore.Index, entries []wal.Entry, bytesMin int) *msgstore.Draft {
	bytes := dataBytes(entries)
	s, isStream := r.Machine().(*stream.Machine)
	if bytes < bytesMin || !isStream || len(r.Members()) != 1 || !r.Serving() {
		return nil
	}
	messages := published(entries, bytes/bytesMin*messagesMax)
	// Assume that every proposed message is stored. These are the newest ones.
	seq := s.State().LastSeq + uint64(r.Proposals.ProposedMessages()-len(messages))
	return draftAfter(seq, messages, index, bytesMin)
}

func dataBytes(entries []wal.Entry) (bytes int) {
	for i := range entries {
		bytes += len(entries[i].Data)
	}
	return bytes
}

// draftAfter returns a draft in which messages follow the sequence seq, or nil if their payloads have less than bytesMin.
func draftAfter(seq uint64, messages []msgstore.DraftMsg, index *msgstore.Index, bytesMin int) *msgstore.Draft {
	bytes := 0
	for i := range messages {
		seq++
		messages[i].Seq = seq
		bytes += len(messages[i].Payload)
	}
	if bytes < bytesMin {
		return nil
	}
	return index.Draft(messages)
}

// published returns the messages that entries publish, without sequences, or nil if there are more than limit.
func published(entries []wal.Entry, limit int) []msgstore.DraftMsg {
	var messages []msgstore.DraftMsg
	var c command.Command
	for _, e := range entries {
		batch, err := command.Read(e.Data)
		if e.Type != 0 || err != nil {
			continue // a membership change or an empty entry
		}
		for batch.Next(&c) {
			if c.Kind != command.Publish {
				continue
			}
			if len(messages) == limit {
				return nil
			}
			messages = append(messages, msgstore.DraftMsg{
				Msg:   msgstore.Msg{Time: batch.Time(), Subject: c.Subject, Header: c.Header, Payload: c.Payload},
				Entry: e.Index, EntryOffset: len(e.Data) - batch.Len() - len(c.Payload), // the payload ends its command
			})
		}
	}
	return messages
}
