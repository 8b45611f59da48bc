package stream

import (
	"iter"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/effect"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/seqset"
	"weir/model/stream/consumers"
	"weir/model/stream/counter"
	"weir/model/stream/index"
	"weir/model/stream/query"
	"weir/model/subject"
)

// A leader estimates what a message will cost before it proposes it. Nothing here affects the replicated state.

// estimator is the scratch state of the estimates.
type estimator struct {
	subject []byte
	gone    seqset.Set
	// incrDigits is the length of the longest increment so far. It stands in for increments that are proposed and not yet applied.
	incrDigits int
	// implied is the cost of the cumulative acknowledgements and rollups since the last one that started an entry.
	implied int
}

// impliedMax bounds the messages that the commands of one entry settle or remove without naming them: about a millisecond of work.
const impliedMax = 4096

// What other work counts against impliedMax.
const (
	impliedRemoval = 2  // a message that a rollup removes
	impliedReport  = 16 // an advisory that it sends
	impliedMember  = 4  // a message of an atomic batch
)

// overflows adds the cost of a command, and reports whether that has to start an entry.
func (e *estimator) overflows(cost int) bool {
	if e.implied += cost; e.implied <= impliedMax {
		return false
	}
	e.implied = min(cost, impliedMax)
	return true
}

// StartsEntry reports whether a command that is about to be proposed should be the first of its entry: it is costly, or it is a rollup and
// those before it have used up the entry.
func (m *Machine) StartsEntry(kind command.Kind, to, hdr []byte) bool {
	if m.Costly(kind, to, hdr) {
		return true
	}
	if !m.config.AllowRollup && m.config.Mirror == nil || len(header.Get(hdr, header.Rollup)) == 0 {
		return false
	}
	subjects := &m.index.Subjects
	id := subjects.Find(m.storedSubject(to))
	if id == index.NoSubject {
		return false
	}
	gone := subjects.Seqs(id)
	visits, reports := m.remover.ConsumerVisits(gone)
	return m.estimator.overflows(int(gone.Len()-1)*impliedRemoval + visits + reports*impliedReport)
}

// EntryWork is the sum of EstimateWork at which an entry should end.
const EntryWork = consumers.SliceLoad

// Proposal describes a command that is about to be proposed.
type Proposal struct {
	Kind     command.Kind
	Consumer uint64
	// Count is the number of messages that it stores or delivers, and Bytes the size of those that it stores.
	Count, Bytes uint64
}

// EstimateWork estimates the work that a command causes in the consumers. storing is the size of the messages that are proposed and not
// yet applied.
func (m *Machine) EstimateWork(c Proposal, storing uint64) int {
	if !m.consumers.Many() {
		return 0
	}
	coming := storing / m.Size(1, 0, 0) // at most
	switch c.Kind {
	case command.Publish, command.PublishBatch, command.PublishFast, command.Copy, command.CopySource, command.Fire, command.DeadLetter:
		count, evicts := max(c.Count, 1), m.mayEvict(coming, storing+c.Bytes)
		work := int(count) * m.consumers.StoreLoad(evicts)
		if evicts && m.config.MaxBytes > 0 { // a large message displaces many small ones
			work += m.consumers.BulkLoad(max(c.Bytes/m.index.OldSize(), count) - count)
		}
		return work
	case command.Deliver:
		return m.consumers.DeliverLoad(c.Consumer, c.Count, coming)
	}
	return m.consumers.RemovalLoad(c.Kind)
}

// mayEvict reports whether a message may displace another, once that many messages and bytes have been added.
func (m *Machine) mayEvict(msgs, bytes uint64) bool {
	c := m.config
	return c.MaxMsgsPerSubject > 0 || c.MaxMsgs > 0 && m.index.Len()+msgs >= uint64(c.MaxMsgs) ||
		c.MaxBytes > 0 && m.index.Bytes()+bytes >= uint64(c.MaxBytes)
}

// StoredSize estimates how much a message adds to Bytes. Subject transforms and counters can make that far more than was sent.
func (m *Machine) StoredSize(to, hdr, payload []byte) uint64 {
	e := &m.estimator
	to = m.storedSubject(to)
	if !m.config.AllowMsgCounter {
		return m.Size(len(to), len(hdr), len(payload))
	}
	e.incrDigits = max(e.incrDigits, min(len(header.Get(hdr, header.Incr)), counter.DigitsMax))
	last, _ := m.index.Counters.Get(m.index.Subjects.Last(to))
	return m.Size(len(to), len(hdr)+len(last.Sources), max(len(`{"val":""}`)+max(len(last.Total), e.incrDigits), len(payload)))
}

// storedSubject predicts the result of the stream's subject transform. It is valid until the next call.
func (m *Machine) storedSubject(to []byte) []byte {
	if t := m.writer.transforms.published; t != nil {
		if mapped, applies := t.Append(m.estimator.subject[:0], to, 0); applies {
			m.estimator.subject, to = mapped, mapped
		}
	}
	return to
}

// shortScan is the number of subjects that a message may visit and still count as cheap.
const shortScan = 1024

// ScanLength returns an upper bound on the subjects that storing a message visits, or 0 if they are few. A rollup or an expected sequence
// for a wildcard pattern may have to visit all.
func (m *Machine) ScanLength(to, hdr []byte) int {
	subjects := &m.index.Subjects
	if len(hdr) == 0 || subjects.Len() <= shortScan {
		return 0
	}
	if pattern := (incoming{to, hdr}).expectedPattern(m); pattern != "" && !m.writer.checker.ExpectsCheaply(pattern, shortScan) {
		return subjects.Len()
	}
	if to = m.storedSubject(to); !subject.HasWildcard(to) || len(header.Get(hdr, header.Rollup)) == 0 {
		return 0
	}
	budget, everything := shortScan, func(string, *seqset.Set) bool { return true }
	if !subjects.Step(subject.NewScan([]string{string(to)}), &budget, everything) {
		return subjects.Len()
	}
	return 0
}

// incoming is the subject, as published, and the header of a message that is not stored yet.
type incoming struct{ to, hdr []byte }

// expectedPattern returns the subject whose last sequence a message expects, if that has wildcards, and otherwise "".
func (in incoming) expectedPattern(m *Machine) string {
	if len(header.Get(in.hdr, header.ExpectedLastSubjectSeq)) == 0 {
		return ""
	}
	expected := header.Get(in.hdr, header.ExpectedLastSubjectSeqSubject)
	if len(expected) == 0 {
		expected = m.storedSubject(in.to)
	}
	if !subject.HasWildcard(expected) {
		return ""
	}
	return string(expected)
}

// TickLimit returns the Count with which the next Tick stays short, however many consumers have timeouts.
func (m *Machine) TickLimit() uint64 { return m.consumers.TickLimit() }

// consumersPerVisit is how many consumers are asked about a message in the time that it takes to remove it.
const consumersPerVisit = 32

// ackCost is the cost of settling one message. Before it is removed, every consumer may be asked whether it still owes it.
func (m *Machine) ackCost() int {
	if m.config.Retention != jsapi.InterestRetention {
		return 1
	}
	return min(1+m.consumers.Len()/consumersPerVisit, impliedMax)
}

// Proposer takes the commands of a leader.
type Proposer interface {
	// Propose adds a command. done may be nil.
	Propose(c *command.Command, done func(*effect.Effect))
	// EndEntry makes the next command start an entry.
	EndEntry()
}

// DivideAck must be called for each Ack, Term and AckCopied that the leader of a term is about to propose. If c settles too many messages
// for one entry, it proposes acknowledgements of the earlier ones first.
func (m *Machine) DivideAck(term uint64, c *command.Command, p Proposer) {
	state, each := m.consumers.ByID(c.Consumer), m.ackCost()
	for state != nil {
		through, others := consumer.Claim(state, term, c, impliedMax/each)
		if m.estimator.overflows(others * each) {
			p.EndEntry()
		}
		if through == c.StreamSeq {
			return
		}
		part := command.Command{Kind: c.Kind, Consumer: c.Consumer, StreamSeq: through, ConsumerSeq: c.ConsumerSeq}
		if c.Kind == command.Term { // only the named message is reported as terminated
			part.Kind = command.Ack
		}
		p.Propose(&part, nil)
	}
}

// The work of an atomic batch beyond storing its messages is counted in visits, each about a tenth of a microsecond. Examining a subject, a
// message or a consumer is one visit.
const (
	// batchVisitsMax bounds the work of the searches and rollups of a batch, in the step that applies it.
	batchVisitsMax = 4096 * reportVisits
	// memberVisits is what each message adds to that bound, so that all may roll up a short history.
	memberVisits = 2 * removalVisits

	searchVisits  = 12 // starting a search for a pattern
	removalVisits = 4  // removing a message
	subjectVisits = 8  // removing a subject that a pattern matches
	reportVisits  = 5  // terminating an unacknowledged message, if its advisory has no subscriber
)

// batchTerminationsMax bounds the unacknowledged messages, over all consumers, that the limits of a stream terminate for one batch.
const batchTerminationsMax = batchVisitsMax / reportVisits

// BatchEstimate is the cost of an atomic batch.
type BatchEstimate struct {
	// Fits is set if the batch can be applied in one short step, and StartsEntry if it should then be the first command of its entry.
	Fits, StartsEntry bool
	// Evicts is set if it does not fit because of the messages that limits would remove.
	Evicts bool
	// Visits is the work of its searches and rollups, and at least that of the estimate. Counting stops once the batch does not fit.
	Visits int
	// Scanned is the ScanLength of its first costly message. That does not count as Visits, because PrepareEntry does the work beforehand.
	Scanned int
}

// EstimateBatch must be called once for each atomic batch that the leader is about to propose.
func (m *Machine) EstimateBatch(members command.Members) (e BatchEstimate) {
	count, budget, prepared, rest := 0, batchVisitsMax, false, members
	for to, hdr, _, ok := rest.Next(); ok && budget >= 0; to, hdr, _, ok = rest.Next() {
		if count, budget = count+1, budget+memberVisits; len(hdr) == 0 {
			continue
		}
		member := incoming{to, hdr}
		if prepared || !m.large() {
			budget -= member.searchCost(m, budget)
		} else if costly, searched := member.costlyInBatch(m); costly {
			prepared, e.Scanned = true, m.ScanLength(to, hdr)
			continue
		} else {
			budget -= searched
		}
		member.chargeRollup(m, &budget)
	}
	e.Evicts = budget >= 0 && count*m.consumers.Len() > batchTerminationsMax &&
		m.remover.TerminatesMore(batchTerminationsMax, storedMembers(m, members), m.config)
	e.Fits, e.Visits = budget >= 0 && !e.Evicts, batchVisitsMax+count*memberVisits-budget
	e.StartsEntry = e.Fits && (m.estimator.overflows(count*impliedMember+e.Visits/removalVisits*impliedRemoval) || prepared)
	return e
}

// storedMembers yields the subjects under which the messages of a batch are stored, and their sizes.
func storedMembers(m *Machine, members command.Members) iter.Seq2[[]byte, uint64] {
	return func(yield func([]byte, uint64) bool) {
		for to, hdr, payload, ok := members.Next(); ok; to, hdr, payload, ok = members.Next() {
			if to = m.storedSubject(to); !yield(to, m.Size(len(to), len(hdr), len(payload))) {
				return
			}
		}
	}
}

// costlyInBatch reports whether a message of a batch in a large stream needs PrepareEntry, and the visits that it took to find that out.
// Unlike Costly it uses no cache, so the leader and all replicas agree.
func (in incoming) costlyInBatch(m *Machine) (costly bool, searched int) {
	searched = in.searchCost(m, shortScan)
	return searched > shortScan || m.largeRollup(in.to, in.hdr) != "", searched
}

// searchCost returns the visits that checking the expected sequence of a message needs. It stops counting above most.
func (in incoming) searchCost(m *Machine, most int) int {
	if pattern := in.expectedPattern(m); pattern != "" {
		return searchVisits + query.NewestCost(m.index, pattern, most)
	}
	return 0
}

// chargeRollup deducts the visits that the rollup of a message needs. It stops counting once the budget is negative.
func (in incoming) chargeRollup(m *Machine, budget *int) {
	if !m.config.AllowRollup || !header.EqualFold(header.Get(in.hdr, header.Rollup), header.RollupSubject) {
		return // only the first message may roll up everything
	}
	subjects, gone := &m.index.Subjects, &m.estimator.gone
	if to := m.storedSubject(in.to); subject.HasWildcard(to) {
		defer gone.Clear()
		*budget -= searchVisits
		collect := func(_ string, seqs *seqset.Set) bool {
			if *budget -= subjectVisits + int(seqs.Len())*removalVisits; *budget >= 0 {
				gone.Unite(seqs)
			}
			return true
		}
		if !subjects.Step(subject.NewScan([]string{string(to)}), budget, collect) {
			*budget = -1
		}
	} else if id := subjects.Find(to); id != index.NoSubject {
		gone = subjects.Seqs(id)
		*budget -= int(gone.Len()) * removalVisits
	}
	if *budget >= 0 {
		visits, reports := m.remover.ConsumerVisits(gone)
		*budget -= visits + reports*reportVisits
	}
}
