package backup

import (
	"bytes"
	"slices"
	"testing"

	"weir/disk/msgstore"
	"weir/model/archive"
	"weir/model/jsapi"
	"weir/node/event"
	"weir/node/internal/step"
)

// client is a World with one subscribed client. Disk operations complete when the test calls done.
type client struct {
	step     step.Context
	received []Message
	ordered  *event.Op
	done     func(*event.Completion)

	congested bool
	drops     int // the number of the message that is dropped, from 1
}

func (c *client) Publish(_ string, m *Message) bool {
	if c.drops--; c.drops == 0 {
		return false
	}
	c.received = append(c.received, *m)
	return true
}

func (c *client) Shared() bool                                     { return true }
func (c *client) Congested(_, _ string) bool                       { return c.congested }
func (c *client) HasInterest(_, _ string) bool                     { return true }
func (c *client) Watch(_, _ string, _ uint64) bool                 { return true }
func (c *client) Unwatch(uint64)                                   {}
func (c *client) Listen(_, _ string, _ uint64)                     {}
func (c *client) Unlisten(uint64)                                  {}
func (c *client) Submit(o *event.Op, done func(*event.Completion)) { c.ordered, c.done = o, done }

func TestBackupKeepsToTheWindowAndTimesOut(t *testing.T) {
	c := &client{}
	d := New(c, &c.step)
	var ended error
	d.Send(&Backup{
		View: msgstore.NewIndex(msgstore.IndexOptions{Volatile: true}).View(), ChunkBytes: chunkBytesMin, WindowBytes: 2 * chunkBytesMin,
		Began: func(error) {}, Ended: func(err error) { ended = err }, Current: func() bool { return true },
	})
	d.Received(d.last, &Message{}) // an ack in advance must not widen the window
	if c.done(&event.Completion{Data: make([]byte, 10*chunkBytesMin)}); len(c.received) != 2 {
		t.Fatalf("sent %d chunks into a window of 2", len(c.received))
	}
	if d.Received(d.last, &Message{}); len(c.received) != 3 {
		t.Fatalf("sent %d chunks after one ack, want 3", len(c.received))
	}
	c.step.Mono += ackNanos
	d.Tick()
	if last := c.received[len(c.received)-1]; ended == nil || !bytes.Contains(last.Header, []byte("408 No Flow Response")) {
		t.Errorf("ended with %v and header %q", ended, last.Header)
	}
}

func TestBrokenRestoreFailsOnceAndIsForgotten(t *testing.T) {
	for _, test := range []struct {
		name   string
		chunks []Message
	}{
		{"silence", nil},
		{"no reply subject", []Message{{Payload: []byte("x")}}},
		{"empty archive", []Message{{Reply: "r"}}},
		{"no flow control", slices.Repeat([]Message{{Reply: "r", Payload: []byte("x")}}, waitingChunksMax+1)},
	} {
		c := &client{}
		d := New(c, &c.step)
		var ends []error
		if _, err := d.Receive(&Restore{Group: 7, End: func(why error, _ int64, _ string) { ends = append(ends, why) }}); err != nil {
			t.Fatal(err)
		}
		for _, chunk := range test.chunks {
			d.Received(d.last, &chunk)
		}
		c.step.Mono += stallNanos
		if d.Tick(); len(ends) != 1 || ends[0] == nil || d.Restores(7) {
			t.Errorf("%s: ended with %v; still restoring: %v", test.name, ends, d.Restores(7))
		}
	}
}

func TestOneAccountCannotTakeAllSessions(t *testing.T) {
	d := New(&client{}, &step.Context{})
	for range SessionsMax {
		_, _ = d.Receive(&Restore{Account: "greedy"}) // the later ones are refused
	}
	if _, err := d.Receive(&Restore{Account: "other"}); err != nil {
		t.Error(err)
	}
}

func TestRestoreStopsAtAnImmediateRefusal(t *testing.T) {
	c := &client{}
	d := New(c, &c.step)
	ends := 0
	if _, err := d.Receive(&Restore{
		Apply: func(_ []byte, done func(*jsapi.Error)) { done(jsapi.CodeStreamOffline.Err()) },
		End:   func(error, int64, string) { ends++ },
	}); err != nil {
		t.Fatal(err)
	}
	d.Received(d.last, &Message{Reply: "r", Payload: []byte("x")})
	c.ordered.Unpack.Batch.State = &archive.State{StreamState: jsapi.StreamState{FirstSeq: 1}}
	if c.done(&event.Completion{}); ends != 1 || len(c.received) != 0 {
		t.Errorf("ended %d times and acknowledged %d chunks, want 1 and 0", ends, len(c.received))
	}
}
