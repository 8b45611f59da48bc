// Package raftlog keeps the end of a Raft group's log in memory: the durable entries that are not yet applied, and applied ones
// that followers may still need. The write-ahead log is never read while a server runs.
package raftlog

import (
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"weir/disk/checkpoint"
	"weir/disk/wal"
	"weir/spec/assert"
)

// Log is a window of consecutive entries. It implements the methods of raft.Storage that concern entries.
type Log struct {
	entries  []*pb.Entry // entries[head+i] has index first+i
	head     int
	first    uint64
	prevTerm uint64 // term of the entry at first-1
	bytes    int
	total    *int
}

// New returns an empty log that starts after mark. It accounts for its size in total, which several logs may share.
func New(mark checkpoint.Mark, total *int) *Log {
	return &Log{first: mark.Index + 1, prevTerm: mark.Term, total: total}
}

// Size estimates the bytes that entries take in a log.
func Size(entries ...*pb.Entry) int {
	const overhead = 40
	bytes := 0
	for _, e := range entries {
		bytes += len(e.GetData()) + overhead
	}
	return bytes
}

// ToWAL converts an entry for the write-ahead log. The data is shared.
func ToWAL(e *pb.Entry) wal.Entry {
	return wal.Entry{Term: e.GetTerm(), Index: e.GetIndex(), Type: uint8(e.GetType()), Data: e.GetData()}
}

// FromWAL is the inverse of ToWAL.
func FromWAL(e wal.Entry) *pb.Entry {
	return &pb.Entry{Term: new(e.Term), Index: new(e.Index), Type: pb.EntryType(e.Type).Enum(), Data: e.Data}
}

// Stale reports whether a recovered log lacks the entry of the checkpoint at mark. This happens if the process stopped after it
// installed a snapshot and before it reset the log. Entries of a stale log after the checkpoint were never committed.
func Stale(log *wal.Group, mark checkpoint.Mark) bool {
	if mark.Index <= log.Compact {
		return false
	}
	if n := len(log.Entries); n == 0 || log.Entries[n-1].Index < mark.Index {
		return true
	}
	assert.True(log.Entries[0].Index <= mark.Index, "the log continues from its compaction mark", log.Entries[0].Index, mark.Index)
	return log.Entries[mark.Index-log.Entries[0].Index].Term != mark.Term
}

// Recover fills a new log with the recovered entries after its mark, and returns them. The result is valid until the log changes.
func (l *Log) Recover(entries []wal.Entry) []*pb.Entry {
	for _, e := range entries {
		if e.Index >= l.first {
			assert.True(e.Index == l.Last()+1, "recovered entries have no gap", e.Index, l.first)
			l.Append([]*pb.Entry{FromWAL(e)})
		}
	}
	return l.entries
}

// First returns the index of the oldest entry.
func (l *Log) First() uint64 { return l.first }

// Last returns the index of the newest entry, or First()-1 if there is none.
func (l *Log) Last() uint64 { return l.first + uint64(len(l.entries)-l.head) - 1 }

// Bytes returns the Size of all entries.
func (l *Log) Bytes() int { return l.bytes }

func (l *Log) position(index uint64) int { return l.head + int(index-l.first) }

func (l *Log) count(delta int) {
	l.bytes += delta
	*l.total += delta
}

// Append adds durable entries, replacing a conflicting suffix.
func (l *Log) Append(entries []*pb.Entry) {
	if len(entries) == 0 {
		return
	}
	at := entries[0].GetIndex()
	assert.True(at >= l.first && at <= l.Last()+1, "appended entries have no gap", at, l.first)
	keep := l.position(at)
	l.count(Size(entries...) - Size(l.entries[keep:]...))
	clear(l.entries[keep:])
	l.entries = append(l.entries[:keep], entries...)
}

// Compact drops the entries up to and including index.
func (l *Log) Compact(index uint64) {
	if index = min(index, l.Last()); index < l.first {
		return
	}
	dropped := l.entries[l.head:l.position(index+1)]
	l.prevTerm = dropped[len(dropped)-1].GetTerm()
	l.count(-Size(dropped...))
	clear(dropped)
	l.first, l.head = index+1, l.head+len(dropped)
	if 2*l.head >= len(l.entries) { // moving only now keeps the cost per entry constant
		l.entries, l.head = slices.Delete(l.entries, 0, l.head), 0
	}
}

// Shrink drops the oldest entries until at most bytes remain, but none after index.
func (l *Log) Shrink(bytes int, index uint64) {
	at := l.first - 1
	for excess := l.bytes - bytes; excess > 0 && at < l.Last(); {
		at++
		excess -= Size(l.entries[l.position(at)])
	}
	l.Compact(min(at, index))
}

// Reset drops all entries and restarts the log after mark.
func (l *Log) Reset(mark checkpoint.Mark) {
	l.Release()
	l.first, l.prevTerm = mark.Index+1, mark.Term
}

// Release drops all entries.
func (l *Log) Release() {
	l.count(-l.bytes)
	l.entries, l.head = nil, 0
}

// Entries implements raft.Storage.
func (l *Log) Entries(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	if lo < l.first {
		return nil, raft.ErrCompacted
	}
	assert.True(hi <= l.Last()+1, "requested entries exist", hi, l.Last())
	part := l.entries[l.position(lo):l.position(hi)]
	size := uint64(0)
	for i, e := range part {
		if size += uint64(Size(e)); size > maxSize && i > 0 {
			part = part[:i]
			break
		}
	}
	return append([]*pb.Entry(nil), part...), nil
}

// Term implements raft.Storage.
func (l *Log) Term(index uint64) (uint64, error) {
	switch {
	case index == l.first-1:
		return l.prevTerm, nil
	case index < l.first:
		return 0, raft.ErrCompacted
	case index > l.Last():
		return 0, raft.ErrUnavailable
	}
	return l.entries[l.position(index)].GetTerm(), nil
}

// FirstIndex implements raft.Storage.
func (l *Log) FirstIndex() (uint64, error) { return l.First(), nil }

// LastIndex implements raft.Storage.
func (l *Log) LastIndex() (uint64, error) { return l.Last(), nil }
