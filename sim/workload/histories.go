package workload

import (
	"cmp"
	"slices"
	"strings"

	"weir/linearizability/history"
	"weir/model/effect"
	"weir/sim/internal/plan"
	"weir/sim/internal/recorder"
	"weir/spec/ident"
)

// record passes a request on to the recorder of scenarios, unless the plan's own history has it. reply is as in recorder.Message.
func (c *client) record(r request, reply []byte) *recorder.Call {
	stream := targetOf(r.subject).stream
	addressed := func(s plan.Stream) bool { return s.Name == stream || strings.HasPrefix(r.subject, s.Prefix+".") }
	if !c.checksItself && slices.ContainsFunc(c.load.plan.Streams, addressed) {
		return nil
	}
	return c.load.recorder.Begin(recorder.Message{
		Client: c.index, User: c.user, Subject: r.subject, Header: r.header, Body: r.body, Reply: string(reply),
	})
}

// recordReceived passes a message on to the recorder of scenarios.
func (c *client) recordReceived(m *message) {
	c.load.recorder.Receive(recorder.Message{
		Client: c.index, User: c.user, Subject: string(m.subject), Reply: string(m.reply), Header: m.header, Body: m.payload,
	})
}

// noteStored is called whenever a replica stores a message.
func (l *Workload) noteStored(group ident.Group, stored *effect.Effect) {
	l.checkStoredInTime(group, stored)

	id := valueOf(stored.Payload)
	at, found := slices.BinarySearchFunc(l.History.Records, id, func(r history.Record, id uint64) int { return cmp.Compare(r.ID, id) })
	if !found || l.StoredAt[id] != 0 {
		return
	}
	// Mirrors, sources and scenarios store the same payloads in other streams.
	if catalog := l.world.Invariants.NewestCatalog(); catalog != nil {
		if s := catalog.Stream("$G", l.History.Records[at].Stream); s != nil && s.Group == group {
			l.StoredAt[id], l.ends[group] = stored.Seq, streamEnd{s.Name, stored.Seq}
			if l.RemovedAfter[s.Name] == nil {
				l.RemovedAfter[s.Name] = map[uint64]uint64{}
			}
		}
	}
}

type streamEnd struct {
	name string
	seq  uint64
}

// noteRemoved is called whenever a replica removes messages. The first replica to do so is not behind any other.
func (l *Workload) noteRemoved(group ident.Group, removed *effect.Effect) {
	end := l.ends[group]
	after := l.RemovedAfter[end.name]
	note := func(first, last uint64) bool {
		for seq := max(first, 1); seq <= min(last, end.seq); seq++ {
			after[seq] = cmp.Or(after[seq], end.seq)
		}
		return true
	}

	if removed.Kind == effect.ForgetSet {
		removed.Seqs.Ranges(note)
	} else {
		note(removed.Seq, removed.LastSeq)
	}
}
