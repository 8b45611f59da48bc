package natsmqtt

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"weir/model/archive"
	"weir/model/consumer"
	"weir/model/header"
	"weir/model/mqtt"
	"weir/model/subject"
	"weir/node/internal/mapping"
)

// planner makes the first pass over the streams.
type planner struct {
	*Conversion
	table    mqtt.Composer
	sessions map[string]mqtt.ComposedSession // by client id
	// queues are the readers of queueStream by the patterns of topics, and releases those of releaseStream by their filters.
	queues, releases *subject.Sublist[*queue]
	matches          []*queue
	retained         map[string]retainedMessage // by subject
}

type retainedMessage struct {
	seq uint64
	qos uint8
}

// queue is a consumer of a session.
type queue struct {
	clientID, pattern string
	qos               uint8
	// progress is nil if the consumer is gone.
	progress *consumer.Progress
}

// awaits reports whether a message that matches the consumer has not been acknowledged.
func (q *queue) awaits(seq uint64) bool {
	if q.progress == nil {
		return false
	}
	_, pending := slices.BinarySearchFunc(q.progress.Pending, seq, func(o consumer.Outstanding, seq uint64) int { return cmp.Compare(o.Seq, seq) })
	return pending || seq > q.progress.Delivered.Stream
}

// notesShown is how many notes are given one by one.
const notesShown = 100

func (p *planner) note(format string, args ...any) {
	switch {
	case len(p.Notes) < notesShown:
		p.Notes = append(p.Notes, fmt.Sprintf(format, args...))
	case len(p.Notes) == notesShown:
		p.Notes = append(p.Notes, "there is more of this kind, which is not listed")
	}
}

func (p *planner) noteMalformed(stream string, m *archive.Message) {
	p.note("message %d of %s is left out: it is not in the form that nats-server writes there", m.Seq, stream)
}

// eachDecoded visits the messages of one of contentStreams.
func (p *planner) eachDecoded(stream string, visit func(stored *archive.Message, m mqtt.Message)) error {
	return p.each(stream, func(stored *archive.Message) error {
		if m, ok := decode(stream, stored); ok {
			visit(stored, m)
		} else {
			p.noteMalformed(stream, stored)
		}
		return nil
	})
}

// take puts a message into the archive, unless it was the last one taken, and returns its sequence there.
func (p *planner) take(stream string, seq uint64) uint64 {
	if taken := p.taken[stream]; len(taken) == 0 || taken[len(taken)-1] != seq {
		p.taken[stream] = append(taken, seq)
		p.State.LastSeq++
		p.table.AddMessage(p.State.LastSeq)
	}
	return p.State.LastSeq
}

func (p *planner) planSessions() error {
	// After a kill the stream can still show records that later ones have replaced.
	latest := map[string]*sessionRecord{}
	err := p.each(sessionStream, func(m *archive.Message) error {
		record := new(sessionRecord)
		if json.Unmarshal(m.Payload, record) == nil && record.ClientID != "" {
			latest[record.ClientID] = record
		} else {
			p.noteMalformed(sessionStream, m)
		}
		return nil
	})
	if err != nil {
		return err
	}

	progress := map[string]*consumer.Progress{}
	for _, c := range slices.Concat(p.streams[queueStream].Consumers, p.streams[releaseStream].Consumers) {
		progress[c.Name] = &c.Progress
	}
	for _, clientID := range slices.Sorted(maps.Keys(latest)) {
		if record := latest[clientID]; !record.Clean { // a clean session ends with its connection
			p.addSession(record, progress)
		}
	}
	return nil
}

func (p *planner) addSession(record *sessionRecord, progress map[string]*consumer.Progress) {
	session := p.table.AddSession(record.ClientID)
	p.sessions[record.ClientID] = session
	if r := record.Releases; subject.Valid(r.Filter) {
		p.releases.Insert(r.Filter, &queue{clientID: record.ClientID, progress: progress[r.Name]})
	}

	for _, pattern := range slices.Sorted(maps.Keys(record.QoS)) {
		qos := record.QoS[pattern]
		if qos > 2 || !subject.Valid(pattern) || subject.TokenCount(pattern) > subject.TokensMax {
			p.note("session %q loses its subscription to %q at QoS %d, which is not valid here", record.ClientID, pattern, qos)
			continue
		}
		session.Subscribe(pattern, qos)
		if qos == 0 {
			continue
		}

		q := queue{clientID: record.ClientID, pattern: pattern, qos: qos, progress: progress[record.Consumers[pattern].Name]}
		if q.progress == nil {
			p.note("session %q has an empty queue for %q: its consumer was in memory, or has expired", record.ClientID, pattern)
		}
		p.queues.Insert(pattern, new(q))

		if parent, ok := (mqtt.Filter{Pattern: pattern}).Parent(); ok {
			q.progress = progress[record.Consumers[parent+parentSuffix].Name]
			p.queues.Insert(parent, new(q))
		}
	}
}

func (p *planner) planReleases() error {
	return p.each(releaseStream, func(m *archive.Message) error {
		id, err := strconv.ParseUint(string(header.Get(m.Header, fieldRelease)), 10, 16)
		if err != nil || !subject.Storable(m.Subject) {
			p.noteMalformed(releaseStream, m)
			return nil
		}

		for _, q := range p.releases.Match(m.Subject, nil) {
			if q.awaits(m.Seq) {
				p.sessions[q.clientID].AwaitComplete(uint16(id))
			}
		}
		return nil
	})
}

func (p *planner) planRetained() error {
	err := p.eachDecoded(retainedStream, func(stored *archive.Message, m mqtt.Message) { p.retain(m, stored.Seq) })
	if err != nil {
		return err
	}

	// Only now is it known which message is the last of its topic.
	subjects := slices.Sorted(maps.Keys(p.retained))
	slices.SortFunc(subjects, func(a, b string) int { return cmp.Compare(p.retained[a].seq, p.retained[b].seq) })
	for _, to := range subjects {
		r := p.retained[to]
		r.seq = p.take(retainedStream, r.seq)
		p.retained[to] = r
	}
	return nil
}

func (p *planner) retain(m mqtt.Message, seq uint64) {
	if len(m.Payload) == 0 {
		delete(p.retained, string(m.Subject))
	} else {
		p.retained[string(m.Subject)] = retainedMessage{seq: seq, qos: m.QoS}
	}
}

func (p *planner) planQueued() error {
	return p.eachDecoded(queueStream, func(stored *archive.Message, m mqtt.Message) { p.enqueue(queueStream, stored.Seq, m) })
}

// enqueue queues a message once for each subscription that is still owed it.
func (p *planner) enqueue(stream string, seq uint64, m mqtt.Message) {
	p.matches = p.queues.Match(m.Subject, p.matches[:0])
	for _, q := range p.matches {
		owed := stream == heldStream || q.awaits(seq)
		if !owed || m.QoS == 0 || mqtt.Hidden(m.Subject, q.pattern) {
			continue
		}

		p.Queued++
		p.sessions[q.clientID].Queue(p.take(stream, seq), min(m.QoS, q.qos))
	}
}

// planHeld publishes the messages that wait for their PUBREL. nats-server passes a message on at that packet, and Weir before PUBREC.
func (p *planner) planHeld() error {
	return p.eachDecoded(heldStream, func(stored *archive.Message, m mqtt.Message) {
		clientID, packetID := publisherOf(stored)
		publisher, exists := p.sessions[clientID]
		if !exists {
			return // nobody could release it
		}

		original := header.Get(stored.Header, fieldUnmapped)
		if original == nil {
			original = m.Subject
		}
		publisher.AwaitRelease(packetID, mapping.Checksum(mapping.AppendTopic(nil, original), m.Payload))

		p.enqueue(heldStream, stored.Seq, m)
		if m.Retain {
			p.retain(m, p.take(heldStream, stored.Seq))
		}
		p.note("client %q had not released its message on %q at QoS 2: MQTT sessions get it, NATS subscribers and streams do not", clientID, m.Subject)
	})
}

func (p *planner) finish() error {
	for _, to := range slices.Sorted(maps.Keys(p.retained)) {
		p.table.Retain(to, p.retained[to].seq, p.retained[to].qos)
	}
	p.Sessions, p.Retained = len(p.sessions), len(p.retained)
	p.State.Msgs, p.State.FirstSeq = p.State.LastSeq, min(p.State.LastSeq, 1)

	p.State.MQTT = p.table.Archive()
	if size := len(p.State.MQTT); size > archive.MQTTBytesMax {
		return fmt.Errorf("the MQTT sessions take %d bytes without their messages, and a restore takes %d; remove abandoned ones", size, archive.MQTTBytesMax)
	}
	return nil
}
