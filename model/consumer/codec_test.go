package consumer

import (
	"bytes"
	"errors"
	"reflect"
	"testing"
	"time"

	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
)

// sampleState is a consumer with pending messages in every phase.
func sampleState() (*State, *fakeLog) {
	log := &fakeLog{}
	for range 9 {
		log.store("a", 5, 10)
	}
	s := New(Params{ID: 7, Name: "C", Config: explicit(), Options: Options{Stream: "S"}}, log, 1)
	b := &Batch{Time: 100, Index: 1, Out: &effect.List{}}
	s.Deliver(b, Request{Count: 6})
	s.Ack(b, Delivery{StreamSeq: 2, ConsumerSeq: 2})
	s.Nak(b, Delivery{StreamSeq: 3, ConsumerSeq: 3}, 0)
	s.Nak(b, Delivery{StreamSeq: 4, ConsumerSeq: 4}, int64(time.Second))
	s.Deliver(b, Request{Count: 1})
	s.Nak(b, Delivery{StreamSeq: 5, ConsumerSeq: 5}, 0)
	return s, log
}

// TestRestoreReadsVersionOne pins the encodings. Version 2 added two parts, which are empty here, and version 3 the paused flag.
func TestRestoreReadsVersionOne(t *testing.T) {
	s, log := sampleState()
	got := s.AppendState(nil)
	first := "\x01\a\x02\x01C\x8e\x01" + string(explicit().AppendJSON(nil)) +
		"\a\a\x06\xc8\x01\x00\x00\xc8\x01\x03\x00\x05" +
		"\x01\x01\xc8\x01\x01\x00\x81\xd8\x8e\xe1o" +
		"\x02\x02\x00\x02\x00\x81\xd8\x8e\xe1o" +
		"\x01\x01\x00\x01\x01\x81\x94\xeb\xdc\x03" +
		"\x01\x01\x00\x01\x02" +
		"\x01\x01\x00\x01\x00\x81\xd8\x8e\xe1o"
	second, third := "\x02"+first[1:]+"\x00\x00", "\x03"+first[1:]+"\x00\x00\x00"
	if string(got) != third {
		t.Fatalf("the state is written as\n%q, not as\n%q", got, third)
	}
	for _, data := range []string{first, second, third} {
		restored, err := RestoreState([]byte(data), log, s.options)
		if err != nil || restored.Digest() != s.Digest() {
			t.Fatalf("restore: %v", err)
		}
	}
}

func TestRestoreRefusesEveryTruncation(t *testing.T) {
	s, log := sampleState()
	data := s.AppendState(nil)
	for n := range data {
		if _, err := RestoreState(data[:n], log, Options{}); err == nil {
			t.Fatalf("%d of %d bytes are taken for a state", n, len(data))
		}
	}
	if _, err := RestoreState(append(data, 0), log, Options{}); err == nil {
		t.Fatal("a byte too many is accepted")
	}
}

func TestRestoreRefusesImpossibleStates(t *testing.T) {
	log := denseLog{n: 5}
	// changed encodes a consumer without acks that has three unconfirmed deliveries.
	changed := func(change func(*State)) []byte {
		s := New(Params{ID: 1, Name: "C", Config: &jsapi.ConsumerConfig{}}, log, 1)
		s.Deliver(&Batch{Time: 1, Out: &effect.List{}, Rules: rules.Latest}, Request{Count: 3})
		change(s)
		return s.AppendState(nil)
	}
	if _, err := RestoreState(changed(func(*State) {}), log, Options{}); err != nil {
		t.Fatal(err)
	}

	// Once all is confirmed, the state ends in zeros. So each further zero adds an empty field of a later version.
	relabelled := func(version byte, fields int) []byte {
		data := changed(func(s *State) { s.unconfirmed = unconfirmed{} })
		data[0] = version
		return append(data, make([]byte, fields)...)
	}
	for _, c := range []struct {
		name string
		data []byte
	}{
		{"an unknown version", relabelled(codecVersionUnconfirmed+1, 1)},
		{"an empty list of unconfirmed deliveries", relabelled(codecVersionUnconfirmed, 4)},
		{"more unconfirmed deliveries than deliveries", changed(func(s *State) { s.delivered.Consumer, s.floor.Consumer = 2, 2 })},
		{"an unconfirmed message beyond the last delivery", changed(func(s *State) { s.unconfirmed.seqs[2]++ })},
		{"a selected message beyond all sequences", changed(func(s *State) { s.skip = newSkipList([]uint64{4, 1 << 63}) })},
	} {
		if _, err := RestoreState(c.data, log, Options{}); !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: got %v", c.name, err)
		}
	}
}

func TestRestoreRefusesAnImpossibleCountOfInterruptedDeliveries(t *testing.T) {
	s, log := sampleState()
	data := s.AppendState(nil)
	const delivered = "\x01\x01\xc8\x01\x01" // the first pending message, up to its delivery count of 1
	for interrupted, valid := range []bool{0: false, 1: true, 2: false} {
		changed := bytes.Replace(data, []byte(delivered), append([]byte(delivered), encodedInterrupted, byte(interrupted)), 1)
		if _, err := RestoreState(changed, log, Options{}); valid && err != nil || !valid && !errors.Is(err, ErrMalformed) {
			t.Errorf("%d of 1 deliveries are interrupted: got %v", interrupted, err)
		}
	}
}

// The reasons follow two parts that are otherwise left out when they are empty.
func TestProgressEncodesReasonsWithoutDelays(t *testing.T) {
	pending := []Outstanding{{Seq: 1, ConsumerSeq: 1, Deliveries: 1}, {Seq: 2, ConsumerSeq: 2, Deliveries: 1}}
	terminated := Progress{Pending: pending, Terminated: []uint64{2}, Reasons: map[uint64]string{2: "declined"}}
	for _, c := range []struct{ written, want Progress }{
		{written: terminated, want: terminated},
		{written: Progress{Pending: pending, Reasons: terminated.Reasons}, want: Progress{Pending: pending}},
	} {
		if got, err := ParseProgress(c.written.AppendBinary(nil)); err != nil || !reflect.DeepEqual(got, c.want) {
			t.Errorf("%+v is read as %+v: %v", c.written, got, err)
		}
	}
}

func FuzzRestoreState(f *testing.F) {
	s, log := sampleState()
	f.Add(s.AppendState(nil))
	f.Add([]byte{codecVersion})
	f.Fuzz(func(t *testing.T, data []byte) {
		restored, err := RestoreState(data, log, Options{Stream: "S"})
		if err != nil {
			return
		}
		again := restored.AppendState(nil)
		second, err := RestoreState(again, log, Options{Stream: "S"})
		if err != nil || !bytes.Equal(second.AppendState(nil), again) {
			t.Fatalf("what was read can not be written and read again: %v", err)
		}
	})
}

// TestDigestCoversEveryPart changes one part of the state at a time.
func TestDigestCoversEveryPart(t *testing.T) {
	changes := map[string]func(s *State, b *Batch){
		"cursor and pending": func(s *State, b *Batch) { s.Deliver(b, Request{Count: 1}) },
		"ack":                func(s *State, b *Batch) { s.Ack(b, Delivery{StreamSeq: 6}) },
		"nak":                func(s *State, b *Batch) { s.Nak(b, Delivery{StreamSeq: 6, ConsumerSeq: 6}, 0) },
		"progress":           func(s *State, b *Batch) { s.Progress(b, Delivery{StreamSeq: 6}) },
		"count":              func(s *State, b *Batch) { s.Removed(b, 9, true, Deleted) },
		"release":            func(s *State, b *Batch) { s.Release(b, Delivery{StreamSeq: 3, Deliveries: 2}) },
	}
	for name, change := range changes { // order-free: each change is tried on its own state
		s, _ := sampleState()
		before := s.Digest()
		change(s, &Batch{Time: 300, Index: 2, Out: &effect.List{}})
		if s.Digest() == before {
			t.Errorf("the digest does not change with %s", name)
		}
	}
}

func TestAckReplySizeIsThatOfTheReply(t *testing.T) {
	s := New(Params{ID: 1, Name: "consumer", Config: explicit(), Options: Options{Stream: "stream"}}, denseLog{n: 5}, 1)
	for _, r := range []jsapi.AckReply{
		{Delivered: 1, StreamSeq: 9, ConsumerSeq: 10, TimeNanos: 0, Pending: 0},
		{Delivered: 99, StreamSeq: 1 << 63, ConsumerSeq: 100, TimeNanos: 1_700_000_000_123_456_789, Pending: 12345},
		{Delivered: 1, StreamSeq: 1, ConsumerSeq: 1, TimeNanos: -5, Pending: 1},
	} {
		full := r
		full.Stream, full.Consumer = "stream", "consumer"
		if got, want := s.replySize(&r), len(jsapi.AppendAckReply(nil, &full)); got != want {
			t.Errorf("%+v: size %d, want %d", r, got, want)
		}
	}
}
