package delivery

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/spec/ident"
)

// fakeRoutes implements CarrierEnv. Its zero value is a standalone server.
type fakeRoutes struct {
	peers map[ident.Server]Peer
	// subscribed has the servers of each subject's subscribers.
	subscribed map[string][]ident.Server
	// overhearing has a subscriber of ">", unless it is 0.
	overhearing ident.Server
	// trips are the round trips under way, and resumed counts the calls of ResumeTransfer.
	trips   []func(answered bool)
	resumed int
}

func (f *fakeRoutes) Peer(server ident.Server) Peer { return f.peers[server] }

func (f *fakeRoutes) RoundTrip(_ ident.Server, done func(bool)) { f.trips = append(f.trips, done) }

func (f *fakeRoutes) AppendSubscribed(dst []Session, _ ident.Group, subject []byte) ([]Session, int) {
	servers, spelled := f.subscribed[string(subject)], len(subject)
	if len(servers) == 0 && f.overhearing != 0 {
		servers, spelled = []ident.Server{f.overhearing}, 0
	}
	for _, server := range servers {
		dst = append(dst, f.peers[server].Session)
	}
	return dst, spelled
}

func (f *fakeRoutes) Overhears(_ ident.Group, _ []byte, server ident.Server) bool {
	return server == f.overhearing
}

func (f *fakeRoutes) ResumeTransfer(ident.Group) { f.resumed++ }

// endTrips ends the round trips under way.
func (f *fakeRoutes) endTrips(answered bool) {
	due := f.trips
	f.trips = nil
	for _, done := range due {
		done(answered)
	}
}

func (f *fakeRoutes) change(o consumer.Outlet, change func(*Peer)) {
	p := f.peers[o.Server]
	change(&p)
	f.peers[o.Server] = p
}

func leave(p *Peer)      { p.Leaving = true }
func fallSilent(p *Peer) { p.Silent = true }

// routedWorld has a consumer that has sent two messages to a reader on server A, and has got no ack.
type routedWorld struct {
	*fakeWorld
	t *testing.T
	// inboxes counts those of the pull requests.
	inboxes int
	// client is the connection of the next pull requests.
	client uint64
	// served says that the reader has got deliveries since its last request.
	served bool
}

func newRoutedWorld(t *testing.T, config jsapi.ConsumerConfig) *routedWorld {
	w := &routedWorld{fakeWorld: newWorld(), t: t}
	w.rules = rules.Latest
	w.peers = map[ident.Server]Peer{}
	for _, o := range []consumer.Outlet{firstLeader, serverA, serverB} {
		w.peers[o.Server] = Peer{Session: Session{Outlet: o, Began: int64(o.Server)}}
	}
	w.subscribed = map[string][]ident.Server{}

	config.Name, config.AckWait = "C", time.Hour
	w.createConsumer(1, &config)
	w.store()
	w.store()
	w.read(serverA, 2)
	w.expect("1/1 2/1")
	return w
}

// forBothKinds runs a test with a push consumer and with a pull consumer.
func forBothKinds(t *testing.T, name string, test func(*routedWorld)) {
	t.Run(name+", push", func(t *testing.T) { test(newRoutedWorld(t, pushAll())) })
	t.Run(name+", pull", func(t *testing.T) { test(newRoutedWorld(t, jsapi.ConsumerConfig{AckPolicy: jsapi.AckAll})) })
}

func (w *routedWorld) store() { w.publish(fakeMessage{subject: "a"}) }

// read lets the reader appear on a server. For a pull consumer, it asks for some messages with a new inbox.
func (w *routedWorld) read(on consumer.Outlet, batch int) (inbox string) {
	if w.states[0].Config().Push() {
		w.subscribed["in"] = []ident.Server{on.Server}
		w.listen("in", 1)
		return "in"
	}
	if w.served {
		w.endTrips(true) // the round trip behind a fetch is answered before its reader can ask again
	}
	w.served = false
	w.inboxes++
	inbox = fmt.Sprint("in.", w.inboxes)
	w.subscribed[inbox], w.listeners[inbox] = []ident.Server{on.Server}, 1
	w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: inbox, Body: fmt.Append(nil, batch), Client: w.client})
	return inbox
}

func (w *routedWorld) expect(want string) {
	w.t.Helper()
	w.expectSent(w.t, want)
	w.served = want != ""
}

func (w *routedWorld) endSession(o consumer.Outlet) {
	delete(w.peers, o.Server)
	w.dispatcher.ServerDown(w.now, o.Server)
}

// handOver lets a new leader inherit in full.
func (w *routedWorld) handOver() {
	w.t.Helper()
	if !w.dispatcher.Resign(w.now, testGroup) {
		w.t.Fatal("the leader does not resign in full")
	}
	w.decideEntry()
	w.dispatcher.StreamLost(w.now, testGroup)
	w.dispatcher.StreamLed(w.now, testGroup)
}

func TestFormerCarrierAnswersBeforeADeliveryTakesAnotherWay(t *testing.T) {
	const repeated = "1/2 2/2 3/1"
	for _, c := range []struct {
		name  string
		event func(*routedWorld)
		want  string
	}{
		{name: "it answers", event: func(w *routedWorld) { w.endTrips(true) }, want: "3/1"},
		{name: "it is leaving", event: func(w *routedWorld) { w.change(serverA, leave); w.endTrips(true) }, want: repeated},
		{name: "it answers and falls silent", event: func(w *routedWorld) { w.endTrips(true); w.change(serverA, fallSilent) }, want: repeated},
		{name: "it cannot be asked", event: func(w *routedWorld) { w.endTrips(false) }, want: repeated},
		{name: "its session ends", event: func(w *routedWorld) { w.endSession(serverA) }, want: repeated},
		{name: "it falls silent", want: repeated, event: func(w *routedWorld) {
			w.change(serverA, fallSilent)
			w.now += RetryNanos
			w.dispatcher.Tick(w.now)
		}},
	} {
		forBothKinds(t, c.name, func(w *routedWorld) {
			w.read(serverB, 10)
			w.store()
			w.expect("")
			c.event(w)
			w.expect(c.want)
		})
	}
}

func TestReaderThatStaysOrHasAcknowledgedNeedsNoRoundTrip(t *testing.T) {
	forBothKinds(t, "stays on a leaving server", func(w *routedWorld) {
		w.change(serverA, leave)
		w.read(serverA, 1)
		w.store()
		w.expect("3/1")
	})
	forBothKinds(t, "has acknowledged", func(w *routedWorld) {
		w.entry = append(w.entry, command.Command{Kind: command.Ack, Consumer: 1, StreamSeq: 2, ConsumerSeq: 2, Deliveries: 1})
		w.decideEntry()
		w.read(serverB, 1)
		w.store()
		w.expect("3/1")
	})
}

func TestNextFetchWaitsForWhatTheLastOneMayGiveBack(t *testing.T) {
	for _, policy := range []jsapi.AckPolicy{jsapi.AckAll, jsapi.AckNone} {
		w := newRoutedWorld(t, jsapi.ConsumerConfig{AckPolicy: policy})
		w.listeners["in.1"], w.served = 0, false
		w.read(serverA, 1)
		w.store()
		w.expect("")

		// A server that is silent may only be slow.
		w.change(serverA, fallSilent)
		w.now += RetryNanos
		w.dispatcher.Tick(w.now)
		w.expect("")

		w.change(serverA, func(p *Peer) { p.Silent = false })
		w.endTrips(true)
		w.expect("3/1")
	}
}

func TestOtherAckPoliciesHaveNoCarriers(t *testing.T) {
	for _, policy := range []jsapi.AckPolicy{jsapi.AckExplicit, jsapi.AckNone} {
		w := newRoutedWorld(t, jsapi.ConsumerConfig{AckPolicy: policy})
		w.read(serverB, 10)
		w.store()
		w.expect("3/1")
		w.endSession(serverB)
		w.expect("")
	}
}

func TestEndOfASessionRepeatsWithoutANewMessage(t *testing.T) {
	forBothKinds(t, "carrier", func(w *routedWorld) {
		w.read(serverB, 10)
		w.endSession(serverA)
		w.expect("1/2 2/2")
	})
	forBothKinds(t, "bystander", func(w *routedWorld) {
		w.read(serverA, 10)
		w.endSession(serverB)
		w.expect("")
	})
}

func TestRoundTripFromBeforeTheReaderMovedDoesNotCount(t *testing.T) {
	w := newRoutedWorld(t, jsapi.ConsumerConfig{AckPolicy: jsapi.AckAll})
	w.listeners[w.read(serverB, 1)] = 0
	w.read(serverB, 1)
	w.store()
	w.endTrips(true)
	w.expect("")
	w.endTrips(true)
	w.expect("3/1")
}

func TestWorkersShareTheirRoundTrips(t *testing.T) {
	w := newRoutedWorld(t, jsapi.ConsumerConfig{AckPolicy: jsapi.AckAll})
	for range 3 {
		w.read(serverB, 2)
		w.read(serverA, 2)
	}
	for range 12 {
		w.store()
	}

	trips := 0
	for w.decideAll(); len(w.trips) > 0 && len(w.sent) < 12; w.decideAll() {
		trips += len(w.trips)
		w.endTrips(true)
	}
	if len(w.sent) != 12 || trips > 3 {
		t.Errorf("%d of 12 messages have been sent, after %d round trips", len(w.sent), trips)
	}
}

// pooledWorld has a reader that has fetched on two connections: client 1 on server A, which has the latest delivery, and client 2 on server B.
func pooledWorld(t *testing.T) *routedWorld {
	w := newRoutedWorld(t, jsapi.ConsumerConfig{AckPolicy: jsapi.AckAll})
	for i, on := range []consumer.Outlet{serverA, serverB, serverA} {
		w.fetchAs(uint64(1+i%2), on)
		w.endTrips(true)
		w.expect(fmt.Sprint(3+i, "/1"))
	}
	return w
}

// fetchAs lets a connection ask for a message, and stores one.
func (w *routedWorld) fetchAs(client uint64, on consumer.Outlet) {
	w.client = client
	w.read(on, 1)
	w.store()
}

// The server of one connection has failed unnoticed, and the reader goes on with another connection that it has used before.
func TestReaderWithAPoolOfConnectionsWaitsForTheFormerCarrier(t *testing.T) {
	w := pooledWorld(t)
	w.fetchAs(2, serverB)
	w.expect("")
	w.endSession(serverA)
	w.expect("1/2")
}

func TestKnownConnectionRepeatsAfterANoticedFailure(t *testing.T) {
	for _, fail := range []func(*Peer){leave, fallSilent} {
		w := pooledWorld(t)
		w.change(serverA, fail)
		w.fetchAs(2, serverB)
		w.endTrips(true)
		w.expect("1/2")
	}
}

func TestKnownConnectionWaitsForTheServerOfItsOldRequest(t *testing.T) {
	w := pooledWorld(t)
	w.client = 1
	w.subscribed[w.read(serverA, 1)] = []ident.Server{serverA.Server, serverB.Server}
	w.store()
	w.decideAll()
	w.endTrips(true)
	w.expect("6/1")

	w.fetchAs(2, serverB)
	w.expect("")
}

func TestSubscriberOfEverythingKeepsNoRequestAlive(t *testing.T) {
	w := newRoutedWorld(t, jsapi.ConsumerConfig{AckPolicy: jsapi.AckAll})
	w.overhearing = serverB.Server
	left := w.read(serverA, 1)
	delete(w.subscribed, left)
	w.listeners[left] = 0
	w.store()
	w.expect("")
	w.read(serverA, 1)
	w.expect("3/1")
}

func TestLeavingServerLosesItsRequestsAndCausesOneRepetition(t *testing.T) {
	w := newRoutedWorld(t, jsapi.ConsumerConfig{AckPolicy: jsapi.AckAll})
	w.change(serverA, leave)
	w.read(serverB, 3)
	leftBehind := w.read(serverA, 10)
	w.store()
	w.decideAll()
	w.endTrips(true)
	w.decideAll()
	if got := w.sent[0]; got.to != leftBehind || !strings.HasPrefix(got.header, "NATS/1.0 408") {
		t.Errorf("the first message is %s", got.text())
	}
	if slices.ContainsFunc(w.sent[1:], func(s sent) bool { return s.to == leftBehind }) {
		t.Errorf("the request that was left behind has got a message:%s", w.history())
	}
	w.expect("1/2 2/2 3/1")

	for i, server := range []consumer.Outlet{serverA, serverB} {
		w.read(server, 1)
		w.store()
		w.endTrips(true)
		w.expect(fmt.Sprint(4+i, "/1"))
	}
}

func TestServerThatHasRecoveredIsACarrierAgain(t *testing.T) {
	for name, fail := range map[string]func(*Peer){"leaves": leave, "falls silent": fallSilent} {
		forBothKinds(t, name, func(w *routedWorld) {
			w.change(serverA, fallSilent)
			w.read(serverB, 3)
			w.store()
			w.decideAll()
			w.expect("1/2 2/2 3/1")

			w.change(serverA, func(p *Peer) { p.Silent = false })
			w.read(serverA, 2)
			w.store()
			w.decideAll()
			w.endTrips(true)
			w.expect("4/1")

			w.change(serverA, fail)
			w.store()
			w.expect("5/1")
			w.endSession(serverA)
			w.read(serverB, 10)
			w.expect("1/3 2/3 3/2 4/2 5/2")
		})
	}
}

func TestSubscriptionThatIsLeftOnASilentServerGetsNothingAlone(t *testing.T) {
	w := newRoutedWorld(t, pushAll())
	w.change(serverA, fallSilent)
	both := []ident.Server{serverA.Server, firstLeader.Server}
	w.subscribed["in"] = both
	w.store()
	w.expect("1/2 2/2 3/1")

	w.subscribed["in"] = both[:1]
	w.store()
	w.expect("")

	w.subscribed["in"] = both
	w.now += RetryNanos
	w.dispatcher.Tick(w.now)
	w.expect("4/1")
}

func TestNoMessageOvertakesOneThatHasFoundNoSubscriber(t *testing.T) {
	w := newRoutedWorld(t, jsapi.ConsumerConfig{AckPolicy: jsapi.AckAll})
	gone := w.read(serverA, 1)
	w.read(serverA, 1)
	w.store()
	w.store()
	w.dispatcher.Flush(w.now)
	w.listeners[gone] = 0
	w.expect("3/1")
}

func TestNoMessageOvertakesOneThatHasFoundNoRequest(t *testing.T) {
	w := newRoutedWorld(t, jsapi.ConsumerConfig{AckPolicy: jsapi.AckAll})
	gone := w.read(serverA, 2)
	w.store()
	w.dispatcher.Flush(w.now)
	first := w.entry
	w.entry = nil
	w.store()
	w.dispatcher.Flush(w.now)
	second := w.entry

	w.listeners[gone] = 0
	w.dispatcher.Activity(testGroup, 1)
	w.entry = first
	w.decideEntry()
	w.read(serverA, 2)
	w.entry = append(second, w.entry...)
	w.expect("3/1 4/1")
}

func TestHandoverWaitsUntilDeliveriesHaveArrived(t *testing.T) {
	for _, answered := range []bool{true, false} {
		forBothKinds(t, fmt.Sprint("answered ", answered), func(w *routedWorld) {
			if !w.dispatcher.AwaitsDeliveries(w.now, testGroup) || w.dispatcher.Resign(w.now, testGroup) {
				w.t.Error("the handover needs no round trip")
			}
			w.endTrips(answered)
			w.dispatcher.Flush(w.now)
			if w.resumed != 1 || w.dispatcher.AwaitsDeliveries(w.now, testGroup) {
				w.t.Errorf("the handover was resumed %d times, or still waits", w.resumed)
			}
			if inFull := w.dispatcher.Resign(w.now, testGroup); inFull != answered {
				w.t.Errorf("Resign returns %t", inFull)
			}
		})
	}
}

func TestNextLeaderKnowsTheCarriers(t *testing.T) {
	forBothKinds(t, "handover", func(w *routedWorld) {
		w.dispatcher.AwaitsDeliveries(w.now, testGroup)
		w.endTrips(true)
		w.handOver()
		if len(w.states[0].Outlets()) == 0 {
			w.t.Error("the state names no outlet")
		}

		w.cluster = &fakeCluster{} // a pull consumer goes on naming its outlets
		w.expect("")
		w.read(serverB, 10)
		w.endSession(serverA)
		w.expect("1/2 2/2")
	})
}

func TestNextLeaderRepeatsIfACarrierHasRestarted(t *testing.T) {
	forBothKinds(t, "restart", func(w *routedWorld) {
		w.dispatcher.AwaitsDeliveries(w.now, testGroup)
		w.endTrips(true)
		w.change(serverA, func(p *Peer) { p.Boot++ })
		w.handOver()
		w.cluster = &fakeCluster{}
		w.read(serverB, 10)
		w.expect("1/2 2/2")
	})
}

func TestConsumerThatBecomesAQueueGroupForgetsItsCarriers(t *testing.T) {
	w := newRoutedWorld(t, pushAll())
	config := *w.states[0].Config()
	config.DeliverGroup = "q"
	w.updateConsumer(1, &config)
	w.listen("in", 2)
	w.endSession(serverA)
	w.expect("")
}

// A request that no known subscription leads to, such as one from a queue subscriber, has nothing to do with the lost server.
func TestRequestWithoutAKnownWayOutlastsTheLossOfACarrier(t *testing.T) {
	w := newRoutedWorld(t, jsapi.ConsumerConfig{AckPolicy: jsapi.AckAll})
	w.listeners["in"] = 2
	w.pullNow("10")
	w.endSession(serverA)
	w.expect("1/2 2/2")
}

// The leader is the outlet of every request that comes as a plain routed message, so that does not show where the reader is.
func TestLeavingLeaderKeepsTheRequestsOfReadersElsewhere(t *testing.T) {
	w := newRoutedWorld(t, jsapi.ConsumerConfig{AckPolicy: jsapi.AckAll})
	w.fetchAs(1, firstLeader)
	w.endTrips(true)
	w.expect("3/1")

	w.change(firstLeader, leave)
	w.read(serverB, 10)
	w.store()
	w.expect("1/2 2/2 3/2 4/1")
}

func TestHandoverWaitsForEachCarrier(t *testing.T) {
	w := newRoutedWorld(t, pushAll())
	w.subscribed["in"] = []ident.Server{serverA.Server, firstLeader.Server}
	w.store()
	w.decideAll()
	w.endTrips(true)
	w.expect("3/1")
	if !w.dispatcher.AwaitsDeliveries(w.now, testGroup) {
		t.Error("the handover does not wait for the other server")
	}
}
