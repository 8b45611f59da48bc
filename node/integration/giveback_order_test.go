package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/spec/ident"
	"weir/transport/peerwire"
)

const observingClient = ident.Conn(7)

// newObservedReader has the consumer W with an ack policy and further options, and an observer of the inboxes on each server.
func newObservedReader(t *testing.T, policy, options string) *failover {
	f := newFailover(t, 3, "")
	f.expect(f.origin, "$JS.API.CONSUMER.DELETE.S.W", "", `"success":true`)
	if policy != "none" {
		options += `,"ack_wait":3600000000000`
	}
	body := fmt.Sprintf(`{"stream_name":"S","config":{"durable_name":"W","ack_policy":%q%s}}`, policy, options)
	f.expect(f.origin, "$JS.API.CONSUMER.CREATE.S.W", body, `"num_pending"`)
	for _, r := range f.rigs {
		r.open(observingClient, `"headers":true`)
		r.send(observingClient, "SUB *.*.* 1\r\n")
	}
	f.settle()
	return f
}

// stall holds all messages from the leader to the client's server during an action, and returns them. Raft goes on.
func (f *failover) stall(action func()) (held []transit) {
	leader := f.leader
	f.drops = func(from, to int, frame *peerwire.Frame) bool {
		inLane := slices.Contains([]peerwire.Kind{peerwire.Msg, peerwire.Response, peerwire.Ask, peerwire.Answer}, frame.Kind)
		if from != leader || to != f.origin || !inLane {
			return false
		}
		held = append(held, transit{from, to, peerwire.Append(nil, frame)})
		return true
	}
	action()
	f.drops = nil
	return held
}

// storeAt publishes messages through a server.
func (f *failover) storeAt(server int, bodies ...string) {
	for _, body := range bodies {
		f.expect(server, "S", body, `"seq"`)
	}
}

// say sends protocol text as the failoverClient.
func (f *failover) say(text string) {
	f.rigs[f.origin].send(failoverClient, text)
	f.settle()
}

// fetch subscribes to a new inbox with a number, and asks for messages there.
func (f *failover) fetch(number int, body string) {
	inbox := fmt.Sprint("fetch.inbox.", number)
	f.say(fmt.Sprintf("SUB %s %d\r\n", inbox, number))
	f.pub(nextW, inbox, body)
}

func forEachPolicy(t *testing.T, test func(t *testing.T, policy string)) {
	for _, policy := range []string{"all", "none", "explicit"} {
		t.Run(policy, func(t *testing.T) { test(t, policy) })
	}
}

func TestGiveBackPrecedesTheNextFetch(t *testing.T) {
	for _, policy := range []string{"all", "none"} {
		t.Run(policy, func(t *testing.T) {
			f := newObservedReader(t, policy, `,"max_deliver":1`)
			f.fetch(10, "3")
			f.storeAt(f.leader, "a")
			f.arrive(f.stall(func() {
				f.storeAt(f.leader, "b", "c", "d")
				f.say("UNSUB 10\r\n")
				f.fetch(11, "5")
			}))
			f.run(2)
			f.expectReceived("a", "b", "c", "d")
			f.expectDeliveryCounts(1, 1, 1, 1)
		})
	}
}

func TestGiveBackWithoutAcksRepeatsOnlyWhatFollowsForAnotherReader(t *testing.T) {
	f := newObservedReader(t, "none", "")
	f.fetch(10, "1")
	f.fetch(11, "1")
	f.fetch(12, "5")
	held := f.stall(func() { f.storeAt(f.leader, "a", "b", "c") })
	f.say("UNSUB 11\r\n")
	f.arrive(held)
	f.run(2)
	f.expectReceived("a", "c", "b", "c")
	f.expectDeliveryCounts(1, 1, 2, 2)
}

func TestGiveBackOfPushDeliveriesKeepsTheirOrder(t *testing.T) {
	forEachPolicy(t, func(t *testing.T, policy string) {
		f := newObservedReader(t, policy, `,"deliver_subject":"pushed.to.me"`)
		f.say("SUB pushed.to.me 10\r\n")
		first := f.stall(func() { f.storeAt(f.leader, "a") })
		second := f.stall(func() {
			f.storeAt(f.leader, "b")
			f.say("UNSUB 10\r\n")
		})

		// The reader is back for the second message, before the leader has heard of the first.
		f.queue = first
		f.deliver()
		f.rigs[f.origin].send(failoverClient, "SUB pushed.to.me 11\r\n")
		f.queue = append(second, f.queue...)
		f.settle()
		f.run(2)
		if policy == "explicit" {
			f.expectReceived("b", "a")
		} else {
			f.expectReceived("a", "b")
		}
		f.expectDeliveryCounts(1, 1)
	})
}

func TestObserverTakesNoDeliveryOfAFetchThatHasEnded(t *testing.T) {
	forEachPolicy(t, func(t *testing.T, policy string) {
		for _, atLeader := range []bool{false, true} {
			f := newObservedReader(t, policy, "")
			if atLeader {
				f.origin = f.leader
				f.connectClient()
			}
			f.fetch(10, "3")
			f.say("UNSUB 10\r\n")
			f.storeAt(f.leader, "a")
			f.fetch(11, "3")
			f.expectDeliveryCounts(1)
		}
	})
}

func TestReaderWithAWideSubscriptionOutlastsACloserObserver(t *testing.T) {
	f := newObservedReader(t, "all", "")
	f.rigs[f.origin].send(observingClient, "SUB in.pull 2\r\n")
	f.pull("3")
	f.rigs[f.origin].send(observingClient, "UNSUB 2\r\n")
	f.store("a")
	f.expectReceived("a")
}

func TestGiveBackAfterAPauseThatHasOutlastedTheFetch(t *testing.T) {
	for expires, want := range map[time.Duration][]string{time.Second: {"a"}, time.Minute: {"a", "404"}} {
		f := newObservedReader(t, "all", "")
		f.fetch(10, fmt.Sprintf(`{"batch":1,"expires":%d}`, expires))
		held := f.stall(func() { f.storeAt(f.leader, "a") })
		f.rigs[f.origin].now.Mono += int64(2 * time.Second)
		f.arrive(held)

		// The client's UNSUB was in the socket all the time.
		f.say("UNSUB 10\r\n")
		f.fetch(11, `{"batch":1,"no_wait":true}`)
		f.run(2)
		got := f.received()
		if !slices.EqualFunc(got, want, strings.HasPrefix) {
			t.Errorf("a fetch that expires after %v, and the next one, have got %q, want %q", expires, got, want)
		}
	}
}

func TestPushDeliveryOfAFormerLeaderArrivesUnlessItWasRepeated(t *testing.T) {
	for options, want := range map[string][]uint64{"": {2}, `,"max_deliver":1`: {1}, `,"deliver_group":"g"`: {1}} {
		f := newObservedReader(t, "all", `,"deliver_subject":"pushed.to.me"`+options)
		if strings.Contains(options, "group") {
			f.say("SUB pushed.to.me g 10\r\n")
		} else {
			f.say("SUB pushed.to.me 10\r\n")
		}
		held := f.stall(func() { f.storeAt(f.leader, "a") })

		former := f.leader
		f.silenceLeader()
		f.down[former] = false
		f.arrive(held)
		f.expectDeliveryCounts(want...)
	}
}
