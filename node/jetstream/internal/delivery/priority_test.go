package delivery

import (
	"slices"
	"strings"
	"testing"
	"time"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/sim/plants"
)

// grouped returns a world with a consumer of the policy, and clients that listen to "a" and "b".
func grouped(policy jsapi.PriorityPolicy) *fakeWorld {
	w := newWorld()
	w.createConsumer(1, &jsapi.ConsumerConfig{
		Name: "C", AckPolicy: jsapi.AckExplicit, AckWait: time.Hour, PriorityPolicy: policy, PriorityGroups: []string{"g"},
		PriorityTimeout: time.Minute,
	})
	w.listen("a", 1)
	w.listen("b", 1)
	return w
}

func (w *fakeWorld) pull(inbox, body string) {
	w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: inbox, Body: []byte(body)})
	w.commit()
}

// took returns the deliveries since the last call, by inbox: "a" for a message, "a 423" for a status.
func (w *fakeWorld) took() string {
	var all []string
	for i := range w.sent {
		text := w.sent[i].to
		if m := &w.sent[i]; m.reply == "" {
			text += " " + m.header[len("NATS/1.0 "):len("NATS/1.0 423")]
		}
		all = append(all, text)
	}
	w.sent = nil
	return strings.Join(all, ", ")
}

func expect(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Fatalf("got %q, want %q", got, want)
	}
}

func TestOverflowIsServedWhileEnoughWaits(t *testing.T) {
	w := grouped(jsapi.PriorityOverflow)
	w.pull("a", `{"batch":9,"group":"g","min_pending":3}`)
	w.publish(fakeMessage{subject: "s"})
	w.publish(fakeMessage{subject: "s"})
	w.commit()
	expect(t, w.took(), "")
	w.publish(fakeMessage{subject: "s"})
	w.publish(fakeMessage{subject: "s"})
	w.commit()
	expect(t, w.took(), "a, a") // then two are left, which is below the threshold
	w.pull("b", `{"batch":1,"group":"g"}`)
	expect(t, w.took(), "b")
	w.pull("b", `{"batch":1,"group":"g","min_ack_pending":3}`)
	expect(t, w.took(), "b")
}

func TestMostUrgentRequestIsServedFirst(t *testing.T) {
	w := grouped(jsapi.PriorityPrioritized)
	w.pull("a", `{"batch":2,"group":"g","priority":5}`)
	w.pull("b", `{"batch":1,"group":"g","priority":1}`)
	for range 3 {
		w.publish(fakeMessage{subject: "s"})
	}
	w.commit()
	expect(t, w.took(), "b, a, a")
}

func TestOneClientIsPinned(t *testing.T) {
	w := grouped(jsapi.PriorityPinnedClient)
	w.pull("a", `{"batch":2,"group":"g"}`)
	w.pull("b", `{"batch":9,"group":"g"}`)
	w.publish(fakeMessage{subject: "s"})
	w.publish(fakeMessage{subject: "s"})
	w.commit()
	id := header.Get([]byte(w.sent[0].header), header.PinID)
	if len(id) == 0 || string(header.Get([]byte(w.sent[1].header), header.PinID)) != string(id) {
		t.Fatalf("pin ids in %q and %q", w.sent[0].header, w.sent[1].header)
	}
	expect(t, w.took(), "a, a")

	w.publish(fakeMessage{subject: "s"})
	w.commit()
	expect(t, w.took(), "") // the client that is pinned has not asked for it
	w.pull("a", `{"group":"g","id":"other"}`)
	expect(t, w.took(), "a 423")
	w.tick(int64(50 * time.Second))
	w.pull("a", `{"group":"g","id":"`+string(id)+`"}`)
	expect(t, w.took(), "a")

	w.tick(int64(50 * time.Second)) // asking has prolonged the pin
	w.publish(fakeMessage{subject: "s"})
	w.commit()
	expect(t, w.took(), "")
	w.pull("a", `{"group":"g","id":"`+string(id)+`","expires":3600000000000,"batch":5}`)
	w.dispatcher.Unpin(w.now, testGroup, 1, "g")
	w.commit()
	w.publish(fakeMessage{subject: "s"})
	w.commit()
	expect(t, w.took(), "a, a 423, b")

	w.tick(int64(2 * time.Minute))
	if pinned, _ := w.dispatcher.Pin(testGroup, 1); pinned != "" {
		t.Fatalf("%s is pinned after its time", pinned)
	}
	if want := []string{"pinned g", "unpinned g admin", "pinned g", "unpinned g timeout"}; !slices.Equal(w.pins, want) {
		t.Fatalf("reported %q", w.pins)
	}
}

// TestPlantedSecondPinIsFound has two clients served by a consumer that pins one.
func TestPlantedSecondPinIsFound(t *testing.T) {
	plants.Put(t, "two-pinned")
	w := grouped(jsapi.PriorityPinnedClient)
	w.pull("a", `{"batch":1,"group":"g"}`)
	w.pull("b", `{"batch":9,"group":"g"}`)
	w.publish(fakeMessage{subject: "s"})
	w.publish(fakeMessage{subject: "s"})
	w.commit()
	if got := w.took(); got == "a" {
		t.Errorf("not found: only the pinned client was served")
	}
}

// A request that is dismissed while its delivery is being committed gets nothing after its final status.
func TestDismissedRequestGetsNoMessage(t *testing.T) {
	w := newWorld()
	w.createConsumer(1, &jsapi.ConsumerConfig{Name: "C", AckPolicy: jsapi.AckExplicit, AckWait: time.Hour})
	w.listen("a", 1)
	w.publish(fakeMessage{subject: "s"})
	w.commit()
	w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "a", Body: []byte(`{"batch":2,"max_bytes":1000}`)})
	if w.dispatcher.Flush(w.now); len(w.entry) == 0 {
		t.Fatal("no delivery is proposed")
	}
	w.shutdown()
	w.commit()
	expect(t, w.took(), "a 409")
}

func TestMinAckPendingCountsOnlyRunsThatWereDelivered(t *testing.T) {
	for _, c := range []struct{ maxBytes, want string }{{"1", "a 409"}, {"1000", "a, a 409, b"}} {
		w := grouped(jsapi.PriorityOverflow)
		w.pull("a", `{"batch":1,"group":"g","max_bytes":`+c.maxBytes+`}`)
		w.pull("b", `{"batch":1,"group":"g","min_ack_pending":1}`)
		w.publish(fakeMessage{subject: "s"})
		w.publish(fakeMessage{subject: "s"})
		w.commit()
		expect(t, w.took(), c.want)
	}
}
