package recorder

import (
	"cmp"
	"slices"
	"strconv"

	"weir/linearizability/history"
	"weir/linearizability/models"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/sim/internal/response"
	"weir/spec/ident"
)

// contents is what the servers have stored in a stream.
type contents struct {
	messages map[uint64]*message
	last     uint64
	// held has the sequences of the messages that are still there, in order. removedAfter has the others, as in Stream.RemovedAfter.
	held         []uint64
	removedAfter map[uint64]uint64
	// boots is World.Boots at the first message.
	boots int
}

// message is a stored message.
type message struct {
	content
	subject, msgID string
	// storedAt is when the first replica stored it.
	storedAt, ttl, bytes int64
	counter              *history.Counter
	// marker says that a server has written it when the last message of its subject expired.
	marker bool
	// republished says that another stream has sent it.
	republished bool

	rollup, rollupAll, inBatch, commit, aboutSchedule, copied, deletesKey bool
}

func (s *Site) noteStored(group ident.Group, stored *effect.Effect) {
	c := s.stored[group]
	if c == nil {
		c = &contents{messages: map[uint64]*message{}, removedAfter: map[uint64]uint64{}, boots: s.world.Boots()}
		s.stored[group] = c
	}
	if stored.Seq <= c.last {
		return
	}

	subject, field := string(stored.Subject), func(name string) string { return response.Field(stored.Header, name) }
	m := &message{
		content: contentOf(subject, stored.Header, stored.Payload), subject: subject, msgID: field(headerMsgID),
		storedAt: s.world.Now(), ttl: ttlOf(stored.Header), bytes: Bytes(subject, stored.Header, stored.Payload),
		rollup: rollsUp(stored.Header, "sub"), rollupAll: rollsUp(stored.Header, "all"), commit: field(headerCommit) != "",
		marker: field("Nats-Marker-Reason") == "MaxAge", aboutSchedule: aboutSchedule(stored.Header), copied: field(headerSource) != "",
		inBatch: field(headerBatchID) != "", deletesKey: deletesKey(stored.Header, stored.Payload),
		republished: field("Nats-Last-Sequence") != "",
	}
	if m.incr != "" {
		m.counter = counterOf(m.incr, totalIn(stored.Payload))
	}
	c.messages[stored.Seq], c.last, c.held = m, stored.Seq, append(c.held, stored.Seq)
}

// noteRemoved is called whenever a replica removes messages. The first replica to do so is not behind any other.
func (s *Site) noteRemoved(group ident.Group, removed *effect.Effect) {
	c := s.stored[group]
	if c == nil {
		return
	}
	note := func(first, last uint64) bool {
		from, _ := slices.BinarySearch(c.held, first)
		to := from
		for ; to < len(c.held) && c.held[to] <= last; to++ {
			c.removedAfter[c.held[to]] = c.last
		}
		c.held = slices.Delete(c.held, from, to)
		return true
	}

	if removed.Kind == effect.ForgetSet {
		removed.Seqs.Ranges(note)
	} else {
		note(removed.Seq, removed.LastSeq)
	}
}

// resolver finds the publish behind each sequence of a stream. It knows publishes by their positions in the history.
type resolver struct {
	*Stream
	wrongClocks bool
	// last is the last sequence that the history covers.
	last    uint64
	writers map[uint64]int
	// unanswered, refused and published are by fingerprint. refused holds IDs.
	unanswered map[uint64][]int
	refused    map[uint64]uint64
	published  map[uint64]bool
	// duplicated has the message ids of the sequences that duplicates have named.
	duplicated map[uint64]string
	// expires has the earliest time at which a message on each subject may expire.
	expires map[string]int64
	// unexplained is how many more sequences the unanswered publishes can have taken without being stored.
	unexplained int
	// plain says that no unanswered publish is a rollup or in a batch, so it does not matter which one took such a sequence.
	plain bool
}

// resolve names the publish behind each stored message and each value that was read, and drops the publishes that came to nothing.
func (st *Stream) resolve(wrongClocks bool) {
	st.StoredAt, st.RemovedAfter = map[uint64]uint64{}, st.stored().removedAfter
	x := newResolver(st, wrongClocks)
	for seq := uint64(1); seq <= x.last; seq++ {
		m := st.stored().messages[seq]
		if _, answered := x.writers[seq]; !answered && !x.findWriter(seq, m) {
			st.discard(OtherWriters)
			return
		}

		writer, found := x.writers[seq]
		if found && m != nil {
			x.complete(writer, m)
		}
		if found && st.Limits.AcksRemove() {
			st.addRelease(seq, writer)
		}
	}
	x.shortenReplacedValues()

	for i := range st.Records {
		st.Records[i].Stream, st.Records[i].Value = st.Name, x.valueOf(i)
	}
	st.Records = slices.DeleteFunc(st.Records, func(r history.Record) bool {
		neverStored := r.Kind == history.Publish && r.Outcome == history.Unknown && st.StoredAt[r.ID] == 0
		return neverStored || r.Kind == history.Update && len(st.counts) == 1
	})
}

func newResolver(st *Stream, wrongClocks bool) *resolver {
	x := &resolver{
		Stream: st, wrongClocks: wrongClocks, last: st.stored().last, writers: map[uint64]int{}, unanswered: map[uint64][]int{},
		refused: map[uint64]uint64{}, published: map[uint64]bool{}, duplicated: map[uint64]string{}, expires: map[string]int64{},
		plain: true,
	}
	if st.ended != "" {
		x.last = st.storedAtEnd
	}

	for i := range st.Records {
		r, mark := &st.Records[i], st.contents[i].fingerprint
		if st.Limits.Retention == jsapi.InterestRetention {
			x.last = max(x.last, r.Seq) // A message that nobody wants gets a sequence, but is not stored.
		}
		switch {
		case r.Kind != history.Publish:
			continue
		case r.Stored():
			x.writers[r.Seq] = i
		case r.Outcome == history.Unknown:
			x.unanswered[mark] = append(x.unanswered[mark], i)
			x.unexplained++
			x.plain = x.plain && r.Batch == nil && !r.Rollup && !r.RollupAll
		case r.Outcome == history.Rejected:
			x.refused[mark] = r.ID
		default:
			x.duplicated[r.Seq] = r.MsgID
		}
		x.published[mark] = true
	}
	return x
}

// findWriter explains a sequence that no acknowledgement names, and reports whether it can. m is nil if nothing was stored there.
func (x *resolver) findWriter(seq uint64, m *message) bool {
	switch {
	case m == nil:
		return x.addUnwanted(seq)
	case m.marker:
		// No client writes markers, but a publish without a payload has the same fingerprint.
		x.addUnseen(seq, m)
	case len(x.unanswered[m.fingerprint]) > 0:
		// Of equal messages, the earliest fits whenever any does. It need not be the one whose condition held.
		candidates := x.unanswered[m.fingerprint]
		if len(candidates) > 1 {
			for _, i := range candidates[:2] {
				x.Records[i].ExpectLast, x.Records[i].ExpectSubject = history.Expected{}, history.Expected{}
			}
		}
		x.unanswered[m.fingerprint] = candidates[1:]
		x.assign(seq, candidates[0])
	case x.refused[m.fingerprint] != 0:
		x.StoredAt[x.refused[m.fingerprint]] = seq
	case (m.copied || m.republished) && x.duplicated[seq] != "":
		return false // The model does not compare the payloads of a publish and a copy.
	case x.published[m.fingerprint] || m.aboutSchedule || m.inBatch && len(x.members) > 0:
		return false
	default:
		x.addUnseen(seq, m)
	}
	return true
}

func (x *resolver) assign(seq uint64, position int) {
	x.writers[seq], x.StoredAt[x.Records[position].ID] = position, seq
}

// addUnseen makes up the publish of a writer that is not recorded, such as an MQTT client, a source or the server itself.
func (x *resolver) addUnseen(seq uint64, m *message) {
	r := history.Record{Kind: history.Publish, Call: m.storedAt, Return: history.Never, Subject: m.subject, MsgID: m.msgID}
	if (m.copied || m.republished) && m.msgID != "" {
		// A message from another stream is a duplicate only if its payload agrees too.
		r.MsgID += " " + strconv.FormatUint(uint64(m.payload), 16)
	}
	if !m.copied || !x.Limits.ignoresCopiedRollups {
		r.Rollup, r.RollupAll = m.rollup, m.rollupAll
	}

	// The age of the message counts from its proposal, which may have been long before it was stored.
	proposedFrom := int64(0)
	if m.marker && !m.copied && !x.wrongClocks {
		// A marker that comes too early then contradicts every answer that shows it.
		proposedFrom = x.expires[m.subject]
	}
	r.Call = max(r.Call, proposedFrom)
	r.ClockError = r.Call - proposedFrom
	x.assign(seq, x.add(r, m.content))
}

// addUnwanted makes up the publish of a message that a stream with interest retention has dropped at once, if that is possible.
func (x *resolver) addUnwanted(seq uint64) bool {
	x.unexplained--
	if x.Limits.Retention != jsapi.InterestRetention || x.unexplained < 0 || !x.plain {
		return false
	}

	r := history.Record{
		Kind: history.Publish, Return: history.Never, Subject: models.UnknownSubject + strconv.FormatUint(seq, 10),
		MsgID: x.duplicated[seq], TTL: anyTime, Bytes: 1,
	}
	if previous, found := x.writers[seq-1]; found {
		r.Call = x.Records[previous].Call
	}
	x.assign(seq, x.add(r, content{}))
	return true
}

// complete adds to a publish what the server decides: a TTL may be inherited, and a client that got no answer knows no total.
func (x *resolver) complete(position int, m *message) {
	r := &x.Records[position]
	r.TTL, r.Bytes, r.Overdraft = m.ttl, max(r.Bytes, m.bytes), m.deletesKey
	if x.wrongClocks && r.TTL != 0 && r.TTL != history.Never {
		r.TTL = anyTime
	}
	if r.Counter == nil && m.counter != nil && x.Limits.hasCounters {
		r.Counter, x.contents[position].payload = m.counter, m.payload
	}
	if r.Batch != nil && r.Outcome == history.Unknown {
		r.Batch.Commit = m.commit
	}

	if r.Rollup || x.Counts.MaxMsgsPerSubject == 1 && len(x.counts) == 1 {
		delete(x.expires, r.Subject)
	}
	for _, life := range []int64{r.TTL, x.Limits.MaxAge} {
		if life != 0 && life < history.Never-r.Call {
			x.expires[r.Subject] = min(cmp.Or(x.expires[r.Subject], history.Never), r.Call-r.ClockError+life)
		}
	}
}

// valueOf returns the history.Record.Value of the operation at a position.
func (x *resolver) valueOf(position int) uint64 {
	r, got := &x.Records[position], x.contents[position]
	writer, known := x.writers[r.Seq]
	intact := known && (got.headersOnly || got.payload == x.contents[writer].payload)

	switch {
	case r.Delivers():
		if m := x.stored().messages[r.Seq]; !intact || m == nil || m.header != got.header {
			return history.Corrupt
		}
	case !intact || r.Kind != history.GetLast && r.Kind != history.GetSeq:
		return 0
	}
	return x.Records[writer].ID
}
