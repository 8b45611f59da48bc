package judge

import (
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/record"
	"weir/linearizability/check"
	"weir/linearizability/history"
	"weir/linearizability/historyfile"
	"weir/linearizability/narrate"
	"weir/linearizability/witness"
)

// Durables describes the pull consumers of one stream. They begin with its first message, and the log has all of their acks.
type Durables struct {
	Consumers []jetstream.ConsumerConfig
	// Drained names those that have reported, after the last publish, that nothing is left.
	Drained []string
	// ClockSkew is how much too early an ack wait may end, by the clients' clock.
	ClockSkew time.Duration
}

// declareDurables adds to a history what the rules of consumers need.
func (s *stream) declareDurables(h *historyfile.Stream, d *Durables) {
	h.Pull, h.AckWait = true, history.Never
	declared := map[string]*history.Consumer{}
	for _, c := range d.Consumers {
		ackWait := int64(c.AckWait - d.ClockSkew)
		h.AckWait = min(h.AckWait, ackWait)
		h.Consumers[c.Durable] = historyfile.Consumer{
			MaxDeliver: c.MaxDeliver, MaxAckPending: c.MaxAckPending, AckWait: ackWait, Drained: slices.Contains(d.Drained, c.Durable),
		}
		declared[c.Durable] = &history.Consumer{Name: c.Durable, CreatedBy: history.Never, Filter: c.FilterSubject}
	}

	for _, op := range s.ops {
		op.Via = declared[op.Consumer]
		if op.Nak {
			h.AckWait = 0 // The short proofs know nothing of naks.
		}
	}
}

// addWatches adds the watches of the stream to its history. They also show where unanswered publishes were stored, which a search would
// have to guess if a limit has removed those messages since.
func (s *stream) addWatches(h *historyfile.Stream, log *record.Log) {
	hasPayload, unanswered := map[uint64]bool{}, map[uint64]bool{}
	h.Rules.StoredAt = map[uint64]uint64{}
	for _, op := range s.ops {
		if acknowledged(op) {
			hasPayload[op.Seq] = !op.DeletesKey
		} else if op.Kind == history.Publish && op.Outcome == history.Unknown {
			unanswered[op.ID] = true
		}
	}

	id := uint64(len(log.Ops()))
	for n, w := range log.Watches() {
		if w.Stream != s.name {
			continue
		}
		via := &history.Consumer{Name: fmt.Sprintf("%s (watch %d)", w.Name, n+1), CreatedBy: history.Never}
		h.Consumers[via.Name] = historyfile.Consumer{Resumes: true}

		previous := max(w.From, 1) - 1
		for _, u := range w.Updates() {
			if u.Value == 0 && hasPayload[u.Seq] {
				u.Value = history.Corrupt
			}
			if unanswered[u.Value] {
				h.Rules.StoredAt[u.Value] = u.Seq
			}
			id++
			h.Ops = append(h.Ops, &witness.Op{Consumer: via.Name, Record: history.Record{
				ID: id, Kind: history.Watch, Outcome: history.OK, Return: u.At, Stream: s.name, Via: via,
				At: previous, Seq: u.Seq, Subject: u.Subject, Value: u.Value, Messages: history.NotRecorded,
			}})
			previous = u.Seq
		}
	}
}

// publishes returns the publishes that were not refused, by ID.
func (s *stream) publishes() map[uint64]*record.Op {
	byID := map[uint64]*record.Op{}
	for _, op := range s.ops {
		if op.Kind == history.Publish && op.Outcome != history.Rejected {
			byID[op.ID] = op
		}
	}
	return byID
}

// checkSubscriber checks that a consumer got every acknowledged message at least once, and nothing that was not published. It goes by
// payloads, so it also serves for MQTT, which shows no sequences.
func (s *stream) checkSubscriber(name string) {
	publishes := s.publishes()
	received := map[uint64]bool{}
	for _, op := range s.ops {
		if op.Kind != history.Deliver || op.Consumer != name {
			continue
		}
		if writer := publishes[op.Value]; writer != nil && writer.Subject == op.Subject {
			received[op.Value] = true
		} else {
			s.fail(string(check.Invented), op.Return, "%s got a message that was never published on %s", name, op.Subject)
		}
	}

	for _, op := range s.ops {
		if acknowledged(op) && !received[op.ID] {
			s.fail("lost delivery", op.Return, "publish #%d on %s was acknowledged to %s, and never reached %s",
				op.ID, op.Subject, narrate.Who(&op.Op), name)
		}
	}
}
