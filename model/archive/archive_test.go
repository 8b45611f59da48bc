package archive

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/spec/gate"
)

// content is a decoded archive.
type content struct {
	state     jsapi.StreamState
	consumers []Consumer
	messages  []Message
}

func draw(rng *rand.Rand) content {
	var c content
	seq := rng.Uint64N(5)
	c.state.FirstSeq = seq + 1
	for range rng.IntN(40) {
		seq += 1 + rng.Uint64N(3)
		m := Message{Seq: seq, Time: int64(rng.Uint64()), Subject: fmt.Appendf(nil, "a.%d", rng.IntN(9))}
		m.Header = bytes.Repeat([]byte("h"), rng.IntN(2)*rng.IntN(50))
		m.Payload = bytes.Repeat([]byte{byte(seq)}, rng.IntN(1+rng.IntN(1+rng.IntN(20_000))))
		c.messages = append(c.messages, m)
	}
	c.state.LastSeq, c.state.Msgs = seq+rng.Uint64N(3), uint64(len(c.messages))
	for i := range rng.IntN(3) {
		p := consumer.Progress{Delivered: consumer.Position{Consumer: 90, Stream: seq}, AckFloor: consumer.Position{Consumer: 3, Stream: 2}}
		for at := range uint64(rng.IntN(20)) {
			p.Pending = append(p.Pending, consumer.Outstanding{Seq: 3 + 2*at, ConsumerSeq: 4 + at, Time: -int64(at), Due: rng.Int64N(2) * 99, Deliveries: rng.Uint64N(4)})
		}
		if rng.IntN(2) == 0 {
			p.Exhausted = append(p.Exhausted, consumer.Outstanding{Seq: 2, Deliveries: 5})
			p.Terminated = []uint64{3}
			p.SetReason(3, "not UTF-8: \xff")
		}
		name := fmt.Sprintf("c%d", i)
		c.consumers = append(c.consumers, Consumer{Name: name, Config: &jsapi.ConsumerConfig{Name: name, AckPolicy: jsapi.AckExplicit}, Progress: p})
	}
	c.state.Consumers = len(c.consumers)
	return c
}

func (c *content) encode() []byte {
	plain := (&State{StreamState: c.state, Time: 5}).Append(nil)
	for i := range c.consumers {
		plain = AppendConsumer(plain, &c.consumers[i], 5)
	}
	for i := range c.messages {
		plain = AppendMessage(plain, &c.messages[i])
	}
	return AppendFrames(AppendFrameStart(nil), AppendEnd(plain))
}

// decode reads an archive that comes in pieces of random sizes.
func decode(data []byte, rng *rand.Rand) (c content, err error) {
	var r Reader
	for {
		b, err := r.Read()
		if err != nil {
			return c, err
		}
		if b.State != nil {
			c.state = b.State.StreamState
		}
		c.consumers = append(c.consumers, b.Consumers...)
		for _, m := range b.Messages {
			m.Subject, m.Header, m.Payload = bytes.Clone(m.Subject), bytes.Clone(m.Header), bytes.Clone(m.Payload)
			c.messages = append(c.messages, m)
		}
		if b.More {
			continue
		}
		if len(data) == 0 {
			return c, r.Complete()
		}
		n := min(len(data), 1+rng.IntN(1+rng.IntN(20_000)))
		r.Feed(data[:n])
		data = data[n:]
	}
}

func (c *content) equal(o *content) bool {
	if len(c.messages) != len(o.messages) || !reflect.DeepEqual(c.state, o.state) || !reflect.DeepEqual(c.consumers, o.consumers) {
		return false
	}
	for i := range c.messages {
		a, b := &c.messages[i], &o.messages[i]
		if a.Seq != b.Seq || a.Time != b.Time || !bytes.Equal(a.Subject, b.Subject) || !bytes.Equal(a.Header, b.Header) ||
			!bytes.Equal(a.Payload, b.Payload) {
			return false
		}
	}
	return true
}

func TestArchivesReadBackAsWritten(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 1))
		want := draw(rng)
		got, err := decode(want.encode(), rng)
		if err != nil || !got.equal(&want) {
			t.Fatalf("seed %d: %v, read\n%+v\nwant\n%+v", seed, err, got.state, want.state)
		}
	}
}

// TestDamagedArchivesAreRefused cuts archives off and changes bits of them. A changed bit may leave what is compressed as it was.
func TestDamagedArchivesAreRefused(t *testing.T) {
	for seed := range uint64(600) {
		rng := rand.New(rand.NewPCG(seed, 2))
		want := draw(rng)
		data := want.encode()
		if rng.IntN(2) == 0 {
			data = data[:rng.IntN(len(data))]
		} else {
			data[rng.IntN(len(data))] ^= 1 << rng.IntN(8)
		}
		if got, err := decode(data, rng); !errors.Is(err, ErrMalformed) && (err != nil || !got.equal(&want)) {
			t.Fatalf("seed %d: %v, read %d messages of %d", seed, err, len(got.messages), len(want.messages))
		}
	}
}

// FuzzReader reads arbitrary entries: whatever a client sends, reading ends with an archive or ErrMalformed.
func FuzzReader(f *testing.F) {
	for seed := range uint64(5) {
		c := draw(rand.New(rand.NewPCG(seed, 3)))
		if len(c.messages) > 3 {
			c.messages = c.messages[:3]
		}
		plain := (&State{StreamState: c.state, Time: 5}).Append(nil)
		for i := range c.consumers {
			plain = AppendConsumer(plain, &c.consumers[i], 5)
		}
		f.Add(AppendEnd(plain), true)
		f.Add(c.encode(), false)
	}
	f.Fuzz(func(t *testing.T, data []byte, plain bool) {
		if plain {
			data = AppendFrames(AppendFrameStart(nil), data)
		}
		if _, err := decode(data, rand.New(rand.NewPCG(1, 1))); err != nil && !errors.Is(err, ErrMalformed) {
			t.Fatal(err)
		}
	})
}

// TestDocumentsTakeMemoryInProportion reads documents that compress to almost nothing, and whose lists would take many times their size.
func TestDocumentsTakeMemoryInProportion(t *testing.T) {
	gate.Only(t, "moves a lot of data")

	list := func(item string) string { return strings.Repeat(item+",", settingBytesMax/(len(item)+1)) + item }
	for _, c := range []struct{ state, consumer string }{
		{state: `{"deleted":[` + list("0") + `],"lost":{"msgs":[` + list("0") + `]}}`},
		{state: `{"subjects":{` + list(`"":0`) + `}}`},
		{state: `{"weir_gathered":{` + list(`"":0`) + `}}`},
		{consumer: `{"state":{},"config":{"filter_subjects":[` + list(`""`) + `]}}`},
		{consumer: `{"state":{},"config":{"backoff":[` + list("0") + `]}}`},
	} {
		var before, after runtime.MemStats
		body := []byte(c.state + c.consumer)
		runtime.ReadMemStats(&before)
		if c.state != "" {
			_, _ = parseState(body, 1)
		} else {
			_, _ = parseConsumer("c", body, 1)
		}
		runtime.ReadMemStats(&after)
		if took := after.TotalAlloc - before.TotalAlloc; took > uint64(2*len(body)) {
			t.Errorf("%.40s: %d bytes take %d", body, len(body), took)
		}
	}
}
