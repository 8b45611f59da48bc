package msgstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"testing"
)

func FuzzDecodeState(f *testing.F) {
	x := NewIndex(IndexOptions{BlockBytes: 1024})
	for seq := uint64(1); seq < 30; seq++ {
		x.Append(Msg{Seq: seq, Subject: []byte("s"), Payload: make([]byte, 100)})
	}
	x.Forget(3)
	for _, s := range x.TakeState() {
		f.Add(s.ID, s.Data)
	}
	for id, data := range packedStore(f, 60).sections {
		f.Add(id, data)
	}
	f.Fuzz(func(t *testing.T, id uint64, data []byte) {
		states, _, err := DecodeState([]StateSection{{0, []byte{100}}, {id, data}})
		if err != nil || len(states) == 0 {
			return
		}
		if s := states[0]; s.Count < 1 || s.Last-s.First+1 < uint64(s.Count) {
			t.Fatalf("decoded %+v", s)
		}
		info := newBlockInfo(&states[0], oldForm, table{})
		if last, ok := info.contents.live.Last(); ok && last > states[0].Last {
			t.Fatalf("message %d lives in %+v", last, states[0])
		}
	})
}

// oldForm is the block format without seals, which would stop a fuzzer at the first check.
var oldForm = &form{old: true}

func FuzzScanBlock(f *testing.F) {
	data := make([]byte, oldForm.headerBytes())
	for seq := uint64(1); seq < 4; seq++ {
		data = appendMessage(data, layout{1, oldForm, len(data), true, true, nil}, &Msg{Seq: seq, Subject: []byte("s"), Payload: make([]byte, 300)})
	}
	f.Add(data)
	f.Fuzz(func(t *testing.T, data []byte) {
		s := Outline{ID: 1, First: 1, Last: 100, Count: 100, Size: len(data)}
		found, err := oldForm.scanBlock(data, &s)
		if err != nil {
			return
		}
		for _, place := range found.places {
			if place == 0 || oldForm.checkMessage(data[place:], 1, int(place)) != nil {
				continue
			}
			if _, err := oldForm.decodeMessage(data[place:]); err != nil && !errors.Is(err, ErrCorrupt) {
				t.Fatal(err)
			}
		}
	})
}

func FuzzDecodeFooter(f *testing.F) {
	t := table{first: 5, places: []uint32{16, 0, 80}}
	f.Add(oldForm.appendFooter(nil, 1, 200, &t), 3, false)
	t = table{first: 5, places: []uint32{16, 80}, seqs: []uint32{0, 2}}
	f.Add(oldForm.appendFooter(nil, 1, 200, &t), 2, true)
	f.Fuzz(func(t *testing.T, data []byte, count int, sparse bool) {
		if count < 1 || count > 1000 {
			return
		}
		s := Outline{ID: 1, First: 5, Last: 7, Count: count, Sparse: sparse, Size: 200}
		got, err := oldForm.decodeFooter(data, &s)
		if err == nil && !bytes.Equal(oldForm.appendFooter(nil, 1, 200, &got), data) {
			t.Fatalf("%+v does not encode to what it was read from", got)
		}
	})
}

func FuzzDecodeMessage(f *testing.F) {
	m := Msg{Seq: 3, Time: 4, Subject: []byte("s"), Header: []byte("NATS/1.0\r\n\r\n"), Payload: make([]byte, 400)}
	f.Add(appendMessage(nil, layout{1, oldForm, 0, true, true, nil}, &m))
	f.Add(appendMessage(nil, layout{1, oldForm, 0, false, true, nil}, &m))
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, ok := oldForm.frameSize(data); !ok {
			return
		}
		if _, err := oldForm.decodeMessage(data); err != nil && !errors.Is(err, ErrCorrupt) {
			t.Fatal(err)
		}
	})
}

// FuzzDecodeRun takes the bytes both as a compressed run and as its contents, which a fuzzer would hardly get through the codec.
func FuzzDecodeRun(f *testing.F) {
	var w runWriter
	w.add(&stored{Msg: Msg{Seq: 5, Time: 9, Subject: []byte("s"), Payload: []byte("first")}})
	w.add(&stored{Msg: Msg{Seq: 8, Time: 7, Subject: []byte("t"), Header: []byte("h"), Payload: []byte{1, 0, 'x'}}, compressed: true})
	f.Add(w.appendRun(nil, layout{form: oldForm})[headBytesOld:])
	f.Add(w.plain)
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, packed := range [][]byte{data, runEncoder.EncodeAll(data, binary.AppendUvarint(nil, uint64(len(data))))} {
			r, ok := decodeRun(packed, 5, 1<<20)
			for last := uint64(4); ok && r.next(); last = r.message.Seq {
				if r.message.Seq <= last {
					t.Fatalf("message %d follows %d", r.message.Seq, last)
				}
			}
		}
	})
}
