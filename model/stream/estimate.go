package stream

import (
	"weir/model/header"
	"weir/model/seqset"
	"weir/model/stream/counter"
	"weir/model/subject"
)

// A leader estimates what a message will cost before it proposes it. Nothing here affects the replicated state.

// estimator is the scratch state of the estimates.
type estimator struct {
	subject []byte
	// incrDigits is the length of the longest increment so far. It stands in for increments that are proposed and not yet applied.
	incrDigits int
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
