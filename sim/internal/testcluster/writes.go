package testcluster

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"weir/disk/memfs"
	"weir/model/effect"
	"weir/model/stream"
	"weir/node/replica"
	"weir/spec/ident"
)

// A write without an answer may still be stored, even seconds later, when its client has long gone on. That is how updates get lost, so the
// timeline has to show it. A stream does not record who has sent a message, so messages are matched with requests by their content:
//
//	3.5  worker-0  put TOTALS a = 7: no answer
//	6.6  worker-1  put TOTALS a = 7: revision 4     this answer claims revision 4
//	9.0  the bucket stores a = 7 as revision 6      no answer claims it, so it belongs to the request of worker-0

// content is a hash of a message's subject, ID and payload. It is never 0. A message that the server changes, such as one whose subject is
// mapped, matches no request.
type content uint64

func contentOf(m natsMessage) content {
	subject, _ := cutAPI(m.subject) // a write to a bucket of another domain has a prefix
	return content(memfs.Hash(memfs.Hash(memfs.Hash(0, subject), m.field("Nats-Msg-Id")), string(m.payload)) | 1)
}

// storeKey identifies a stored message. Streams of different accounts or sites may have the same name.
type storeKey struct {
	stream  string
	seq     uint64
	content content
}

// writes finds out which requests without an answer were stored.
type writes struct {
	// waiting counts the requests that have no answer. No count is 0. The loop owns it.
	waiting map[content]int
	// unclaimed has the messages that were stored while an equal request waited, and that no answer has named. Each comes with the line
	// that announces it if it is late. timeline.mu guards it.
	unclaimed map[storeKey]note
}

// expect counts a request, unless it is no write.
func (w *writes) expect(c content) {
	if w.waiting == nil {
		w.waiting, w.unclaimed = map[content]int{}, map[storeKey]note{}
	}
	if c != 0 {
		w.waiting[c]++
	}
}

// abandon undoes expect.
func (w *writes) abandon(c content) {
	if w.waiting[c]--; w.waiting[c] <= 0 {
		delete(w.waiting, c)
	}
}

// forgetBefore drops the messages whose requests have left the timeline.
func (w *writes) forgetBefore(at time.Duration) {
	maps.DeleteFunc(w.unclaimed, func(_ storeKey, n note) bool { return n.at < at })
}

// answered ends the wait of a write, and lets its answer claim the message that it names.
func (l *timeline) answered(c content, answer []byte) {
	l.writes.abandon(c)
	var ack struct {
		Stream    string
		Seq       uint64
		Duplicate bool
	}
	// A duplicate names the message of an earlier request.
	if json.Unmarshal(answer, &ack) == nil && !ack.Duplicate {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.writes.unclaimed, storeKey{ack.Stream, ack.Seq, c})
	}
}

// explain returns the notes with the unclaimed messages: each is added to the latest equal request before it that has no answer, and also
// gets a line of its own if it is late.
func (w *writes) explain(notes []*note) []note {
	stores := slices.SortedFunc(maps.Keys(w.unclaimed), func(a, b storeKey) int {
		return cmp.Or(cmp.Compare(w.unclaimed[a].at, w.unclaimed[b].at), cmp.Compare(a.stream, b.stream), cmp.Compare(a.seq, b.seq))
	})
	lines := make([]note, 0, len(notes))
	open := map[content][]int{} // the lines of publishes that no answer and no message has matched
	match := func(key storeKey) {
		candidates, store := open[key.content], w.unclaimed[key]
		if len(candidates) == 0 {
			return
		}
		request := &lines[candidates[len(candidates)-1]]
		open[key.content] = candidates[:len(candidates)-1]
		if request.answer != noAnswer {
			return // its client has asked for no answer
		}

		which := "it"
		if len(candidates) > 1 {
			which = "it or an equal request"
		}
		request.answer += fmt.Sprintf(", but %s was stored as %s at %.6f", which, key, store.at.Seconds())
		if store.at-request.at >= lateAnswer {
			store.text = fmt.Sprintf("the request of %s from %.6f takes effect only now, as %s: %s", request.client, request.at.Seconds(), key, request.text)
			lines = append(lines, store)
		}
	}

	for _, n := range notes {
		for ; len(stores) > 0 && w.unclaimed[stores[0]].at < n.at; stores = stores[1:] {
			match(stores[0])
		}
		if n.content != 0 && (n.answer == noAnswer || n.answer == "") {
			open[n.content] = append(open[n.content], len(lines))
		}
		lines = append(lines, *n)
	}
	for _, key := range stores {
		match(key)
	}
	return lines
}

// String names the message as the answer to its request would.
func (k storeKey) String() string {
	if strings.HasPrefix(k.stream, "KV_") {
		return fmt.Sprint("revision ", k.seq)
	}
	return fmt.Sprintf("%s %d", k.stream, k.seq)
}

// storeMark orders the messages of a stream. The time comes first, because a stream that loses unsynced messages uses their numbers again.
type storeMark struct {
	time int64
	seq  uint64
}

func (m storeMark) after(other storeMark) bool {
	return cmp.Or(cmp.Compare(m.time, other.time), cmp.Compare(m.seq, other.seq)) > 0
}

// noteStored is called for each entry that the server applies. It remembers the messages for which a request may be waiting.
func (s *server) noteStored(group ident.Group, _ uint64, _ func() uint64, effects []effect.Effect) {
	c := s.c
	for i := range effects {
		f := &effects[i]
		// Only the first replica counts. The others follow, and a restart applies the entry again.
		mark := storeMark{f.Time, f.Seq}
		if f.Kind != effect.Store || !mark.after(c.newest[group]) || s.node == nil {
			continue
		}
		c.newest[group] = mark

		sum := contentOf(natsMessage{subject: string(f.Subject), header: f.Header, payload: f.Payload})
		if c.timeline.writes.waiting[sum] == 0 || bytes.Contains(f.Header, []byte("\r\nNats-Stream-Source:")) {
			continue
		}
		if name, isOriginal := s.originalStream(group); isOriginal {
			c.timeline.mu.Lock()
			c.timeline.writes.unclaimed[storeKey{name, f.Seq, sum}] = note{at: time.Since(c.started), place: c.place(), relevance: likelyCause}
			c.timeline.mu.Unlock()
		}
	}
}

// originalStream returns the name of a group's stream, and false if it is a mirror.
func (s *server) originalStream(group ident.Group) (name string, isOriginal bool) {
	s.node.Engine().EachReplica(func(g ident.Group, r *replica.Replica) {
		if m, ok := r.Machine().(*stream.Machine); ok && g == group {
			name, isOriginal = m.Config().Name, m.Config().Mirror == nil
		}
	})
	return name, isOriginal
}
