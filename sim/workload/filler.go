package workload

import (
	"fmt"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/disk/wal"
	"weir/spec/assert"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

const fillerBytes = 16 << 10

// filler is the padding of payloads. It imitates what a hostile client would send to confuse a parser that loses its
// position: client protocol lines, peer frames, and log records that drop streams.
var filler = func() string {
	var text []byte
	for round := ident.Group(1); len(text) < fillerBytes/2; round++ {
		text = fmt.Appendf(text, "\r\nPUB s.0 5\r\nwrong\r\n+OK\r\nMSG s.0 1 5\r\nwrong\r\n")
		for _, f := range []peerwire.Frame{
			{Kind: peerwire.Msg, Account: []byte("$G"), Subject: []byte("s.0"), Payload: []byte("wrong")},
			{Kind: peerwire.Publish, Group: 15 + round, Account: []byte("$G"), Subject: []byte("s.0"), Payload: []byte("wrong")},
			{Kind: peerwire.Answer, Token: uint64(round), OK: true},
			{Kind: peerwire.SnapEnd, Group: 15 + round, Token: uint64(round), OK: true},
			{Kind: peerwire.Taken, TakenBytes: 1 << 40},
		} {
			text = peerwire.Append(text, &f)
		}
	}
	text = append(text, strayLog()...)
	for len(text) < fillerBytes {
		text = append(text, text[:min(len(text), fillerBytes-len(text))]...)
	}
	return string(text[:fillerBytes])
}()

// strayLog returns the frames of a log that a client has written on a server of its own.
func strayLog() []byte {
	fs := memfs.New(memfs.Options{})
	log, _, err := wal.Open(fs, "wal", wal.Options{SegmentBytes: 64 << 10})
	assert.True(err == nil, "a log opens on an empty disk")
	for group := ident.Group(1); group < 40; group++ {
		begun := wal.Write{Group: group, HasHardState: true, HardState: wal.HardState{Term: 1 << 20, Vote: 1}, Meta: []byte("{}")}
		for _, w := range []wal.Write{begun, {Group: group, Drop: true}} {
			err = log.Append([]wal.Write{w})
			assert.True(err == nil, "a disk without faults takes an append")
		}
	}
	end := log.Stats().Offset
	data, err := vfs.ReadFile(fs, "wal/0000000000000001.seg")
	assert.True(err == nil && int64(len(data)) >= end, "the segment is there")
	return data[:end]
}
