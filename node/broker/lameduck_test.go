package broker

import (
	"strings"
	"testing"

	"weir/node/event"
	"weir/transport/wire"
)

// TestAnswersFollowAClientToItsNextServer has a server send its clients away while one waits for a response, and another has sent a request
// before it noticed.
func TestAnswersFollowAClientToItsNextServer(t *testing.T) {
	w := newNetwork(t, 3)
	w.linkAll()
	service := w.open(1, "a")
	w.send(service, "SUB service 1\r\n")
	a := w.open(0, "a")
	w.send(a, "SUB _INBOX.a.* 1\r\nSUB news 2\r\nPUB service _INBOX.a.1 0\r\n\r\n")
	w.step(0, event.Input{Kind: event.Part})
	w.send(a, "PUB service _INBOX.a.2 0\r\n\r\n")
	if got := service.read(); strings.Count(got, "MSG service 1 _INBOX.a.") != 2 {
		t.Fatalf("the service got %q", got)
	}
	w.send(service, "PUB _INBOX.a.1 1\r\n1\r\nPUB news 1\r\nx\r\n")
	w.step(0, event.Input{Kind: event.Closed, Conn: a.id, Reason: wire.ServerShutdown})
	w.now.Mono += quietNanos
	if w.servers[0].broker.Parted(w.now) {
		t.Error("a client that is nowhere counts as arrived")
	}
	again := w.open(2, "a")
	w.send(again, "SUB _INBOX.a.* 1\r\nSUB news 2\r\n")
	again.expect(t, "MSG _INBOX.a.1 1 1\r\n1\r\n")
	w.link(1, 2, false) // the service has not heard of the client's new server yet
	w.send(service, "PUB _INBOX.a.2 1\r\n2\r\n")
	again.expect(t, "MSG _INBOX.a.2 1 1\r\n2\r\n")
	if w.servers[0].broker.Parted(w.now) {
		t.Error("the server does not wait for what others may still send")
	}
	w.now.Mono += quietNanos
	if !w.servers[0].broker.Parted(w.now) {
		t.Error("a client at another server has not arrived")
	}
	a.expect(t, "")
}

// TestAnswersFollowAClientThatSubscribesWhileItIsSentAway has a client open a new inbox before it has noticed, as Fetch does.
func TestAnswersFollowAClientThatSubscribesWhileItIsSentAway(t *testing.T) {
	w := newNetwork(t, 2)
	w.linkAll()
	service := w.open(1, "a")
	w.send(service, "SUB service 1\r\n")
	a := w.open(0, "a")
	w.step(0, event.Input{Kind: event.Part})
	w.send(a, "SUB _INBOX.a 1\r\nPUB service _INBOX.a 0\r\n\r\n")
	w.send(service, "PUB _INBOX.a 1\r\n1\r\n")
	w.step(0, event.Input{Kind: event.Closed, Conn: a.id, Reason: wire.ServerShutdown})
	w.send(service, "PUB _INBOX.a 1\r\n2\r\n")

	again := w.open(1, "a")
	w.send(again, "SUB _INBOX.a 1\r\n")
	again.expect(t, "MSG _INBOX.a 1 1\r\n1\r\nMSG _INBOX.a 1 1\r\n2\r\n")
	a.expect(t, "")
}

// TestSubscriberToEverythingIsNotTakenForTheClient has a monitor on a third server, whose subscription also matches the worker's inbox.
func TestSubscriberToEverythingIsNotTakenForTheClient(t *testing.T) {
	for _, next := range []int{1, 2} {
		w := newNetwork(t, 3)
		w.linkAll()
		service, monitor, a := w.open(1, "a"), w.open(2, "a"), w.open(0, "a")
		w.send(monitor, "SUB > 1\r\n")
		w.send(a, "SUB _INBOX.a 1\r\n")
		w.step(0, event.Input{Kind: event.Part})
		w.step(0, event.Input{Kind: event.Closed, Conn: a.id, Reason: wire.ServerShutdown})
		w.send(service, "PUB _INBOX.a 1\r\n1\r\nPUB _INBOX.a ack.2 1\r\n2\r\n")
		w.now.Mono += quietNanos
		if w.servers[0].broker.Parted(w.now) {
			t.Error("a client that is nowhere counts as arrived")
		}

		again := w.open(next, "a")
		w.send(again, "SUB _INBOX.a 1\r\n")
		again.expect(t, "MSG _INBOX.a 1 1\r\n1\r\nMSG _INBOX.a 1 ack.2 1\r\n2\r\n")
		w.send(service, "PUB _INBOX.a ack.3 1\r\n3\r\n")
		again.expect(t, "MSG _INBOX.a 1 ack.3 1\r\n3\r\n")
	}
}

// TestDeliveryToAQueueGroupIsNotRepeatedForAMemberThatMoves has the workers of a push consumer share an inbox.
func TestDeliveryToAQueueGroupIsNotRepeatedForAMemberThatMoves(t *testing.T) {
	w := newNetwork(t, 2)
	w.linkAll()
	service, staying, moving := w.open(1, "a"), w.open(1, "a"), w.open(0, "a")
	w.send(staying, "SUB _INBOX.a workers 1\r\n")
	w.send(moving, "SUB _INBOX.a workers 1\r\n")
	w.step(0, event.Input{Kind: event.Part})
	w.step(0, event.Input{Kind: event.Closed, Conn: moving.id, Reason: wire.ServerShutdown})
	w.send(service, "PUB _INBOX.a ack.1 1\r\n1\r\n")

	again := w.open(1, "a")
	w.send(again, "SUB _INBOX.a workers 1\r\n")
	staying.expect(t, "MSG _INBOX.a 1 ack.1 1\r\n1\r\n")
	again.expect(t, "")
}

// TestLameDuckPartsFromOneClientAtATime checks that answers follow that client, for a while, and that the others are served as before.
func TestLameDuckPartsFromOneClientAtATime(t *testing.T) {
	w := newNetwork(t, 2)
	w.linkAll()
	service := w.open(1, "a")
	a, b := w.open(0, "a"), w.open(0, "a")
	w.send(a, "SUB _INBOX.a.* 1\r\n")
	w.send(b, "SUB _INBOX.b.* 1\r\n")
	w.step(0, event.Input{Kind: event.Part, Conn: a.id})
	w.step(0, event.Input{Kind: event.Closed, Conn: a.id, Reason: wire.ServerShutdown})
	w.send(service, "PUB _INBOX.a.1 1\r\n1\r\nPUB _INBOX.b.1 1\r\n1\r\n")
	b.expect(t, "MSG _INBOX.b.1 1 1\r\n1\r\n")
	again := w.open(1, "a")
	w.send(again, "SUB _INBOX.a.* 1\r\n")
	again.expect(t, "MSG _INBOX.a.1 1 1\r\n1\r\n")

	w.now.Mono += int64(moveTimeout) + 1
	w.step(0, event.Input{Kind: event.Part, Conn: b.id})
	w.send(service, "PUB _INBOX.a.2 1\r\n2\r\n")
	again.expect(t, "MSG _INBOX.a.2 1 1\r\n2\r\n")
}
