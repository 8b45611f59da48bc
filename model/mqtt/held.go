package mqtt

import (
	"time"

	"weir/model/cost"
	"weir/model/rules"
	"weir/spec/assert"
)

// The stream stores a message once, and removes it when its last holder lets go or its lifetime ends. In the second case queues still
// refer to it. They skip it when it reaches their front.

// held is what the table knows of a stored message.
type held struct {
	// holders counts the queues, the deliveries and the retained entry that refer to it.
	holders uint32
	// size is its Footprint. Replicas may differ in that of a message which is gone, so no rule depends on it.
	size uint32
	// life is nil unless it expires.
	life *lifetime
}

func (h held) expires() int64 {
	if h.life == nil {
		return 0
	}
	return h.life.expires
}

// lifetime is the expiry of a held message.
type lifetime struct {
	seq     uint64
	expires int64
	// removal is set until a Tick has found the message expired.
	removal timer
	// inFlight counts its deliveries. One that has begun is completed, so the message stays for them.
	inFlight int
	slot     int
}

func (l *lifetime) timer() *timer { return &l.removal }

// hold adds a holder of a stored message.
func (t *Table) hold(seq uint64) held {
	h := t.held[seq]
	if h.holders == 0 {
		h.size = uint32(t.stream.Footprint(seq))
	}

	h.holders++
	t.held[seq] = h
	return h
}

// release takes a holder from a stored message, and removes the message with the last one.
func (t *Table) release(seq uint64) {
	t.steps++
	h := t.held[seq]
	assert.True(h.holders > 0, "a message that is released has a holder", seq)
	if h.holders > 1 {
		h.holders--
		t.held[seq] = h
		if h.holders == 1 {
			t.versions.dequeued(seq)
		}
		return
	}

	if l := h.life; l != nil {
		t.setRemoval(l, 0)
		t.lifetimes.remove(l.slot)
	}
	delete(t.held, seq)
	t.dropKeys(seq)
	t.removeMessage(seq)
}

func (t *Table) removeMessage(seq uint64) {
	t.stream.Remove(seq)
	t.work += cost.RemoveMessage
}

// setLifetime records when a message expires, before any queue has it. It does nothing for 0, or if that is known.
func (t *Table) setLifetime(seq uint64, expires int64) {
	if expires == 0 || t.held[seq].life != nil {
		return
	}

	h := t.held[seq]
	h.life = &lifetime{seq: seq, expires: expires}
	h.life.slot = t.lifetimes.add(h.life)
	t.held[seq] = h
	t.setRemoval(h.life, expires)
}

func (t *Table) setRemoval(l *lifetime, at int64) {
	t.removalTimers.set(l, at, l.seq)
	if t.has(rules.MQTTPackedQueues) {
		t.stream.Changed(lifetimeSection(l.slot))
	}
}

// removeExpired frees the storage of as many expired messages as one Tick may.
func (t *Table) removeExpired() {
	for n := 0; n < timersMax && t.removalTimers.due(t.stream.Now()); n++ {
		l := t.removalTimers.first().(*lifetime)
		t.setRemoval(l, 0)
		if l.inFlight == 0 {
			t.removeMessage(l.seq)
		}
	}
}

// beginFlight accounts for a delivery that holds a message.
func (t *Table) beginFlight(s *Session, m *Delivery) {
	s.flightCharge += m.charge()
	if s.leaf != nil && m.Overtakes {
		s.leaf.overtakingBytes += int64(m.size)
	}
	s.flightBytes += int64(t.held[m.Seq].size)
	if m.Expires != 0 {
		t.held[m.Seq].life.inFlight++
	}
}

// endFlight undoes beginFlight, and releases the message.
func (t *Table) endFlight(s *Session, m *Delivery) {
	s.flightCharge -= m.charge()
	if s.leaf != nil && m.Overtakes {
		s.leaf.overtakingBytes -= int64(m.size)
	}
	s.flightBytes -= int64(t.held[m.Seq].size)
	if m.Expires != 0 {
		l := t.held[m.Seq].life
		l.inFlight--
		if l.inFlight == 0 && l.removal.at == 0 {
			t.removeMessage(m.Seq)
		}
	}
	t.release(m.Seq)
}

// skipAt returns when a Tick takes the first message of a queue out because it has expired, or 0. Whole seconds let one Tick do so for many.
func (t *Table) skipAt(s *Session) int64 {
	if s.expiring == 0 || !t.has(rules.MQTTExpiryFrees) {
		return 0
	}
	const second = int64(time.Second)
	return (t.held[s.queue.first.Seq].expires() + second - 1) / second * second
}

// sweep takes all expired messages out of a queue that is at its bound, so that they displace no others. To keep the cost linear, it does
// so only when an eighth of the queue is new.
func (t *Table) sweep(s *Session) {
	due := s.expiring > 0 && 8*(s.enqueued()-s.swept) >= uint64(s.queue.length)
	if !due || !t.has(rules.MQTTExpiryFrees) {
		return
	}

	t.extractExpired(s)
}
