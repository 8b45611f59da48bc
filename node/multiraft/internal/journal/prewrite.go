package journal

import (
	"cmp"
	"errors"
	"time"

	"weir/disk/msgstore"
	"weir/disk/wal"
	"weir/model/command"
	"weir/model/stream"
	"weir/node/event"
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
	// slowSync is the duration of a sync from which the two further syncs of a draft can cost a replicated stream more than writing its
	// payloads twice. On volumes of 125 MB/s, drafts gained with 5 ms added to each sync, drew level with 8 ms, and lost with 12 ms.
	slowSync = 8 * time.Millisecond
	// bandwidthBoundSyncs is the duration of a large append, in syncs, from which drafts pay however slow the syncs are. A draft adds two
	// syncs and saves one of two writes of the payloads, so it breaks even at five. But an append with a draft also takes five syncs on a
	// volume with ample bandwidth, if the log prepares a segment meanwhile.
	bandwidthBoundSyncs = 6
	// skippedInterval is the time between two warnings that a draft was skipped.
	skippedInterval = time.Minute
)

// drafting is what the server has learnt since its start about whether its disk suits drafts.
type drafting struct {
	usualBytes int // size of the smallest draft on a disk with ample bandwidth
	bandwidth  bandwidth

	syncNanos  int64 // duration of the fastest append; 0 before the first
	syncBound  bool  // slow syncs, rather than bandwidth, have limited the latest large append
	anyDisk    bool  // slow syncs do not prevent drafts
	stopped    bool  // see msgstore.ErrDraftSync
	quietUntil int64 // monotonic time until which no skipped draft is logged
}

// noteAppend records how long an append with entries of the given size took.
func (d *drafting) noteAppend(bytes int, nanos int64) {
	// Only the fastest append shows what a sync costs. The others have also waited for bandwidth, which is what drafts save.
	if bytes > 0 && (d.syncNanos == 0 || nanos < d.syncNanos) {
		d.syncNanos = max(nanos, 1)
	}
	if bytes >= PrewriteBytesDefault {
		d.syncBound = d.syncNanos >= int64(slowSync) && nanos < bandwidthBoundSyncs*d.syncNanos
	}
}

// SetDraftBytes replaces PrewriteBytesDefault, unless bytes is 0. Simulations and tests choose another size in order to get drafts, so such
// a size holds however slow the syncs are.
func (j *Journal) SetDraftBytes(bytes int) {
	j.drafting.usualBytes, j.drafting.anyDisk = cmp.Or(bytes, PrewriteBytesDefault), bytes != 0
}

// noteDraftCosts learns from an append that has just completed.
func (j *Journal) noteDraftCosts(p *persisting) {
	d, now := &j.drafting, j.step.Mono
	d.noteAppend(p.bytes, now-p.began)
	if !p.drafted && p.bytes > d.usualBytes/smallDraftShare {
		d.bandwidth.noteAppend(p.bytes, max(p.began, j.endedAt), now, d.syncNanos)
	}

	if j.draftBytes() < d.usualBytes {
		j.load.SetBulkBytes(d.usualBytes)
	} else {
		j.load.SetBulkBytes(0)
	}
}

// draftBytes returns the size from which an append gets a draft now.
func (j *Journal) draftBytes() int {
	return j.drafting.bandwidth.draftBytes(j.drafting.usualBytes, j.step.Mono)
}

// messagesWithin returns of how many messages a draft may consist, if their entries have the given size.
func (d *drafting) messagesWithin(bytes int) int { return bytes / max(d.usualBytes/messagesMax, 1) }

// DraftFailed tells the operator of an error of the drafts. After a failed sync, the journal plans no further drafts.
func (j *Journal) DraftFailed(err error) {
	switch d := &j.drafting; {
	case d.stopped:
	case errors.Is(err, msgstore.ErrDraftSync):
		d.stopped = true
		j.step.Log(event.Warn, "Large messages are written twice until the server is restarted; nothing is lost, but check the disk: "+err.Error())
	case j.step.Mono >= d.quietUntil:
		d.quietUntil = j.step.Mono + int64(skippedInterval)
		j.step.Log(event.Warn, "Some large messages are written twice; nothing is lost, but check the disk: "+err.Error())
	}
}

// planPrewrite returns a draft for entries that r is about to append, or nil.
//
// It serves streams with one replica, whose backlog comes as one write. gather.go serves the others.
func (j *Journal) planPrewrite(r *replica.Replica, index *msgstore.Index, entries []wal.Entry) *msgstore.Draft {
	bytes, bytesMin := dataBytes(entries), j.draftBytes()
	s, isStream := r.Machine().(*stream.Machine)
	if bytes < bytesMin || !isStream || len(r.Members()) != 1 || !r.Serving() {
		return nil
	}
	messages := published(entries, j.drafting.messagesWithin(bytes))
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
				Entry: e.Index, EntryOffset: batch.Offset() - len(c.Payload), // the payload ends its command
			})
		}
	}
	return messages
}
