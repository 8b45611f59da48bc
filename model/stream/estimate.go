package stream

import (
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
	// incrDigits is the length of the longest increment so far. It stands in for increments that are proposed and not yet applied.
	incrDigits int
	// implied is the cost of the cumulative acknowledgements and rollups since the last one that started an entry.
	implied int
}

// impliedMax bounds the messages that the commands of one entry settle or remove without naming them: about a millisecond of work.
const impliedMax = 4096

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
	return m.estimator.overflows(int(gone.Len()-1)*removalVisits + m.remover.ConsumerVisits(subjects.Text(id), gone))
}

// EntryWork is the sum of EstimateWork at which an entry should end.
const EntryWork = consumers.SliceLoad

// EstimateWork estimates the work that a command causes in the consumers. count is the number of messages that it stores or delivers,
// and storing the size of those that are proposed and not yet applied.
func (m *Machine) EstimateWork(kind command.Kind, consumerID, count, storing uint64) int {
	if !m.consumers.Many() {
		return 0
	}
	coming := storing / m.Size(1, 0, 0) // at most
	switch kind {
	case command.Publish, command.PublishBatch, command.PublishFast, command.Copy, command.CopySource, command.Fire, command.DeadLetter:
		return int(max(count, 1)) * m.consumers.StoreLoad(m.mayEvict(coming, storing))
	case command.Deliver:
		return m.consumers.DeliverLoad(consumerID, count, coming)
	}
	return m.consumers.RemovalLoad(kind)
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
	expected := header.Get(hdr, header.ExpectedLastSubjectSeqSubject)
	if subject.HasWildcard(expected) && !m.writer.checker.ExpectsCheaply(string(expected), shortScan) {
		return subjects.Len()
	}
	budget, everything := shortScan, func(string, *seqset.Set) bool { return true }
	if subject.HasWildcard(to) && !subjects.Step(subject.NewScan([]string{string(to)}), &budget, everything) {
		return subjects.Len()
	}
	return 0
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

const (
	// batchVisitsMax bounds the subjects and messages that the searches and rollups of an atomic batch visit in the step that applies it.
	batchVisitsMax = 1 << 14
	// memberVisits is what each message of the batch adds to that bound, so that a full batch can use narrow patterns and short histories.
	memberVisits = 16
	// removalVisits is what a message counts that a rollup removes.
	removalVisits = 2
	// batchConsumerVisitsMax bounds the consumers, and messages of theirs, that these rollups visit.
	batchConsumerVisitsMax = 1 << 16
)

// BatchFits reports whether an atomic batch can be applied in one short step. Its first costly message does not count, because
// PrepareEntry does that work beforehand.
func (m *Machine) BatchFits(members command.Members) bool {
	budget, consumerVisits, prepared := batchVisitsMax, 0, false
	fits := func() bool { return budget >= 0 && consumerVisits <= batchConsumerVisitsMax }
	for to, hdr, _, ok := members.Next(); ok && fits(); to, hdr, _, ok = members.Next() {
		budget += memberVisits
		if len(hdr) > 0 && !prepared && m.Costly(command.Publish, to, hdr) {
			prepared = true
		} else {
			consumerVisits += m.chargeMember(to, hdr, &budget)
		}
	}
	return fits()
}

// chargeMember deducts the visits that storing a message needs, and returns those in the consumers. It stops counting once the budget is
// negative.
func (m *Machine) chargeMember(to, hdr []byte, budget *int) (consumerVisits int) {
	to = m.storedSubject(to)
	if len(header.Get(hdr, header.ExpectedLastSubjectSeq)) > 0 {
		expected := header.Get(hdr, header.ExpectedLastSubjectSeqSubject)
		if len(expected) == 0 {
			expected = to
		}
		if subject.HasWildcard(expected) {
			*budget -= query.NewestCost(m.index, string(expected), *budget)
		}
	}
	if !m.config.AllowRollup || !header.EqualFold(header.Get(hdr, header.Rollup), header.RollupSubject) {
		return 0 // only the first message may roll up everything
	}
	subjects := &m.index.Subjects
	if !subject.HasWildcard(to) {
		id := subjects.Find(to)
		if id == index.NoSubject {
			return 0
		}
		*budget -= int(subjects.Seqs(id).Len()) * removalVisits
		return m.remover.ConsumerVisits(subjects.Text(id), subjects.Seqs(id))
	}
	var gone seqset.Set
	left := *budget
	collect := func(_ string, seqs *seqset.Set) bool {
		if left -= int(seqs.Len()) * removalVisits; left >= 0 {
			gone.Unite(seqs)
		}
		return true
	}
	if !subjects.Step(subject.NewScan([]string{string(to)}), budget, collect) || left < 0 {
		*budget = -1
		return 0
	}
	*budget -= int(gone.Len()) * removalVisits
	return m.remover.ConsumerVisits("", &gone)
}
