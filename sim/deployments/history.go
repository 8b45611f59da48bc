package deployments

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"weir/model/marks"
	"weir/model/seqset"
	"weir/sim/internal/evidence"
)

// history is what one stream has stored and removed, and when. It is the evidence with which the rules tell a message that a limit has
// removed from one that is lost.
type history struct {
	began   time.Time // zero if the stream has never existed
	entries []*entry  // in the order of storing
	// creations are the times at which a server has created or restored the stream.
	creations []time.Time
	// live has the entries that have not been removed, by sequence, and copies the entries of each message, by its id.
	live   map[uint64]*entry
	copies map[int][]*entry
	// restoring is the restore point from which the stream will come back next, or nil. restored is set once that has happened.
	restoring *restorePoint
	restored  bool
	// undoing is set while a purge is undone.
	undoing bool
}

// entry is one message in one stream.
type entry struct {
	// message is nil for what no client has published, such as a delete marker, and for a schedule that has yet to fire.
	message *message
	// schedule is the message that the entry will become when it fires.
	schedule *message
	seq      uint64
	subject  string
	bytes    int
	// rollsUp is set if it has the header Nats-Rollup.
	rollsUp bool
	// parked is set if the stream of the sessions keeps it only for a stream that could not take it from a link.
	parked bool
	// stamp is its timestamp, at which its duplicate window begins. An outage can come between that time and its storing.
	stamp time.Time
	// life is from its storing to its removal.
	life period
	// gaps are the times from a removal to the restore that has brought it back.
	gaps []period
	// crowd is what the stream held just before the removal, and alike how many of those messages had its subject.
	crowd load
	alike int
	// givenUp is set if the stream has reported that a consumer has reached max_deliver for it.
	givenUp bool
	// undone is set if a restore has taken the entry away, or may have.
	undone bool
}

// stays reports whether an entry was in its stream throughout a period.
func (e *entry) stays(p period) bool {
	return e.life.contains(p.from) && e.life.contains(p.to) && !slices.ContainsFunc(e.gaps, p.overlaps)
}

type load struct{ messages, bytes int }

// overheadBytes is more than a stream counts for a message beside its subject, its headers and its payload.
const overheadBytes = 64

func (l *ledger) history(s evidence.Stream) *history {
	if l.histories[s] == nil {
		l.histories[s] = &history{live: map[uint64]*entry{}, copies: map[int][]*entry{}}
	}
	return l.histories[s]
}

// sessionsAt returns the history of the stream in which a site keeps the MQTT sessions, queues and retained messages of the account A.
func (l *ledger) sessionsAt(site string) *history {
	return l.history(evidence.Stream{Site: site, Account: "A", Name: sessionStream})
}

// took reports whether the stream has ever stored a message.
func (h *history) took(m *message) bool { return len(h.copies[m.id]) > 0 }

// loadDuring returns the most that the stream has held at one moment of a period, of the entries that count. With nil, all do.
func (h *history) loadDuring(p period, counts func(*entry) bool) (peak load) {
	stored := slices.DeleteFunc(slices.Clone(h.entries), func(e *entry) bool { return !e.life.overlaps(p) || (counts != nil && !counts(e)) })
	removed := slices.SortedFunc(slices.Values(stored), func(a, b *entry) int { return a.life.to.Compare(b.life.to) })
	var held load
	for _, e := range stored {
		for ; removed[0].life.to.Before(e.life.from); removed = removed[1:] {
			held.messages, held.bytes = held.messages-1, held.bytes-removed[0].bytes
		}
		held.messages, held.bytes = held.messages+1, held.bytes+e.bytes
		peak = load{max(peak.messages, held.messages), max(peak.bytes, held.bytes)}
	}
	return peak
}

func (h *history) store(e *entry) {
	if former := h.live[e.seq]; former != nil && former.message == e.message && former.subject == e.subject {
		return // a restore or a restart has stored it again
	}
	if h.undoing && h.storeAgain(e) {
		return
	}
	if n := len(h.entries); n > 0 && h.entries[n-1].seq >= e.seq && (!h.restored || h.live[e.seq] != nil) {
		h.remove(func(seq uint64) bool { return seq >= e.seq }) // the stream has gone back, and uses sequences again
	}
	if e.message != nil {
		// A restart replays the purge with which a mirror has started over, and then the messages that have followed.
		for _, former := range h.copies[e.message.id] {
			if former.seq == e.seq && former.life.to.Equal(e.life.from) && !former.undone && former.life.from.Before(e.life.from) {
				former.life.to, h.live[e.seq] = forever, former
				return
			}
		}
	}
	h.entries, h.live[e.seq] = append(h.entries, e), e
	if e.message != nil {
		h.copies[e.message.id] = append(h.copies[e.message.id], e)
	}
}

func (h *history) remove(selects func(seq uint64) bool) {
	var crowd load
	alike := map[string]int{}
	for _, e := range h.live { // order-free: sums
		crowd.messages, crowd.bytes = crowd.messages+1, crowd.bytes+e.bytes
		alike[e.subject]++
	}
	for _, e := range h.entries {
		if e.life.to == forever && selects(e.seq) {
			e.life.to, e.crowd, e.alike = time.Now(), crowd, alike[e.subject]
			crowd.messages, crowd.bytes = crowd.messages-1, crowd.bytes-e.bytes
			alike[e.subject]--
			delete(h.live, e.seq)
		}
	}
}

// drop is a server's report that a queue has lost messages.
type drop struct {
	site, queue, reason string
	count               int
	at                  time.Time
	// left has all queues of the site just after the drop.
	left []evidence.Queue
}

// Queues of links have these prefixes. The second kind holds what has crossed a link for a stream that cannot take it yet.
const (
	linkQueuePrefix   = "$leaf/"
	streamQueuePrefix = "$leaf/stream/"
)

func (d *drop) ofLink() bool   { return strings.HasPrefix(d.queue, linkQueuePrefix) }
func (d *drop) ofStream() bool { return strings.HasPrefix(d.queue, streamQueuePrefix) }

// leadsTo reports whether the queue is that of the link to a site.
func (d *drop) leadsTo(site string) bool {
	if d.site != "hub" {
		return site == "hub" && d.ofLink() && !d.ofStream()
	}
	return strings.HasPrefix(d.queue, linkQueuePrefix+site)
}

// limitAt names the counter of a limit of limits.md at a site.
type limitAt struct{ site, limit string }

// witness writes the events of the servers into the ledger.
type witness struct{ *run }

// Created implements evidence.Witness.
func (w witness) Created(s evidence.Stream) {
	w.record(func() {
		h := w.historyOf(s)
		if h.began.IsZero() {
			h.began = time.Now()
		}
		h.creations = append(h.creations, time.Now())
		if h.restoring != nil {
			h.rewind(h.restoring)
		}
	})
}

// site returns what the story calls a site of weirtest. That is the hub for a standby that has taken over.
func (w witness) site(name string) string {
	if name == standbyName && w.hub != nil && w.hub == w.standby {
		return "hub"
	}
	return name
}

func (w witness) historyOf(s evidence.Stream) *history {
	s.Site = w.site(s.Site)
	return w.history(s)
}

// Stored implements evidence.Witness.
func (w witness) Stored(s evidence.Stream, seq uint64, stamp time.Time, subject string, header, payload []byte) {
	e := &entry{seq: seq, subject: subject, stamp: stamp, life: period{time.Now(), forever}}
	e.rollsUp = bytes.Contains(header, []byte("\nNats-Rollup:"))
	e.parked = s.Name == sessionStream && marks.HasOffer(header)
	e.bytes = len(subject) + len(header) + len(payload) + overheadBytes
	fields, _ := nats.DecodeHeadersMsg(header) // without headers, the payload names the message
	w.record(func() {
		if e.message = w.identify(subject, fields, payload); strings.Contains(subject, pendingToken) {
			e.message, e.schedule = nil, e.message
		}
		w.historyOf(s).store(e)
		if e.message != nil {
			w.active = time.Now()
		}
	})
}

// Removed implements evidence.Witness.
func (w witness) Removed(s evidence.Stream, first, last uint64, set *seqset.Set) {
	w.record(func() {
		w.historyOf(s).remove(func(seq uint64) bool { return first <= seq && seq <= last && (set == nil || set.Contains(seq)) })
	})
}

// GaveUp implements evidence.Witness.
func (w witness) GaveUp(s evidence.Stream, seq uint64) {
	w.record(func() {
		if e := w.historyOf(s).live[seq]; e != nil {
			e.givenUp = true
		}
	})
}

// Dropped implements evidence.Witness.
func (w witness) Dropped(s evidence.Stream, queue, reason string, count int, left []evidence.Queue) {
	w.record(func() { w.drops = append(w.drops, &drop{w.site(s.Site), queue, reason, count, time.Now(), left}) })
}

// Reached implements evidence.Witness.
func (w witness) Reached(site, limit string, count int) {
	w.record(func() { w.reached[limitAt{w.site(site), limit}] += count })
}

// Connected implements evidence.Witness.
func (w witness) Connected(site string, part evidence.Part, up bool) {
	w.record(func() {
		w.connection(w.site(site), part).set(up)
		for _, s := range w.streams {
			if part == evidence.Servers && s.site == w.site(site) && s.inMemory() && w.servers(s.site) == 1 {
				s.remove(func(uint64) bool { return true }) // no event says that the memory is gone
			}
		}
	})
}

// Carried implements evidence.Witness.
func (w witness) Carried(site string, toHub bool, data []byte) {
	if toHub {
		site = "hub"
	}
	w.record(func() {
		for _, m := range w.identifyAll(data) {
			if !slices.Contains(m.carriedTo, site) {
				m.carriedTo = append(m.carriedTo, site)
			}
		}
	})
}
