package consumer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"weir/model/fields"
	"weir/model/jsapi"
)

// codecVersion is the first byte of an encoded state. Version 2 added the unsent and exhausted messages, and version 3 the paused flag.
// Version 4 adds the credit, and version 5 the outlets. Version 6 has the unconfirmed deliveries in the place of the outlets, which a consumer
// without acks never has. Only a state that needs one of these is written in it, so that earlier releases can read all others.
const (
	codecVersionUnconfirmed = 6
	codecVersionOutlets     = 5
	codecVersionCredit      = 4
	codecVersion            = 3
	codecVersionRetained    = 2
	codecVersionFirst       = 1
)

// encodedQueuedByTime stands for the phase of a queued entry that has a time; see rules.RedeliveryInDueOrder.
const encodedQueuedByTime = 0x80

// encodedReserved stands for the phase of a waiting entry that is reserved; see rules.ReservedMessages.
const encodedReserved = 0x81

// encodedWithReason stands for the phase of a terminated entry whose reason follows; see rules.DeadLettersExplain.
const encodedWithReason = 0x82

// encodedInterrupted and the number of interrupted deliveries precede the phase of an entry that has any; see rules.RepeatsUseNoAttempt.
const encodedInterrupted = 0x83

// ErrMalformed is returned for an encoded state or Progress that cannot be decoded.
var ErrMalformed = errors.New("malformed consumer state")

// AppendState appends the canonical form of the state: equal states give equal bytes. It costs O(pending).
//
//	version, id, created, name, configuration (JSON), cursor, delivered, ack floor, count of messages to deliver,
//	skip list (count, then distances), pending (count, then entries), paused (0 or 1), credit, outlets or unconfirmed deliveries,
//	first unsent message, exhausted messages (a seqset)
//
// A position is its two sequences and its time. A pending entry is the deltas of its sequences and time, its delivery count, its phase and,
// in phases with a timer or after encodedQueuedByTime, deadline - time + 1 (0 for never). After encodedWithReason comes a text.
// Before the phase there may be encodedInterrupted and a count. Numbers are varints.
func (s *State) AppendState(dst []byte) []byte {
	if s.configJSON == "" {
		s.configJSON = string(s.config.AppendJSON(nil))
	}
	version := byte(codecVersion)
	if s.Credit() > 0 {
		version = codecVersionCredit
	}
	if len(s.outlets.all) > 0 {
		version = codecVersionOutlets
	}
	if !s.unconfirmed.isZero() {
		version = codecVersionUnconfirmed
	}
	dst = append(dst, version)
	dst = binary.AppendUvarint(dst, s.id)
	dst = binary.AppendVarint(dst, s.created)
	dst = fields.AppendText(dst, s.name)
	dst = fields.AppendText(dst, s.configJSON)
	dst = binary.AppendUvarint(dst, s.cursor)
	dst = appendPosition(dst, s.delivered)
	dst = appendPosition(dst, s.floor)
	dst = binary.AppendUvarint(dst, s.numPending)
	dst = binary.AppendUvarint(dst, uint64(s.skip.live))
	before := uint64(0)
	dst = slices.Grow(dst, s.skip.live)
	for seq := range s.skip.ascending {
		dst = binary.AppendUvarint(dst, seq-before)
		before = seq
	}
	dst = fields.AppendBool(s.pending.append(dst), s.paused)
	if version >= codecVersionCredit {
		dst = binary.AppendUvarint(dst, s.Credit())
	}
	if version == codecVersionOutlets {
		dst = s.outlets.append(dst)
	}
	if version == codecVersionUnconfirmed {
		dst = s.unconfirmed.append(dst)
	}
	dst = binary.AppendUvarint(dst, s.unsent)
	return s.exhausted.seqs.AppendBinary(dst)
}

func (p *pendingSet) append(dst []byte) []byte {
	const typicalEntryBytes = 16
	dst = binary.AppendUvarint(slices.Grow(dst, p.live*typicalEntryBytes), uint64(p.live))
	before, tail, tailBytes := &entry{phase: gone}, [entryTailBytes]byte{}, 0
	for i := p.head; i < len(p.entries); i++ {
		e := &p.entries[i]
		if e.phase == gone {
			continue
		}
		dst = binary.AppendUvarint(dst, e.seq-before.seq)
		dst = binary.AppendUvarint(dst, e.cseq-before.cseq)
		dst = binary.AppendVarint(dst, e.last-before.last)
		// The rest is mostly the same as before. Copying an array and cutting it is the fastest way to repeat it.
		sameCounts := e.deliveries == before.deliveries && e.interrupted == before.interrupted
		if !sameCounts || e.phase != before.phase || e.settled != before.settled || e.wait() != before.wait() {
			tailBytes = len(e.appendTail(tail[:0]))
		}
		n := len(dst)
		dst = slices.Grow(dst, len(tail))[:n+tailBytes]
		*(*[entryTailBytes]byte)(dst[n : n+len(tail)]) = tail
		if e.phase == terminated && p.reasons.of(e.seq) != "" {
			dst[len(dst)-1] = encodedWithReason // a tail without a deadline ends with the phase
			dst = fields.AppendText(dst, p.reasons.of(e.seq))
		}
		before = e
	}
	return dst
}

// entryTailBytes is the longest output of appendTail.
const entryTailBytes = binary.MaxVarintLen32 + 1 + binary.MaxVarintLen16 + 1 + binary.MaxVarintLen64

// appendTail appends the fields of an entry that are not deltas.
func (e *entry) appendTail(dst []byte) []byte {
	encoded := e.phase
	switch {
	case e.queuedByTime():
		encoded = encodedQueuedByTime
	case e.isReserved():
		encoded = encodedReserved
	}
	dst = binary.AppendUvarint(dst, uint64(e.deliveries))
	if e.interrupted > 0 {
		dst = binary.AppendUvarint(append(dst, encodedInterrupted), uint64(e.interrupted))
	}
	dst = append(dst, byte(encoded))
	if e.phase < queued || encoded == encodedQueuedByTime {
		dst = binary.AppendUvarint(dst, e.wait())
	}
	return dst
}

// wait is the encoded form of the deadline.
func (e *entry) wait() uint64 {
	if e.deadline == never {
		return 0
	}
	return uint64(e.deadline-e.last) + 1
}

func appendPosition(dst []byte, p Position) []byte {
	dst = binary.AppendUvarint(dst, p.Consumer)
	dst = binary.AppendUvarint(dst, p.Stream)
	return binary.AppendVarint(dst, p.Last)
}

// RestoreState decodes the output of AppendState. The log must already be restored to the same point. data is not retained.
func RestoreState(data []byte, log Log, options Options) (*State, error) {
	r := fields.NewReader(data)
	version := r.Byte()
	if version < codecVersionFirst || version > codecVersionUnconfirmed {
		return nil, fmt.Errorf("%w: version of %d bytes", ErrMalformed, len(data))
	}
	s := &State{log: log, options: options}
	s.id, s.created, s.name = r.Uvarint(), r.Varint(), string(r.Bytes())
	config := r.Bytes()
	s.cursor, s.delivered, s.floor, s.numPending = r.Uvarint(), readPosition(&r), readPosition(&r), r.Uvarint()
	s.skip = newSkipList(readAscending(&r))
	s.pending.read(&r)
	if version > codecVersionRetained {
		s.paused = r.Bool()
	}
	if version >= codecVersionCredit {
		s.creditLimit = s.delivered.Consumer + r.Uvarint()
	}
	if version == codecVersionOutlets {
		s.outlets.read(&r)
	}
	if version == codecVersionUnconfirmed {
		s.unconfirmed.read(&r, s.delivered)
	}
	if version >= codecVersionRetained {
		s.unsent = r.Uvarint()
		s.exhausted.read(&r, log.Last())
	}
	if !r.Done() {
		return nil, fmt.Errorf("%w: %d of %d bytes are left", ErrMalformed, r.Len(), len(data))
	}
	var err error
	if s.config, err = jsapi.ParseConsumerConfig(config); err != nil {
		return nil, fmt.Errorf("restore consumer %d: %w", s.id, err)
	}
	s.policy = policyOf(s.config)
	s.rebuildChains()
	if s.floor.Consumer > s.delivered.Consumer || s.floor.Stream > s.delivered.Stream {
		return nil, fmt.Errorf("%w: ack floor %d/%d is beyond delivered %d/%d", ErrMalformed,
			s.floor.Consumer, s.floor.Stream, s.delivered.Consumer, s.delivered.Stream)
	}
	if version == codecVersionCredit && s.Credit() == 0 || s.Credit() > s.policy.creditMax {
		return nil, fmt.Errorf("%w: a credit of %d, where at most %d is allowed", ErrMalformed, s.Credit(), s.policy.creditMax)
	}
	s.outcomes.firstNew = log.SeqAtTime(s.created)
	return s, nil
}

func readPosition(r *fields.Reader) Position {
	return Position{Consumer: r.Uvarint(), Stream: r.Uvarint(), Last: r.Varint()}
}

// read decodes the set, which ends the encoded state. It rejects sequences above last.
func (x *exhaustedSet) read(r *fields.Reader, last uint64) {
	if r.Failed() {
		return
	}
	rest, err := x.seqs.Decode(r.Rest())
	if highest, _ := x.seqs.Last(); err != nil || len(rest) > 0 || highest > last {
		r.Fail()
		return
	}
	x.hash = hashAll(&x.seqs)
}

// readAscending decodes a count and the distances between strictly ascending sequences.
func readAscending(r *fields.Reader) []uint64 {
	const end = 1 << 63 // sequences stay far below it
	n := r.Count()
	if n == 0 {
		return nil
	}
	seqs := make([]uint64, 0, n)
	at := uint64(0)
	for range n {
		step := r.Uvarint()
		if step == 0 || step >= end-at {
			r.Fail()
			return nil
		}
		at += step
		seqs = append(seqs, at)
	}
	return seqs
}

func (p *pendingSet) read(r *fields.Reader) {
	var before entry
	for range r.Count() {
		e := entry{
			seq: before.seq + r.Uvarint(), cseq: before.cseq + r.Uvarint(), last: before.last + r.Varint(),
			deliveries: uint32(r.Uvarint()), phase: phase(r.Byte()), deadline: never,
		}
		if e.phase == encodedInterrupted {
			interrupted := r.Uvarint()
			if interrupted == 0 || interrupted > min(uint64(e.deliveries), math.MaxUint16) {
				r.Fail()
			}
			e.interrupted, e.phase = uint16(interrupted), phase(r.Byte())
		}
		if e.phase == encodedReserved {
			e.phase, e.settled = waiting, true
		}
		if e.phase == encodedWithReason {
			e.phase = terminated
			p.reasons.add(e.seq, string(r.Bytes()))
		}
		if e.phase < queued || e.phase == encodedQueuedByTime {
			e.phase = min(e.phase, queued)
			if wait := r.Uvarint(); wait > 0 {
				e.deadline = e.last + int64(wait-1)
			}
		}
		if r.Failed() || e.phase >= gone || e.seq <= before.seq || e.cseq <= before.cseq {
			r.Fail()
			return
		}
		p.restore(e)
		before = e
	}
}
