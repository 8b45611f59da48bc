// Package check decides whether a history of one stream could have come from a correct server.
//
// Porcupine searches the whole history for an order that the model in package models allows. Only such an order makes a history
// linearizable. A search that fails says little about the cause, so the package also applies rules of its own, which name it: sequences
// respect real time (package seqlin), and a message is what its publisher wrote, is stored once, and is still there in the end unless
// something may have removed it. A violation of these rules stands whatever the search finds.
//
// The package promises a verdict that depends on its arguments alone. With Rules.Complete it checks what consumers deliver, but not how
// often or when they do so.
package check

import (
	"fmt"
	"math"
	"slices"

	"weir/linearizability/history"
	"weir/linearizability/models"
	"weir/linearizability/seqlin"
)

// Class names a kind of violation, so that a smaller run can be recognised as failing in the same way.
type Class string

// The closed set of classes.
const (
	// NotLinearizable: the sequences in the answers contradict real time.
	NotLinearizable Class = "not-linearizable"
	// Lost: an acknowledged message is gone without anything that may have removed it.
	Lost Class = "acknowledged-lost"
	// Invented: a message or sequence without a known writer, or with other bytes than were written.
	Invented Class = "invented"
	// Repeated: one publish, or one message id within the duplicate window, is stored twice.
	Repeated Class = "stored-twice"
	// Expectation: a publish was accepted or refused against its expected sequence.
	Expectation Class = "expectation-broken"
	// Limit: the messages that are left are not those that the limits leave.
	Limit Class = "limit-broken"
	// Risen: a message was seen after a purge that had removed it.
	Risen Class = "purged-seen"
	// NoOrder: Porcupine found no order.
	NoOrder Class = "porcupine-illegal"
	// NoVerdict: Porcupine's step budget ended first; a fault of the harness, never a pass.
	NoVerdict Class = "porcupine-no-verdict"
)

// Violation is one reason why the history is wrong.
type Violation struct {
	// Class is the rule that is broken.
	Class Class
	// Detail names the operations and numbers.
	Detail string
	// At is the time of the observation that shows it; 0 when none does.
	At int64
	// HTML is Porcupine's picture of the history in question, when there is one.
	HTML []byte
}

// Rules are the parts of a stream's configuration that the checker needs.
type Rules struct {
	// Name is the stream's name; records of other streams are ignored.
	Name string
	// MaxMsgs and MaxMsgsPerSubject are limits that discard old messages; 0 is none.
	MaxMsgs, MaxMsgsPerSubject int
	// Discard is the stream's policy, or "" if that is not known.
	Discard models.Discard
	// AcksRemove says that a message may leave once its first Ack has been called, and is gone once one is confirmed, as in a work queue.
	// The history must have every ack and term, also those without an answer, and no nak.
	AcksRemove bool
	// WorkQueue narrows AcksRemove: the stream does not have interest retention, which drops a message that nobody wants as it arrives.
	WorkQueue bool
	// Vanishes says that messages may go by age or bytes: the oldest ones at any time, unless MaxAge or MaxBytes say when.
	Vanishes bool
	// MaxAge, in nanoseconds, and MaxBytes are the limits by which messages vanish; 0 is none. Either implies Vanishes, and a caller that
	// sets one must set both. See also Record.Bytes and Record.ClockError.
	MaxAge, MaxBytes int64
	// Window is the duplicate window in nanoseconds of server time.
	Window int64
	// Forgets says that the window may have passed during the history.
	Forgets bool
	// Remembers narrows Forgets: for so many nanoseconds of the history's own clock, the server is sure to remember an id.
	Remembers int64
	// Unread holds sequences that the server said it could not read, for a reason that the caller accepts.
	Unread map[uint64]bool
	// ExpiresOutOfOrder says that a message may expire before an older one of its subject, as after a clock was set back.
	ExpiresOutOfOrder bool

	// Complete says that the history has every write since the stream was created, and every answer in full. Without it, a zero in
	// Record.First or Record.Messages means "not recorded", a refused delete may have any cause, and two kinds of histories are
	// undecided: those that unrecorded publishes may explain, at sequences without a known writer, and those that per-message TTLs may
	// explain, if Vanishes is set without MaxAge and MaxBytes. A read of a subject's last message must still not return an older one,
	// unless ExpiresOutOfOrder is set, the history has a consumer, or the read-back shows that messages expire out of order.
	Complete bool
	// StoredAt has the sequences of unanswered publishes by their IDs, as far as the caller knows them from another source. That shortens
	// the search, and cannot make a wrong history pass.
	StoredAt map[uint64]uint64
	// RemovedAfter does the same for the writes that remove messages. Unless it is nil, it has the sequences of all messages that have left
	// the stream, each with the last sequence of the stream at that moment.
	RemovedAfter map[uint64]uint64
	// ReadBackAt is when the read-back began, if operations may overlap it; otherwise 0.
	ReadBackAt int64
	// ReadBackBy is a time at which the read-back had ended. With 0, MaxAge excuses any oldest messages that the read-back lacks.
	ReadBackBy int64
}

func (r *Rules) vanishes() bool { return r.Vanishes || r.MaxAge != 0 || r.MaxBytes != 0 }

// leavesInAnyOrder reports whether acks or TTLs remove messages in a history.
func (r *Rules) leavesInAnyOrder(records []*history.Record) bool {
	return r.AcksRemove || slices.ContainsFunc(records, func(op *history.Record) bool { return op.TTL != 0 })
}

// simplified returns rules for the checks that know nothing of acks, TTLs, updates and rollups of all subjects. To them, any message of
// such a stream may vanish.
func (r *Rules) simplified(records []*history.Record) *Rules {
	if !r.leavesInAnyOrder(records) && !slices.ContainsFunc(records, evictsAnySubject) {
		return r
	}
	simple := *r
	simple.Vanishes, simple.ExpiresOutOfOrder = true, true
	return &simple
}

func evictsAnySubject(r *history.Record) bool { return r.Kind == history.Update || r.RollupAll }

// judge holds one history while it is judged.
type judge struct {
	rules   *Rules
	records []*history.Record
	final   *history.Final
	// bySeq maps a sequence to the publish that is known to have written it.
	bySeq map[uint64]*history.Record
	// bySubject has the same publishes by their subject, once writesOn has needed that.
	bySubject map[string][]*history.Record
	// byID maps an ID to its publish.
	byID map[uint64]*history.Record
	// unresolved are the publishes that may or may not have happened, unseen.
	unresolved []*history.Record
	removals   []*history.Record
	removed    *removalIndex
	// writes caches, per filter, the known publishes that it covers, by sequence.
	writes map[string][]*history.Record
	found  []Violation
}

// Check returns the violations that Decide finds with the default budget. An undecided history has none, so use Decide to learn whether a
// history is linearizable.
func Check(records []history.Record, final *history.Final, rules *Rules) []Violation {
	return Decide(records, final, rules, Options{}).Violations
}

// applyRules returns the violations that show without a search.
func applyRules(records []*history.Record, final *history.Final, rules *Rules) []Violation {
	j := newJudge(records, final, rules.simplified(records))
	j.values()
	j.stream()
	j.subjects()
	j.purges()
	if final == nil {
		j.messageIDs()
	} else {
		j.audit()
	}
	return j.found
}

// ofStream returns the records of one stream. The result may be the argument itself.
func ofStream(records []*history.Record, name string) []*history.Record {
	foreign := func(r *history.Record) bool { return r.Stream != name }
	if !slices.ContainsFunc(records, foreign) {
		return records
	}
	return slices.DeleteFunc(slices.Clone(records), foreign)
}

func newJudge(records []*history.Record, final *history.Final, rules *Rules) *judge {
	own := ofStream(records, rules.Name)
	complete := rules.MaxMsgs == 0 && rules.MaxMsgsPerSubject == 0 && !rules.vanishes()
	if final == nil {
		// Nothing rules out an unanswered publish then.
		final, complete = &history.Final{Last: math.MaxUint64}, false
	}
	j := &judge{
		rules: rules, final: final, records: history.ResolveShared(own, final, complete),
		bySeq: make(map[uint64]*history.Record), byID: make(map[uint64]*history.Record),
		writes: make(map[string][]*history.Record),
	}
	for _, r := range j.records {
		switch {
		case r.Kind == history.Purge || r.Kind == history.DeleteMsg || r.Rollup:
			if r.Outcome != history.Rejected {
				j.removals = append(j.removals, r)
			}
		}
		if r.Kind != history.Publish {
			continue
		}
		j.byID[r.ID] = r
		switch {
		case r.Stored():
			if other := j.bySeq[r.Seq]; other != nil {
				j.fail(Invented, r.Return, "publishes #%d and #%d were both given sequence %d", other.ID, r.ID, r.Seq)
			}
			j.bySeq[r.Seq] = r
		case r.Outcome == history.Unknown:
			j.unresolved = append(j.unresolved, r)
		}
	}
	j.removed = newRemovalIndex(j.removals)
	return j
}

func (j *judge) fail(class Class, at int64, format string, args ...any) {
	j.found = append(j.found, Violation{Class: class, At: at, Detail: j.rules.Name + ": " + fmt.Sprintf(format, args...)})
}

// values checks that every message that was read carries what its publisher wrote.
func (j *judge) values() {
	for _, r := range j.records {
		if !r.Reads() || r.Kind == history.Info || r.Seq == 0 {
			continue
		}
		j.value(r.Seq, r.Value, r.Return)
	}
}

func (j *judge) value(seq, value uint64, at int64) {
	writer := j.byID[value]
	switch {
	case writer == nil || writer.Outcome == history.Rejected || writer.Duplicate:
		j.fail(Invented, at, "sequence %d holds value #%d, which no successful publish wrote", seq, value)
	case writer.Seq != seq:
		j.fail(Repeated, at, "value #%d was stored at %d and seen at %d", value, writer.Seq, seq)
	}
}

// stream judges the order of everything: one call of package seqlin for the stream, its subjects and its filters.
func (j *judge) stream() {
	ops := make([]seqlin.Op, 0, len(j.records))
	for _, r := range j.records {
		op := seqlin.Op{Rev: r.Seq, Call: r.Call, Return: r.Return, ID: r.ID}
		counts := true
		switch r.Kind {
		case history.Publish:
			counts = j.publish(r, &op)
		case history.Info:
			op.Next = r.Seq + 1
			counts = r.Outcome == history.OK
		case history.GetSeq:
			if r.Seq == 0 && !j.keepsAll() {
				counts = false
			} else if r.Seq == 0 {
				op.Next = r.At
			}
		case history.GetLast:
			op.Next, counts = j.observed(r)
		default:
			counts = false
		}
		if counts && r.Outcome != history.Unknown || op.Write {
			ops = append(ops, op)
		}
	}
	if v := seqlin.Check(j.addPhantoms(ops)); v != nil {
		j.fail(NotLinearizable, v.Op.Return, "%v", v)
	}
}

// keepsAll says that nothing ever left the stream.
func (j *judge) keepsAll() bool {
	return j.rules.MaxMsgs == 0 && j.rules.MaxMsgsPerSubject == 0 && !j.rules.vanishes() && len(j.removals) == 0
}

// publish fills in how a publish constrains the order and says whether it does.
func (j *judge) publish(r *history.Record, op *seqlin.Op) bool {
	switch {
	case r.Stored():
		op.Write = true
		if r.ExpectLast.Set && r.ExpectLast.Seq+1 != r.Seq {
			j.fail(Expectation, r.Return, "publish #%d expected last sequence %d and was stored at %d",
				r.ID, r.ExpectLast.Seq, r.Seq)
		}
		return true
	case r.Outcome == history.OK: // A duplicate: the first one is there.
		return true
	case r.Batch != nil: // A refusal may be that of another member.
		return false
	case r.Outcome == history.Rejected && r.ExpectLast.Set && r.ExpectSubject.Set && r.Observed:
		return true // The refusal may name either sequence, and the search tries both.
	case r.Outcome == history.Rejected && r.ExpectLast.Set && r.Observed:
		op.Next = r.Seq + 1
		j.refused(r, r.ExpectLast)
		return true
	case r.Outcome == history.Rejected && r.ExpectSubject.Set && r.Observed:
		j.refused(r, r.ExpectSubject)
		next, counts := j.observed(r)
		op.Next = next
		return counts
	default:
		return false
	}
}

func (j *judge) refused(r *history.Record, want history.Expected) {
	if r.Seq == want.Seq {
		j.fail(Expectation, r.Return, "publish #%d expected %d and was refused although that was the last sequence", r.ID, want.Seq)
	}
}

// addPhantoms adds a write for each sequence that was observed but not written by a known publish, as long as
// unanswered publishes or a purge beyond the end can account for them.
func (j *judge) addPhantoms(ops []seqlin.Op) []seqlin.Op {
	added := make(map[uint64]bool)
	known := func(seq uint64) bool { return j.bySeq[seq] != nil || added[seq] }
	for _, r := range j.removals {
		if purgesUpTo(r) && !known(r.At-1) {
			added[r.At-1] = true
			ops = append(ops, seqlin.Op{Write: true, Rev: r.At - 1, Return: math.MaxInt64})
		}
	}
	var missing []uint64
	for i := range ops {
		if rev := ops[i].Rev; rev != 0 && !known(rev) {
			added[rev] = true
			missing = append(missing, rev)
		}
	}
	if len(missing) > len(j.unresolved) {
		return ops // Package seqlin reports a revision that was never written.
	}
	earliest := int64(math.MaxInt64)
	for _, r := range j.unresolved {
		earliest = min(earliest, r.Call)
	}
	for _, rev := range missing {
		ops = append(ops, seqlin.Op{Write: true, Rev: rev, Call: earliest, Return: math.MaxInt64})
	}
	return ops
}
