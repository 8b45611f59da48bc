package broker

import (
	"testing"

	"weir/node/event"
)

// TestServersLearnOfAnAccountOneAfterTheOther adds an account by reloading one server after the other. A subscriber on the first gets
// messages published on the second, and both drop a session's interest when it ends.
func TestServersLearnOfAnAccountOneAfterTheOther(t *testing.T) {
	w := newNetwork(t, 2)
	w.linkAll()
	learn := func(at int) {
		b := w.servers[at].broker
		b.Serve(b.Add("N", false))
		w.settle(at)
	}
	learn(1)
	b := w.open(1, "n")
	w.send(b, "SUB x 1\r\nSUB y 2\r\nUNSUB 2\r\n")
	w.link(0, 1, false)
	w.linkAll()
	w.send(b, "SUB y 2\r\nUNSUB 2\r\n")
	learn(0)
	a := w.open(0, "n")
	w.send(a, "PUB x 1\r\n!\r\nPUB y 1\r\n!\r\n")
	b.expect(t, "MSG x 1 1\r\n!\r\n")
	w.send(b, "UNSUB 1\r\n")
	w.send(a, "PUB x 1\r\n!\r\n")
	b.expect(t, "")
	w.link(0, 1, false)
}

// TestRemovedAccountReturnsWithTheInterestOfOthers removes an account from one server while the other keeps a subscriber.
func TestRemovedAccountReturnsWithTheInterestOfOthers(t *testing.T) {
	w := newNetwork(t, 2)
	w.linkAll()
	here, there := w.servers[0].broker, w.servers[1].broker
	here.Serve(here.Add("N", false))
	there.Serve(there.Add("N", false))
	subscriber := w.open(1, "n")
	w.send(subscriber, "SUB x 1\r\n")
	here.Account("N").Request(&event.Request{Subject: "q"}) // subscribes an inbox of the server
	w.settle(0)
	inbox := []byte(event.Replies + here.Sessions().Info.ServerID + ".1")
	if !there.Account("N").HasInterest(inbox) || !there.Account("N").InUse() {
		t.Fatal("the other server lacks the inbox or the subscriber")
	}

	here.Remove(here.Account("N"))
	w.settle(0)
	if there.Account("N").HasInterest(inbox) {
		t.Error("the interest of the removed account was not withdrawn")
	}

	here.Serve(here.Add("N", false))
	w.send(w.open(0, "n"), "PUB x 1\r\n!\r\n")
	subscriber.expect(t, "MSG x 1 1\r\n!\r\n")
	w.link(0, 1, false) // asserts that the counts of interest add up
	w.linkAll()
}
