package mirror

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/command"
	"weir/model/jsapi"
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
		a := w.server(1).copier.followers[m.group][0].external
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

func TestFlowSubjectsAroundTheirBound(t *testing.T) {
	const prefix = "$JS.FC.O.C."
	for n := flowSubjectBytesMax - 1; n <= flowSubjectBytesMax+1; n++ {
		to := prefix + strings.Repeat("x", n-len(prefix))
		for _, m := range []*bridge.Message{{Reply: []byte(to)}, {Header: []byte("NATS/1.0 100\r\nNats-Consumer-Stalled: " + to + "\r\n\r\n")}} {
			a := &external{f: &follower{config: foreignMirror("").Mirror}, consumer: "C"}
			if newWorld().server(1).copier.handleStatus(a, m); (a.flowReply == to) != (n <= flowSubjectBytesMax) {
				t.Errorf("of a subject of %d bytes, %d are kept for the response", n, len(a.flowReply))
			}
		}
	}
}

// fedWorld has an interest stream O, and a stream M that copies it through the given number of feeds.
func fedWorld(t *testing.T, feeds int) *fakeWorld {
	w := newWorld()
	w.create(&jsapi.StreamConfig{Name: "O", Subjects: []string{"*"}, Retention: jsapi.InterestRetention, MaxConsumers: -1}, 1)
	config := &jsapi.StreamConfig{Name: "M"}
	for i := range feeds {
		config.Sources = append(config.Sources, &jsapi.StreamSource{Name: "O", FilterSubject: fmt.Sprint("s", i)})
	}
	w.create(config, 1)
	if w.settle(); len(w.byName("O").machine.Consumers()) > 32 {
		t.Errorf("%d sources have begun at once", len(w.byName("O").machine.Consumers()))
	}
	w.tick(1e8)
	if w.settle(); len(w.byName("O").machine.Consumers()) != feeds {
		t.Fatalf("the origin has %d of %d feeds", len(w.byName("O").machine.Consumers()), feeds)
	}
	return w
}

// A feed that is forgotten would keep the messages of its origin for ever. One stream can have more sources than abandonedMax.
func TestAbandonedFeedsAroundTheirBound(t *testing.T) {
	for _, c := range []struct{ stale, feeds int }{{0, abandonedMax}, {0, abandonedMax + 1}, {abandonedMax - 1, 2}, {abandonedMax + 1, 1}} {
		w := fedWorld(t, c.feeds)
		origin, next := w.byName("O"), w.server(2).copier
		for i := range c.stale { // a follower also hears of feeds that the leader has removed, or never made
			next.Abandoned(origin.group, jsapi.CopyConsumer{Name: fmt.Sprint("gone", i)})
		}
		if n := len(next.feeds.abandoned[origin.group]); n > abandonedMax {
			t.Errorf("%+v: %d names are remembered", c, n)
		}
		w.lead("O", 0)
		w.remove("M")
		w.lead("O", 2)
		if w.settle(); len(origin.machine.Consumers()) > 0 || len(next.feeds.abandoned) > 0 {
			t.Errorf("%+v: %d feeds are left", c, len(origin.machine.Consumers()))
		}
		follower := w.server(3).copier
		if follower.Deleted(origin.group); len(follower.feeds.abandoned) > 0 {
			t.Errorf("%+v: a follower remembers the feeds of a deleted origin", c)
		}
	}
}
