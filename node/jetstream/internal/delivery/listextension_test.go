package delivery

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"weir/model/jsapi"
)

// openColdList begins a list of the given keys. Its deliveries are recorded, and wait for their reads.
func openColdList(stream string, keys ...string) *fakeWorld {
	w := newWorld()
	w.streamName = stream
	w.cold = true
	for _, key := range keys {
		w.publish(fakeMessage{subject: key})
	}

	w.listen("in", 1)
	config := natsJSReader(jsapi.DeliverByStartSequence)
	config.OptStartSeq = 1
	w.createConsumer(1, config)
	w.commit()
	return w
}

// overwrite replaces a message, as a put does in a bucket without a history.
func (w *fakeWorld) overwrite(seq uint64) {
	w.publish(fakeMessage{subject: w.stream.messages[seq-1].subject})
	w.remove(seq)
}

// readRound completes the reads that are under way, and applies the deliveries that are proposed then.
func (w *fakeWorld) readRound() {
	w.finishReads(func(int) int { return 0 })
	w.commit()
	w.tick(0)
}

func (w *fakeWorld) heartbeats() int { return strings.Count(w.history(), jsapi.StatusIdleHeartbeat) }

// listed returns the keys up to the first pending count of 0, and whether there was one.
func (w *fakeWorld) listed() (keys []string, ended bool) {
	for _, s := range w.sent {
		if s.subject == "" || !strings.HasPrefix(s.reply, "$JS.ACK.") {
			continue
		}
		keys = append(keys, s.subject)
		if strings.HasSuffix(s.reply, ".0") {
			return keys, true
		}
	}
	return keys, false
}

func TestListGoesOnToTheNewValueOfAKeyThatItHasMissed(t *testing.T) {
	for _, c := range []struct {
		name, stream string
		meanwhile    func(*fakeWorld)
		want         []string
	}{
		{name: "overwritten", stream: "KV_B", meanwhile: func(w *fakeWorld) { w.overwrite(2) }, want: []string{"a", "c", "b"}},
		{name: "last key overwritten", stream: "KV_B", meanwhile: func(w *fakeWorld) { w.overwrite(3) }, want: []string{"a", "b", "c"}},
		{
			name: "overwritten behind an update", stream: "KV_B", want: []string{"a", "c", "d", "b"},
			meanwhile: func(w *fakeWorld) {
				w.publish(fakeMessage{subject: "d"})
				w.commit()
				w.overwrite(2)
			},
		},
		{name: "expired", stream: "KV_B", meanwhile: func(w *fakeWorld) { w.remove(2) }, want: []string{"a", "c"}},
		{name: "only an update", stream: "KV_B", meanwhile: func(w *fakeWorld) { w.publish(fakeMessage{subject: "a"}) }, want: []string{"a", "b", "c"}},
		{name: "no bucket", stream: "S", meanwhile: func(w *fakeWorld) { w.overwrite(2) }, want: []string{"a", "c"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := openColdList(c.stream, "a", "b", "c")
			c.meanwhile(w)
			for range 3 {
				w.readRound()
			}

			keys, ended := w.listed()
			if diff := cmp.Diff(c.want, keys); diff != "" || !ended {
				t.Errorf("ended: %t; keys (-want +got):\n%s", ended, diff)
			}
			if w.heartbeats() > 0 {
				t.Errorf("a heartbeat has come early:%s", w.history())
			}
		})
	}
}

func TestListEndsAlthoughItMissesAKeyInEveryRound(t *testing.T) {
	w := openColdList("KV_B", "hot", "other")
	for range 2 * listExtensionsMax {
		last := w.stream.Last()
		w.overwrite(last - 1)
		w.publish(fakeMessage{subject: "other"})
		w.readRound()
	}

	if keys, ended := w.listed(); !ended || len(keys) != listExtensionsMax+1 {
		t.Errorf("ended: %t, after %q; want the end after %d extensions", ended, keys, listExtensionsMax)
	}
}

func TestExtendedListEndsAtOnceIfTheNewValueIsRemoved(t *testing.T) {
	for name, beforeRemoval := range map[string]func(*fakeWorld){
		"pending":  func(*fakeWorld) {},
		"proposed": func(w *fakeWorld) { w.dispatcher.Flush(w.now) },
		"recorded": (*fakeWorld).commit,
	} {
		t.Run(name, func(t *testing.T) {
			w := openColdList("KV_B", "a", "b", "c")
			w.overwrite(2)
			w.finishReads(func(int) int { return 0 })
			beforeRemoval(w)
			w.remove(4)
			for range 3 {
				w.readRound()
			}

			keys, _ := w.listed()
			if !cmp.Equal(keys, []string{"a", "c"}) || w.heartbeats() != 1 {
				t.Errorf("sent%s\nwant the keys a and c, and one heartbeat", w.history())
			}
		})
	}
}

// The next update shows the client a gap, from which it recovers. A heartbeat would end its list instead.
func TestNoHeartbeatEndsAnExtendedListThatHasLostItsLastDelivery(t *testing.T) {
	w := openColdList("KV_B", "a", "b", "c")
	w.overwrite(2)
	w.readRound()

	w.listen("in", 0)
	w.readRound()
	w.listen("in", 1)
	w.readRound()

	if keys, _ := w.listed(); !cmp.Equal(keys, []string{"a", "c"}) || w.heartbeats() > 0 {
		t.Errorf("sent%s\nwant the keys a and c, and no heartbeat", w.history())
	}
}
