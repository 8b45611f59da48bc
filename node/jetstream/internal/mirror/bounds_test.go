package mirror

import (
	"strings"
	"testing"

	"weir/model/command"
	"weir/node/broker/bridge"
)

func TestBufferedBytesAroundTheirBound(t *testing.T) {
	payload := make([]byte, keptBytesMax)
	for n := keptBytesMax - 1; n <= keptBytesMax+1; n++ {
		w := newWorld()
		w.external = foreign{first: 1}
		w.create(foreignMirror(""), 1)
		w.settle()
		m := w.byName("M")
		a := w.server(1).copier.followers(m.group)[0].external
		a.withoutFlow = true
		overhead := len(command.Append(nil, &command.Command{
			Kind: command.Copy, Origin: command.Origin{Incarnation: a.incarnation, Seq: 1, Time: 10}, Subject: []byte("a"), Payload: payload,
		})) - len(payload)
		w.external.subjects, w.external.payload = []string{"a", "a"}, payload[:n-overhead]
		w.external.deliver()
		if connected := a.unsubscribe != nil; a.keptBytes != n || connected != (n < keptBytesMax) {
			t.Errorf("with %d of %d bytes in the buffer the follower is connected: %t", a.keptBytes, n, connected)
		}
		w.external.payload = nil
		w.settle()
		if w.tick(10e9); len(m.stored) != 2 || len(m.stored[1].Payload) != n-overhead || a.keptBytes != 0 {
			t.Errorf("%d bytes: the mirror holds %d of 2 messages, and %d bytes stay in the buffer", n, len(m.stored), a.keptBytes)
		}
	}
}

func TestBufferTakesAWindowWhileTheServerHasRoom(t *testing.T) {
	for _, c := range []struct {
		own, all  int
		overflows bool
	}{
		{windowBytesMax - 1, allKeptBytesMax - 1, false},
		{windowBytesMax, windowBytesMax, true},
		{keptBytesMax - 1, allKeptBytesMax, false},
		{keptBytesMax, allKeptBytesMax, true},
	} {
		copier := Copier{keptBytes: c.all}
		if copier.overflows(&external{keptBytes: c.own}) != c.overflows {
			t.Errorf("want %+v", c)
		}
	}
}

func TestFlowSubjectsAroundTheirBound(t *testing.T) {
	const prefix = "$JS.FC.O.C."
	for n := flowSubjectBytesMax - 1; n <= flowSubjectBytesMax+1; n++ {
		to := prefix + strings.Repeat("x", n-len(prefix))
		for _, m := range []*bridge.Message{{Reply: []byte(to)}, {Header: []byte("NATS/1.0 100\r\nNats-Consumer-Stalled: " + to + "\r\n\r\n")}} {
			a := &external{f: &follower{config: foreignMirror("").Mirror}, name: "C"}
			if newWorld().server(1).copier.handleStatus(a, m); (a.flow.reply == to) != (n <= flowSubjectBytesMax) {
				t.Errorf("of a subject of %d bytes, %d are kept for the response", n, len(a.flow.reply))
			}
		}
	}
}
