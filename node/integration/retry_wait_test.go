package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"weir/model/rules"
	"weir/node/engine"
	"weir/node/event"
)

// hangingRig has a stream S whose duplicate window and max_age are five seconds, on a disk that a test can stop.
type hangingRig struct{ *rig }

func newHangingRig(t *testing.T, change func(*engine.Config)) hangingRig {
	r := hangingRig{newRig(t, change).withClient()}
	r.mustAPI("STREAM.CREATE.S", `{"name":"S","subjects":["s"],"duplicate_window":5000000000,"max_age":5000000000}`)
	r.open(2, `"headers":true`)
	r.send(2, "SUB ack.* 1\r\n")
	return r
}

func (r hangingRig) hang() {
	r.delays = func(c *event.Completion) bool { return c.Kind == event.Persist }
}

func (r hangingRig) resume() {
	delayed := r.delayed
	r.delays, r.delayed = nil, nil
	r.node.StepAll(delayed)
	r.settle()
	r.wait(int64(10 * time.Millisecond))
}

// publish sends a message with an ID. Its PubAck goes to a subject with the given name.
func (r hangingRig) publish(name, id string, size int) {
	r.send(2, hpubWith("s", "ack."+name, "Nats-Msg-Id: "+id, strings.Repeat("x", size)))
}

// expect checks which of the publishes, by their names, have been acknowledged as duplicates, and which as new messages.
func (r hangingRig) expect(duplicates map[string]bool) {
	r.t.Helper()
	got := r.read(2)
	for name, want := range duplicates {
		_, ack, _ := strings.Cut(got, "MSG ack."+name+" ")
		ack, _, _ = strings.Cut(ack, "}")
		if !strings.Contains(ack, `"seq"`) || strings.Contains(ack, "error") || strings.Contains(ack, "duplicate") != want {
			r.t.Errorf("the publish %q is answered with %q, want a duplicate: %t", name, ack, want)
		}
	}
}

func TestARetryIsRecognizedHoweverLongItWaitsForTheDisk(t *testing.T) {
	for _, c := range []struct {
		name string
		// syncedFirst is set if the disk hangs only after it has synced the original.
		syncedFirst bool
		// between is the number of large messages ahead of the retry. Each has an entry of its own, which evicts expired IDs.
		between int
	}{
		{name: "the original waits too"},
		{name: "the original is stored", syncedFirst: true},
		{name: "behind other entries", between: 20},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newHangingRig(t, nil)
			if !c.syncedFirst {
				r.hang()
			}
			r.publish("original", "a", 1)
			r.hang()
			r.publish("other", "b", 1)
			for i := range c.between {
				r.publish("large", fmt.Sprint(i), 64<<10)
			}
			r.pass(2)
			r.publish("retry", "a", 1)
			r.pass(10)
			r.resume()

			// The window has not become longer for a publish that arrives after it.
			r.publish("reuse", "a", 1)
			r.wait(int64(10 * time.Millisecond))
			r.expect(map[string]bool{"original": false, "other": false, "retry": true, "reuse": false})
		})
	}
}

func TestAPublishThatWaitsForTheDiskKeepsItsLifetimeAndItsWindow(t *testing.T) {
	r := newHangingRig(t, nil)
	r.publish("old", "a", 1)
	r.pass(6)
	r.hang()
	r.publish("other", "b", 1)
	r.publish("reuse", "a", 1)
	r.pass(10)
	r.resume()
	r.pass(4)
	r.publish("retry", "a", 1)
	r.wait(int64(10 * time.Millisecond))
	r.expect(map[string]bool{"reuse": false, "retry": true})
	if info := r.mustAPI("STREAM.INFO.S", ""); !strings.Contains(info, `"messages":1,`) {
		t.Errorf("four seconds after it has stored a message, the stream is %s", info)
	}
}

func TestAnIDIsFreeAfterItsWindowAlthoughEarlierPublishesStillWait(t *testing.T) {
	r := newHangingRig(t, nil)
	r.publish("original", "a", 1)
	r.hang()
	for _, id := range []string{"b", "c", "d", "e"} {
		r.publish(id, id, 1)
	}
	r.pass(8)
	r.publish("reuse", "a", 1)
	r.resume()
	r.expect(map[string]bool{"original": false, "e": false, "reuse": false})
}

// The previous release could not read an entry that names its wait.
func TestAPinnedServerCountsTheWaitOfARetry(t *testing.T) {
	r := newHangingRig(t, func(c *engine.Config) { c.HoldVersion = rules.Previous })
	r.hang()
	r.publish("original", "a", 1)
	r.publish("retry", "a", 1)
	r.pass(10)
	r.resume()
	r.expect(map[string]bool{"original": false, "retry": false})
}
