package stream

import (
	"cmp"
	"time"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/cost"
	"weir/model/effect"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/seqset"
	"weir/model/stream/internal/admit"
	"weir/model/stream/internal/consumerset"
	"weir/model/stream/internal/counter"
	"weir/model/stream/internal/index"
	"weir/model/stream/internal/retention"
	"weir/model/stream/query"
	"weir/model/subject"
)

// Estimator tells a leader what commands will cost before it proposes them, and divides those that would cost too much. It reads the
// replicated state and never changes it. Its own state differs between replicas.
type Estimator struct {
	head       *head
	index      *index.Index
	reader     query.Reader
	consumers  *consumerset.Set
	remover    *retention.Remover
	expiry     *retention.Expiry
	checker    *admit.Checker
	transforms *transforms
	scale      consumer.Scale

	// Scratch space.
	subject []byte
	gone    seqset.Set

	// incrDigits is the length of the longest increment so far. It stands in for increments that are proposed and not yet applied.
	incrDigits int
	// implied is the cost of the cumulative acknowledgements and rollups since the last one that started an entry.
	implied cost.Work
	// ticksBehind is the number of Ticks in a row that had a Span and left expired messages.
	ticksBehind int
	// rollupSeq is the sequence for the last message whose Growth has counted on a rollup.
	rollupSeq uint64
}

// overflows adds the work that a command implies without naming it, and reports whether the command has to start an entry.
func (e *Estimator) overflows(work cost.Work) bool {
	e.implied += work
	if e.implied <= cost.Slice>>e.scale {
		return false
	}
	e.implied = min(work, cost.Slice)
	return true
}

// StartsEntry reports whether a command that is about to be proposed should be the first of its entry: it is costly, one of several Ticks,
// or a rollup and those before it have used up the entry.
func (e *Estimator) StartsEntry(kind command.Kind, to, hdr []byte) bool {
	if e.Costly(kind, to, hdr) || e.ticksBehind > 0 && (kind == command.Tick || kind == command.TickToFailure) {
		return true
	}
	if !e.mayRollUp(hdr) {
		return false
	}
	subjects := &e.index.Subjects
	id := subjects.Find(e.storedSubject(to))
	if id == index.NoSubject {
		return false
	}
	seqs := subjects.Seqs(id)
	gone := seqs.Set()
	visits, reports := e.remover.ConsumerVisits(gone)
	visits += seqs.SearchCost()
	return e.overflows(cost.Of(gone.Len()-1, cost.RemoveMessage) + cost.Of(visits, cost.Visit) + cost.Of(reports, cost.Advisory))
}

// Costly reports whether a command, whose message if any has this subject and header, may visit many messages or subjects. It should
// be the first command of its entry, because only that one is prepared.
func (e *Estimator) Costly(kind command.Kind, to, hdr []byte) bool {
	if kind == command.Tick || kind == command.TickToFailure {
		return e.consumers.Many() && e.large() && e.expiry.Deadline(e.head.clock) != 0
	}
	if len(hdr) == 0 {
		return (kind == command.Purge || kind == command.PutStream || kind == command.PutConsumer || kind == command.Reset) && e.large()
	}
	return e.large() && (e.slowRollup(to, hdr) != "" || e.ScanLength(to, hdr) > 0)
}

// PurgeWork estimates the work of a purge with a filter, up to a slice. Object stores purge one small subject for each put, rename and delete.
func (e *Estimator) PurgeWork(filter string) cost.Work {
	if subject.HasWildcard(filter) {
		return cost.Slice
	}

	work := cost.Request
	if id := e.index.Subjects.Find([]byte(filter)); id != index.NoSubject {
		seqs, each := e.index.Subjects.Seqs(id), cost.RemoveMessage+e.consumers.RemovalLoad(command.DeleteMsg)
		work += cost.Of(min(seqs.Len(), cost.SliceVisits), each) + cost.Of(seqs.SearchCost(), cost.Visit)
	}
	return min(work, cost.Slice)
}

// large reports whether removing all messages can take more than a slice.
func (e *Estimator) large() bool { return e.exceedsSlice(e.index.Len()) }

// exceedsSlice reports whether removing that many messages can take more than a slice. Every consumer may have them pending.
func (e *Estimator) exceedsSlice(messages uint64) bool {
	return messages*uint64(max(e.consumers.Len(), 1)) > uint64(e.index.Slice)
}

// largeRollup returns the filter of the messages that a message rolls up, or "" if they are certainly few.
func (e *Estimator) largeRollup(to, hdr []byte) (filter string) {
	if !e.mayRollUp(hdr) {
		return ""
	}
	if header.EqualFold(header.Get(hdr, header.Rollup), header.RollupAll) {
		return ">"
	}
	to = e.storedSubject(to)
	id := e.index.Subjects.Find(to)
	if subject.HasWildcard(to) || id != index.NoSubject && e.exceedsSlice(e.index.Subjects.Seqs(id).Len()) {
		return string(to)
	}
	return ""
}

// slowRollup is like largeRollup, but includes messages that are few and take long to find. That differs between replicas.
func (e *Estimator) slowRollup(to, hdr []byte) (filter string) {
	if filter = e.largeRollup(to, hdr); filter != "" || !e.mayRollUp(hdr) {
		return filter
	}
	to = e.storedSubject(to)
	if id := e.index.Subjects.Find(to); id != index.NoSubject && e.index.Subjects.Seqs(id).SearchCost() > e.index.Slice {
		return string(to)
	}
	return ""
}

// mayRollUp reports whether a message with this header asks for a rollup that the stream may carry out.
func (e *Estimator) mayRollUp(hdr []byte) bool {
	return (e.head.config.AllowRollup || e.head.config.Mirror != nil) && len(header.Get(hdr, header.Rollup)) > 0
}

// Proposal describes a command that is about to be proposed.
type Proposal struct {
	Kind     command.Kind
	Consumer uint64
	// Count is the number of messages that it stores or delivers, and Bytes the size of those that it stores.
	Count, Bytes uint64
}

// EstimateWork estimates the work that a command causes in the consumers. storing is the size of the messages that are proposed and not
// yet applied.
func (e *Estimator) EstimateWork(c Proposal, storing uint64) cost.Work {
	if !e.consumers.Many() {
		return 0
	}
	coming := storing / e.reader.Size(1, 0, 0) // at most
	switch c.Kind {
	case command.Publish, command.PublishBatch, command.PublishFast, command.Copy, command.CopySource, command.Fire, command.DeadLetter:
		count, evicts := max(c.Count, 1), e.mayEvict(coming, storing+c.Bytes)
		work := cost.Of(count, e.consumers.StoreLoad(evicts))
		if evicts && e.head.config.MaxBytes > 0 { // a large message displaces many small ones
			work += e.consumers.BulkLoad(max(c.Bytes/e.index.OldSize(), count) - count)
		}
		return work
	case command.RetryDeadLetter:
		return e.consumers.StoreLoad(false) + e.consumers.RemovalLoad(command.DeleteMsg)
	case command.Deliver, command.Sent: // credit is used as soon as it is applied
		return e.consumers.DeliverLoad(c.Consumer, c.Count, coming)
	case command.Expedite:
		return e.consumers.ExpediteLoad(c.Consumer)
	}
	return e.consumers.RemovalLoad(c.Kind)
}

// mayEvict reports whether a message may displace another, once that many messages and bytes have been added.
func (e *Estimator) mayEvict(msgs, bytes uint64) bool {
	c := e.head.config
	return c.MaxMsgsPerSubject > 0 || c.MaxMsgs > 0 && e.index.Len()+msgs >= uint64(c.MaxMsgs) ||
		c.MaxBytes > 0 && e.index.Bytes()+bytes >= uint64(c.MaxBytes)
}

// StoredSize estimates how much a message adds to Bytes. Subject transforms and counters can make that far more than was sent.
func (e *Estimator) StoredSize(to, hdr, payload []byte) uint64 {
	to = e.storedSubject(to)
	if e.checker.KeepsTTL(e.head.version) {
		return e.sizeWithInheritedTTL(to, hdr, payload)
	}
	if !e.head.config.AllowMsgCounter {
		return e.reader.Size(len(to), len(hdr), len(payload))
	}
	e.incrDigits = max(e.incrDigits, min(len(header.Get(hdr, header.Incr)), counter.DigitsMax))
	last, _ := e.index.Counters.Get(e.index.Subjects.Last(to))
	return e.reader.Size(len(to), len(hdr)+len(last.Sources), max(len(`{"val":""}`)+max(len(last.Total), e.incrDigits), len(payload)))
}

// sizeWithInheritedTTL is the accounted size of a message under its stored subject, including any Nats-TTL that it will inherit.
func (e *Estimator) sizeWithInheritedTTL(to, hdr, payload []byte) uint64 {
	return e.reader.Size(len(to), len(hdr)+e.checker.InheritedBytes(to, hdr, e.head.version), len(payload))
}

// storedSubject predicts the result of the stream's subject transform. It is valid until the next call.
func (e *Estimator) storedSubject(to []byte) []byte {
	if t := e.transforms.published; t != nil && !e.transforms.skips(to, e.head.version) {
		if mapped, applies := t.Append(e.subject[:0], to, 0); applies {
			e.subject, to = mapped, mapped
		}
	}
	return to
}

// CertainSubject returns the subject under which the present configuration stores a message, or nil if a transform chooses it at random.
// The result is valid until the next call of the Estimator.
func (e *Estimator) CertainSubject(to []byte) []byte {
	if t := e.transforms.published; t != nil && t.Random() {
		return nil
	}
	return e.storedSubject(to)
}

// shortScan is the number of subjects that a message may visit and still count as cheap.
const shortScan = 1024

// ScanLength returns an upper bound on the subjects that storing a message visits, or 0 if they are few. A rollup or an expected sequence
// for a wildcard pattern may have to visit all.
func (e *Estimator) ScanLength(to, hdr []byte) int {
	subjects := &e.index.Subjects
	if len(hdr) == 0 || subjects.Len() <= shortScan {
		return 0
	}
	if pattern := (incoming{to, hdr}).expectedPattern(e); pattern != "" && !e.checker.ExpectsCheaply(pattern, shortScan) {
		return subjects.Len()
	}
	if to = e.storedSubject(to); !subject.HasWildcard(to) || len(header.Get(hdr, header.Rollup)) == 0 {
		return 0
	}
	budget, everything := shortScan, func(string, *index.Messages) bool { return true }
	if !subjects.Step(subject.NewScan([]string{string(to)}), &budget, everything) {
		return subjects.Len()
	}
	return 0
}

// incoming is the subject, as published, and the header of a message that is not stored yet.
type incoming struct{ to, hdr []byte }

// expectedPattern returns the subject whose last sequence a message expects, if that has wildcards, and otherwise "".
func (in incoming) expectedPattern(e *Estimator) string {
	if len(header.Get(in.hdr, header.ExpectedLastSubjectSeq)) == 0 {
		return ""
	}
	expected := header.Get(in.hdr, header.ExpectedLastSubjectSeqSubject)
	if len(expected) == 0 {
		expected = e.storedSubject(in.to)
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
func (e *Estimator) NextTick(kind command.Kind, now int64) (tick command.Command, times int) {
	tick = command.Command{Kind: kind, Count: e.consumers.TickLimit()}
	if !e.expiry.Piecemeal() {
		return tick, 1
	}
	shortestLife := min(cmp.Or(e.head.config.MaxAge, time.Second), time.Second)
	load := e.consumers.MarkerLoad(now - int64(shortestLife))
	span := uint64(max(int(cost.Slice/load)*min(e.index.Slice, SliceDefault)/SliceDefault, 1))
	if e.index.Len() <= span/retention.PageSpan {
		return tick, 1
	}
	tick.Span = span
	return tick, min(1+e.ticksBehind, ticksMax)
}

// overdueTicksMax bounds the result of OverdueTicks, and so how long a stream's readers wait for them.
const overdueTicksMax = 16

// OverdueTicks returns about how many Ticks remove the messages that have expired by now, or 0 if none has.
func (e *Estimator) OverdueTicks(now int64) int {
	if due := e.expiry.Deadline(now); due == 0 || due > now {
		return 0
	}
	return int(min(1+e.index.Len()/uint64(e.scale.Of(retention.ExpireMax)), overdueTicksMax))
}

// ticked notes whether a Tick with a Span has left expired messages.
func (e *Estimator) ticked(behind bool) {
	if behind {
		e.ticksBehind++
	} else {
		e.ticksBehind = 0
	}
}

// ackCost is the number of visits for acknowledging one message. Before it is removed, every consumer may be asked whether it still owes it.
func (e *Estimator) ackCost() int {
	if e.head.config.Retention != jsapi.InterestRetention {
		return 1
	}
	return min(1+int(cost.Of(e.consumers.Len(), cost.Notify)/cost.Visit), cost.SliceVisits)
}

// Proposer takes the commands of a leader.
type Proposer interface {
	// Propose adds a command. done may be nil.
	Propose(c *command.Command, done func(*effect.Effect))
	// EndEntry makes the next command start an entry.
	EndEntry()
}

// DivideAck must be called for each Ack, Term and AckCopied that the leader of a term is about to propose. If c acks too many messages
// for one entry, it proposes acknowledgements of the earlier ones first.
func (e *Estimator) DivideAck(term uint64, c *command.Command, p Proposer) {
	state, each := e.consumers.ByID(c.Consumer), e.ackCost()
	for state != nil {
		through, others := state.Claim(term, c, e.scale.Of(cost.SliceVisits/each))
		if e.overflows(cost.Of(others*each, cost.Visit)) {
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

// ExceedsMaxBytes reports whether a message is too large for a stream even when that is empty.
func ExceedsMaxBytes(c *jsapi.StreamConfig, to, hdr, payload []byte) bool {
	size := index.Accounted(c.Storage != jsapi.MemoryStorage, len(to), index.SizeOf(len(hdr), len(payload)))
	return c.MaxBytes > 0 && size > uint64(c.MaxBytes)
}
