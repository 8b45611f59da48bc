package stream

import (
	"cmp"
	"time"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/effect"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/seqset"
	"weir/model/stream/internal/consumerset"
	"weir/model/stream/internal/counter"
	"weir/model/stream/internal/index"
	"weir/model/stream/internal/retention"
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
	// ticksBehind is the number of Ticks in a row that had a Span and left expired messages.
	ticksBehind int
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

// StartsEntry reports whether a command that is about to be proposed should be the first of its entry: it is costly, one of several Ticks,
// or a rollup and those before it have used up the entry.
func (m *Machine) StartsEntry(kind command.Kind, to, hdr []byte) bool {
	if m.Costly(kind, to, hdr) || m.estimator.ticksBehind > 0 && (kind == command.Tick || kind == command.TickToFailure) {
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
const EntryWork = consumerset.SliceLoad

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

// ticksMax bounds the Ticks that are proposed together. The stream's other commands wait behind them.
const ticksMax = 256

// NextTick returns a Tick or TickToFailure that stays short, however many consumers have timeouts or lose expired messages, and how often
// it should be proposed. That number doubles while expiry falls behind.
func (m *Machine) NextTick(kind command.Kind, now int64) (tick command.Command, times int) {
	tick = command.Command{Kind: kind, Count: m.consumers.TickLimit()}
	if !m.expiry.Piecemeal() {
		return tick, 1
	}
	shortestLife := min(cmp.Or(m.config.MaxAge, time.Second), time.Second)
	load := m.consumers.MarkerLoad(now - int64(shortestLife))
	span := uint64(max(EntryWork/load*min(m.index.Slice, SliceDefault)/SliceDefault, 1))
	if m.index.Len() <= span/retention.PageSpan {
		return tick, 1
	}
	tick.Span = span
	return tick, min(1+m.estimator.ticksBehind, ticksMax)
}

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
