package delivery

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/node/internal/step"
)

var (
	firstLeader = consumer.Outlet{Boot: 3}
	serverA     = consumer.Outlet{Server: 10, Boot: 1}
	serverB     = consumer.Outlet{Server: 11, Boot: 1}
)

// fakeCluster has the workers "a" and "b" on other servers. All other inboxes belong to the first leader's own clients.
type fakeCluster struct {
	bypassed     bool
	sentByLeader consumer.Position
	asked        map[consumer.Outlet][]Question
}

func (c *fakeCluster) outletOf(inbox string) consumer.Outlet {
	switch inbox {
	case "a":
		return serverA
	case "b":
		return serverB
	}
	return firstLeader
}

type clusterWorld struct {
	*fakeWorld
	t *testing.T
}

func newClusterWorld(t *testing.T, config jsapi.ConsumerConfig) clusterWorld {
	w := clusterWorld{newWorld(), t}
	w.now = int64(time.Hour)
	w.cluster = &fakeCluster{asked: map[consumer.Outlet][]Question{}}
	w.listeners["a"], w.listeners["b"], w.listeners["own"] = 1, 1, 1
	config.Name, config.AckPolicy, config.AckWait = "C", jsapi.AckExplicit, cmp.Or(config.AckWait, time.Hour)
	w.createConsumer(1, &config)
	for range 100 {
		w.publish(fakeMessage{subject: "job"})
	}
	return w
}

func (w clusterWorld) pull(inbox string, batch int) {
	w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: inbox, Body: fmt.Append(nil, batch)})
	w.dispatcher.Flush(w.now)
}

// fetch returns the jobs that have left since the last call, as "sequence/delivery count".
func (w clusterWorld) fetch(inbox string, batch int) (jobs []string) {
	w.pull(inbox, batch)
	w.commit()
	for _, s := range w.sent {
		if ack, isJob := jsapi.ParseAckReply(s.reply); isJob {
			jobs = append(jobs, fmt.Sprintf("%d/%d", ack.StreamSeq, ack.Delivered))
		}
	}
	w.sent = nil
	return jobs
}

func (w clusterWorld) expect(inbox string, want ...string) {
	w.t.Helper()
	if got := w.fetch(inbox, max(len(want), 1)); !slices.Equal(got, want) {
		w.t.Fatalf("%s has got %v, want %v", inbox, got, want)
	}
}

// crash replaces the leader, and drops what it has not committed.
func (w clusterWorld) crash() {
	w.entry, w.confirmations = nil, nil
	clear(w.cluster.asked)
	w.dispatcher = New(w.fakeWorld, &step.Context{Random: step.NewRandom(0, w.draw)}, Config{Boot: 4})
	w.dispatcher.StreamLed(w.now, testGroup)
}

func (w clusterWorld) answer(o consumer.Outlet, passed uint64, known bool) {
	w.t.Helper()
	if len(w.cluster.asked[o]) != 1 {
		w.t.Fatalf("%v has not been asked: %v", o, w.cluster.asked)
	}
	w.dispatcher.Passed(w.cluster.asked[o][0], consumer.Passed{Last: consumer.Position{Consumer: passed, Stream: passed}}, known)
}

func (w clusterWorld) expectOutlets(want ...consumer.Outlet) {
	w.t.Helper()
	if got := w.states[0].Outlets(); !slices.Equal(got, want) {
		w.t.Fatalf("the outlets are %v, want %v", got, want)
	}
}

func TestUnreceivedDeliveriesComeFirstAndDoNotCount(t *testing.T) {
	w := newClusterWorld(t, jsapi.ConsumerConfig{MaxDeliver: 1})
	w.expect("a", "1/1")
	w.expect("b", "2/1", "3/1", "4/1")
	w.crash()

	w.answer(serverA, 1, true)
	w.expect("a") // until b has told too
	w.answer(serverB, 2, true)
	if got, want := w.fetch("a", 2), []string{"3/1", "4/1", "5/1"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestNothingIsReleasedUnlessEveryOutletTells(t *testing.T) {
	for name, second := range map[string]struct {
		inbox    string
		bypassed bool
		outlet   consumer.Outlet
	}{
		"another server":      {inbox: "b", outlet: serverB},
		"the leader's client": {inbox: "own", outlet: firstLeader},
		"a bypassed server":   {inbox: "a", bypassed: true, outlet: firstLeader},
	} {
		t.Run(name, func(t *testing.T) {
			w := newClusterWorld(t, jsapi.ConsumerConfig{})
			w.expect("a", "1/1")
			w.cluster.bypassed = second.bypassed
			w.expect(second.inbox, "2/1")
			w.crash()

			w.answer(serverA, 1, true)
			w.answer(second.outlet, 0, false)
			w.expect("a", "3/1")
		})
	}
}

func TestUnreceivedRedeliveryKeepsItsCount(t *testing.T) {
	w := newClusterWorld(t, jsapi.ConsumerConfig{MaxDeliver: 2})
	w.expect("a", "1/1", "2/1")
	w.states[0].Nak(w.batch(), consumer.Delivery{StreamSeq: 1, ConsumerSeq: 1, Deliveries: 1}, 0)
	w.expect("a", "1/2")
	w.crash()

	w.answer(serverA, 2, true)
	w.expect("a", "1/2", "3/1")
}

func TestThirdLeaderAsksAgain(t *testing.T) {
	w := newClusterWorld(t, jsapi.ConsumerConfig{})
	w.expect("a", "1/1", "2/1")
	w.crash()
	w.answer(serverA, 1, true)
	w.pull("a", 1) // its release and its Deliver are never committed
	w.crash()

	w.answer(serverA, 1, true)
	w.expect("a", "2/1", "3/1")
}

// withCredit leaves the worker "a" with 20 jobs, and the leader with credit.
func withCredit(t *testing.T) clusterWorld {
	w := newClusterWorld(t, jsapi.ConsumerConfig{MaxDeliver: -1})
	w.credit = true
	w.fetch("a", 10)
	w.fetch("a", 10)
	if w.states[0].Credit() < 5 {
		t.Fatalf("the credit is %d", w.states[0].Credit())
	}
	return w
}

func TestUnusedCreditIsReleased(t *testing.T) {
	w := withCredit(t)
	w.pull("a", 2)
	if len(w.sent) != 2 {
		t.Fatalf("%d messages have left on credit, want 2", len(w.sent))
	}
	w.sent = nil
	w.crash()

	w.answer(serverA, 22, true)
	w.expect("a", "23/1", "24/1")
	if s := w.states[0]; !s.AwaitsAck(21, 1) || !s.AwaitsAck(22, 1) {
		t.Error("the jobs that have left on credit do not wait for their acks")
	}
}

func TestDeliveryOnCreditWaitsUntilItsOutletIsNamed(t *testing.T) {
	w := withCredit(t)
	w.pull("own", 1)
	if len(w.sent) > 0 {
		t.Fatalf("%v has left before its outlet was committed", w.sent)
	}

	w.commit()
	w.expectOutlets(serverA, firstLeader)
	if len(w.sent) != 1 {
		t.Errorf("%d messages have left, want 1", len(w.sent))
	}
}

func TestOutletOfASlowWorkerOnCreditStays(t *testing.T) {
	for name, c := range map[string]struct {
		pause time.Duration
		gone  bool
		want  []consumer.Outlet
	}{
		"between two jobs":    {pause: time.Second, want: []consumer.Outlet{serverA, firstLeader}},
		"its worker has left": {pause: outletIdleOnCredit, want: []consumer.Outlet{firstLeader}},
		"its server has gone": {pause: time.Second, gone: true, want: []consumer.Outlet{firstLeader}},
	} {
		t.Run(name, func(t *testing.T) {
			w := withCredit(t)
			w.expect("a", "21/1")
			w.cluster.bypassed = c.gone
			w.tick(int64(c.pause))
			w.expect("own", "22/1")
			w.expectOutlets(c.want...)
		})
	}
}

func TestSubstituteNeedsANamedOutlet(t *testing.T) {
	w := newClusterWorld(t, jsapi.ConsumerConfig{})
	w.pull("a", 1)
	w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "own", Body: []byte("1")})
	w.listeners["a"] = 0
	w.applyEntry()
	if len(w.sent) > 0 {
		t.Fatalf("%v has left before its outlet was committed", w.sent)
	}
	if got, want := w.fetch("own", 1), []string{"1/1", "2/1"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	w.expectOutlets(serverA, firstLeader)
}

func TestOutletOfAWorkerThatHasMovedIsDropped(t *testing.T) {
	w := newClusterWorld(t, jsapi.ConsumerConfig{})
	w.expect("own", "1/1")
	w.tick(int64(outletIdle))
	w.expect("a", "2/1")
	w.expectOutlets(serverA)
	w.crash()

	// The first job has left through the dropped outlet, and its worker may still hold it.
	w.answer(serverA, 0, true)
	w.expect("a", "2/1", "3/1")
}

func TestDeposedLeaderKeepsWhatItHasSentItself(t *testing.T) {
	w := newClusterWorld(t, jsapi.ConsumerConfig{})
	w.expect("own", "1/1", "2/1")
	w.expect("a", "3/1")
	w.dispatcher.StreamLost(w.now, testGroup)
	if w.cluster.sentByLeader != (consumer.Position{Consumer: 2, Stream: 2}) {
		t.Errorf("the leader has noted %+v, want 2", w.cluster.sentByLeader)
	}
}

func TestEmptyFetchNamesNoOutlet(t *testing.T) {
	w := newClusterWorld(t, jsapi.ConsumerConfig{MaxAckPending: 1})
	w.expect("a", "1/1")
	w.expect("b")
	w.expectOutlets(serverA)
}

func TestUnreceivedDeliveriesAnnounceThoseBehindThem(t *testing.T) {
	w := newClusterWorld(t, jsapi.ConsumerConfig{})
	w.expect("a", "1/1", "2/1", "3/1")
	undelivered := w.states[0].NumPending()
	w.crash()
	w.answer(serverA, 0, true)

	w.sent = nil
	for _, batch := range []int{2, 2} {
		w.pull("a", batch)
		w.commit()
	}
	var got []uint64
	for _, s := range w.sent {
		ack, _ := jsapi.ParseAckReply(s.reply)
		got = append(got, ack.Pending)
	}
	if want := []uint64{undelivered + 2, undelivered + 1, undelivered, undelivered - 1}; !slices.Equal(got, want) {
		t.Errorf("the messages announce %v, want %v", got, want)
	}
}
