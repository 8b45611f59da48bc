// Package marks lets a state machine take each message of a leaf queue once and in order, however often it is offered.
//
// The sender numbers its messages in ascending order, and begins a new run whenever it cannot be sure which numbers it has used, as after a
// restart. The receiver keeps one mark for each run: the highest number that it has taken. Numbers have gaps, because a receiver gets only
// some of the messages. So an offer also names the message that must have been taken before it, unless that is known to be settled.
//
// Suppose that 4, 7 and 9 of one run are offered at once, and that the receiver has no room for 7. It takes 4, refuses 7, and refuses 9 as
// well, because 9 names 7. If all three are offered again, it skips 4, and takes 7 and 9.
package marks

import (
	"encoding/binary"
	"slices"

	"weir/model/fields"
	"weir/spec/assert"
	"weir/spec/splitmix"
)

// Position names a message of a leaf queue. The zero value names none.
type Position struct{ Run, Number uint64 }

// Append appends the encoding of the position.
func (p Position) Append(dst []byte) []byte {
	return binary.AppendUvarint(binary.LittleEndian.AppendUint64(dst, p.Run), p.Number)
}

// ReadPosition decodes the output of Position.Append.
func ReadPosition(r *fields.Reader) Position { return Position{Run: r.Fixed64(), Number: r.Uvarint()} }

func (p Position) hash() uint64 { return splitmix.Mix(splitmix.Mix(p.Run) + p.Number) }

// Offer is the position of a message, and that of the message which must have been taken before it.
type Offer struct{ At, After Position }

// RunsMax bounds the marks of a List. The run that has been idle for the longest time gives way.
const RunsMax = 512

// List holds marks. The zero value is empty.
type List struct {
	// marks has one position for each run, the most recently advanced first. sum adds up their hashes.
	marks []Position
	sum   uint64
}

func (l *List) find(run uint64) int {
	return slices.IndexFunc(l.marks, func(mark Position) bool { return mark.Run == run })
}

// Passed reports whether the mark of a run has reached a position. That is true of any position with the number 0.
func (l *List) Passed(p Position) bool {
	if p.Number == 0 {
		return true
	}
	at := l.find(p.Run)
	return at >= 0 && l.marks[at].Number >= p.Number
}

// Advance moves a mark to a position that it has not passed.
func (l *List) Advance(p Position) {
	at := l.find(p.Run)
	switch {
	case at >= 0:
		assert.True(l.marks[at].Number < p.Number, "a mark only advances", l.marks[at].Number, p.Number)
		l.sum -= l.marks[at].hash()
	case len(l.marks) == RunsMax:
		at = RunsMax - 1
		l.sum -= l.marks[at].hash()
	default:
		at = len(l.marks)
		l.marks = append(l.marks, Position{})
	}

	copy(l.marks[1:], l.marks[:at])
	l.marks[0] = p
	l.sum += p.hash()
}

// Len returns the number of marks.
func (l *List) Len() int { return len(l.marks) }

// Sum returns a hash of the marks, which is 0 without any. Checkpoints store it, so it must never change.
func (l *List) Sum() uint64 { return l.sum }

// Append appends the encoding of the list.
func (l *List) Append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(l.marks)))
	for _, mark := range l.marks {
		dst = mark.Append(dst)
	}
	return dst
}

// ReadList decodes the output of List.Append, and fails r if that is malformed.
func ReadList(r *fields.Reader) (l List) {
	for range r.Count() {
		mark := ReadPosition(r)
		if len(l.marks) == RunsMax || l.find(mark.Run) >= 0 {
			r.Fail()
			break
		}
		l.marks = append(l.marks, mark)
		l.sum += mark.hash()
	}
	return l
}
