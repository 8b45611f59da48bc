package session

import (
	"bytes"
	"fmt"
	"testing"

	"weir/node/event"
	"weir/node/internal/budget"
	"weir/transport/wire"
)

// subscriber returns a session that receives what it publishes to "x".
func subscriber(memory budget.Budget, pendingBytesMax int) (*broker, *Session) {
	b, config := newBroker(), testConfig()
	config.Budget, config.PendingBytesMax = memory, pendingBytesMax
	c := b.open(1, config)
	b.send(c, []byte("CONNECT {\"verbose\":false}\r\nSUB x 1\r\n"))
	return b, c.session
}

// deliverMegabyte has a subscriber get distinct messages of a size in one step, and returns their encoding.
func deliverMegabyte(s *Session, size int) (encoded []byte) {
	for n := 0; len(encoded) < 1<<20; n++ {
		payload := bytes.Repeat([]byte{byte(n)}, size)
		s.Handle(&wire.Op{Kind: wire.KindPub, Subject: []byte("x"), Payload: payload})
		encoded = fmt.Appendf(encoded, "MSG x 1 %d\r\n%s\r\n", size, payload)
	}
	return encoded
}

func TestLargeOutputKeepsItsBytesAndOrders(t *testing.T) {
	for _, size := range []int{100, 64 << 10, bufferBytes / 2, bufferBytes + 1} {
		b, s := subscriber(0, 64<<20)
		want := deliverMegabyte(s, size)
		if s.PendingBytes() != len(want) {
			t.Errorf("size %d: %d of %d bytes are pending", size, s.PendingBytes(), len(want))
		}
		s.Read(event.Paused)
		s.Close(wire.ServerShutdown, "")

		var out event.Outputs
		b.outbox.Flush(&out)

		var got []byte
		for i, o := range out.Conns {
			got = append(got, o.Bytes...)
			first, last := i == 0, i == len(out.Conns)-1
			if o.Close != last || (o.Reading == event.Paused) != first || !bytes.HasPrefix(o.Bytes, []byte("MSG ")) {
				t.Errorf("size %d: buffer %d of %d begins with %.4q; close: %v, reading: %v", size, i, len(out.Conns), o.Bytes, o.Close, o.Reading)
			}
		}
		if !bytes.Equal(got, want) || s.PendingBytes() != len(want) {
			t.Errorf("size %d: got %d bytes, of which %d are pending; want the %d sent", size, len(got), s.PendingBytes(), len(want))
		}
	}
}

func TestLargeOutputReusesBuffersThatTheHostKeeps(t *testing.T) {
	for _, memory := range []budget.Budget{0, 100 << 20} {
		b, s := subscriber(memory, 64<<20)
		known := map[*byte]bool{}
		for round := range 5 {
			deliverMegabyte(s, 4<<10)
			var out event.Outputs
			b.outbox.Flush(&out)

			for _, o := range out.Conns {
				if round == 4 && !known[&o.Bytes[0]] {
					t.Errorf("memory limit %d: a new buffer of %d bytes", memory, cap(o.Bytes))
				}
				known[&o.Bytes[0]] = true
				if cap(o.Bytes) <= memory.Fit(budget.SpareBuffer, bufferBytes) {
					out.Spare = append(out.Spare, o.Bytes)
				}
			}
			b.outbox.Flush(&out)
		}
	}
}

func TestSlowConsumerGetsNoneOfALargeOutput(t *testing.T) {
	b, s := subscriber(0, 3*bufferBytes)
	deliverMegabyte(s, 4<<10)

	var out event.Outputs
	b.outbox.Flush(&out)

	if o := out.Conns[0]; len(out.Conns) != 1 || len(o.Bytes) > 0 || !o.Abort || o.Reason != wire.SlowConsumerPendingBytes {
		t.Errorf("%d outputs; the first has %d bytes, abort: %v, reason: %v", len(out.Conns), len(o.Bytes), o.Abort, o.Reason)
	}
}
