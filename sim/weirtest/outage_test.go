package weirtest_test

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/sim/weirtest"
	"weir/spec/gate"
)

// outageKind is a way in which the clients of the server home lose their stream, but not their connections.
type outageKind struct {
	name     string
	replicas int
	// onLeader says that home leads the stream before the outage.
	onLeader bool
	// silent says that home learns of the outage only when its routes time out, after five seconds.
	silent bool
	begin  func(c *weirtest.Cluster, home int)
}

func killOthers(c *weirtest.Cluster, home int) { c.PowerOff((home+1)%3, (home+2)%3) }
func cutOffHome(c *weirtest.Cluster, home int) { c.Partition(home) }

var outageKinds = []outageKind{
	{name: "majority lost, on a follower", replicas: 3, begin: killOthers},
	{name: "majority lost, on the leader", replicas: 3, onLeader: true, begin: killOthers},
	{name: "only replica lost", replicas: 1, begin: func(c *weirtest.Cluster, _ int) { c.KillLeader(outageStream) }},
	{name: "follower cut off", replicas: 3, silent: true, begin: cutOffHome},
	{name: "leader cut off", replicas: 3, onLeader: true, silent: true, begin: cutOffHome},
}

var outageLengths = [...]time.Duration{2 * time.Second, 8 * time.Second, 45 * time.Second}

// outageCell is what an application may notice of an outage.
type outageCell struct {
	// wait bounds the time from the first PubAck after the outage until the application has that message.
	wait time.Duration
	// errs are the errors that it may see. With mustFail, it has to see one of them.
	errs     []error
	mustFail bool
	// ifSilent may be its first error in a silent outage, because its request expires before the routes time out.
	ifSilent error
}

const (
	wakeBound = 2 * time.Second
	// replaceBound is for a library that has given up its ordered consumer. It pauses for up to ten seconds between its attempts to create
	// the next one, and listens to nothing meanwhile.
	replaceBound = 10*time.Second + 100*time.Millisecond
)

var (
	unnoticed       = outageCell{wait: wakeBound}
	missesHeartbeat = outageCell{wait: wakeBound, errs: []error{jetstream.ErrNoHeartbeat}, mustFail: true}
	timesOut        = outageCell{wait: wakeBound, errs: []error{nats.ErrTimeout}}

	fetchErrors   = []error{jetstream.ErrConsumerLeadershipChanged, nats.ErrNoResponders}
	oldPullErrors = []error{nats.ErrConsumerLeadershipChanged, nats.ErrNoResponders}
)

// outageTable has the ways in which nats.go reads, with a cell for each of outageLengths.
var outageTable = []struct {
	name  string
	start func(*outageReader)
	cells [len(outageLengths)]outageCell
}{
	{name: "Consume", start: (*outageReader).consume, cells: [...]outageCell{unnoticed, unnoticed, missesHeartbeat}},
	{name: "Messages", start: func(r *outageReader) { r.messages() }, cells: [...]outageCell{unnoticed, unnoticed, missesHeartbeat}},
	{
		// Each call of Next starts the timer for heartbeats again, so only a status can make this worker pull again.
		name: "Messages with NextMaxWait", start: func(r *outageReader) { r.messages(jetstream.NextMaxWait(3 * time.Second)) },
		cells: [...]outageCell{timesOut, timesOut, timesOut},
	},
	{name: "Messages with a health check", start: (*outageReader).pollAndCheckHealth, cells: [...]outageCell{timesOut, timesOut, timesOut}},
	{name: "Fetch", start: func(r *outageReader) { r.fetch() }, cells: [...]outageCell{unnoticed, unnoticed, missesHeartbeat}},
	{
		name: "Fetch without heartbeats", start: func(r *outageReader) { r.fetch(jetstream.FetchMaxWait(9 * time.Second)) },
		cells: [...]outageCell{
			{wait: wakeBound, errs: fetchErrors},
			{wait: wakeBound, errs: fetchErrors, mustFail: true},
			{wait: wakeBound, errs: fetchErrors, mustFail: true},
		},
	},
	{
		name: "old pull", start: (*outageReader).oldPull,
		cells: [...]outageCell{
			{wait: wakeBound, errs: oldPullErrors},
			{wait: wakeBound, errs: oldPullErrors, mustFail: true, ifSilent: nats.ErrTimeout},
			{wait: wakeBound, errs: oldPullErrors, mustFail: true, ifSilent: nats.ErrTimeout},
		},
	},
	{name: "old push", start: (*outageReader).oldPush, cells: [...]outageCell{unnoticed, unnoticed, unnoticed}},
	{
		name: "ordered", start: (*outageReader).ordered,
		cells: [...]outageCell{unnoticed, unnoticed, {wait: replaceBound, errs: missesHeartbeat.errs, mustFail: true}},
	},
	{name: "watcher", start: (*outageReader).watch, cells: [...]outageCell{unnoticed, unnoticed, {wait: replaceBound}}},
}

// outageRun is a cluster with a stream and its publisher.
type outageRun struct {
	t       *testing.T
	cluster *weirtest.Cluster
	kind    outageKind
	home    int
	js      jetstream.JetStream
	readers []*outageReader
	// published is the number of the last message that was stored.
	published int
}

func newOutageRun(t *testing.T, c *weirtest.Cluster, kind outageKind) *outageRun {
	c.UseProductionRouteTimers()
	if _, err := connectTo(t, c, 0).CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: outageBucket, Replicas: kind.replicas}); err != nil {
		t.Fatal(err)
	}
	home := c.Leader(outageStream)
	if !kind.onLeader {
		home = (home + 1) % 3
	}
	return &outageRun{t: t, cluster: c, kind: kind, home: home, js: connectTo(t, c, home)}
}

func (o *outageRun) addReader() *outageReader {
	r := &outageReader{t: o.t, durable: fmt.Sprint("reader", len(o.readers)), arrived: map[int]time.Time{}}
	o.t.Cleanup(r.loops.Wait)
	r.js = connectTo(o.t, o.cluster, o.home, nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { r.note(err) }))
	o.readers = append(o.readers, r)
	return r
}

// publish stores messages, each after a pause.
func (o *outageRun) publish(count int, pause time.Duration) {
	for range count {
		time.Sleep(pause)
		o.published++
		number := strconv.Itoa(o.published)
		if _, err := o.js.Publish(o.t.Context(), outageKeys+number, []byte(number), jetstream.WithRetryAttempts(20)); err != nil {
			o.t.Fatal(err)
		}
	}
}

func TestReadersGoOnAfterAnOutage(t *testing.T) {
	gate.Only(t, "runs many clusters through outages")
	for _, kind := range outageKinds {
		for column, length := range outageLengths {
			t.Run(fmt.Sprint(kind.name, " for ", length), func(t *testing.T) {
				weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) { readThroughOutage(t, c, kind, column) }, weirtest.Servers(3))
			})
		}
	}
}

func readThroughOutage(t *testing.T, c *weirtest.Cluster, kind outageKind, column int) {
	o := newOutageRun(t, c, kind)
	for _, row := range outageTable {
		row.start(o.addReader())
	}
	o.publish(3, time.Second)
	time.Sleep(200 * time.Millisecond)

	kind.begin(c, o.home)
	sentBefore := make([]uint64, len(o.readers))
	for i, r := range o.readers {
		sentBefore[i] = r.js.Conn().Stats().OutMsgs
	}
	time.Sleep(outageLengths[column])
	for i, r := range o.readers {
		if sent := r.js.Conn().Stats().OutMsgs - sentBefore[i]; float64(sent) > outageLengths[column].Seconds() {
			t.Errorf("%s spins: it has sent %d requests during the outage", outageTable[i].name, sent)
		}
	}
	c.Heal()

	o.publish(1, 0)
	first, servedAt := o.published, time.Now()
	o.publish(20, 2*time.Second)
	time.Sleep(time.Second)
	for i, row := range outageTable {
		o.judge(row.name, o.readers[i], row.cells[column], first, servedAt)
	}
}

// judge compares a reader with its cell. first is the number of the message that was stored at servedAt.
func (o *outageRun) judge(name string, r *outageReader, cell outageCell, first int, servedAt time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.arrived) != o.published {
		o.t.Errorf("%s has %d of %d messages", name, len(r.arrived), o.published)
	}
	wait := max(r.arrived[first].Sub(servedAt), 0)
	o.t.Logf("%s waits %v and sees %d errors", name, wait.Round(100*time.Millisecond), len(r.errs))
	if wait > cell.wait {
		o.t.Errorf("%s goes on %v after the outage, want at most %v", name, wait, cell.wait)
	}

	errs := r.errs
	if o.kind.silent && len(errs) > 0 && errors.Is(errs[0], cell.ifSilent) {
		errs = errs[1:]
	}
	if cell.mustFail && len(errs) == 0 {
		o.t.Errorf("%s does not learn of the outage", name)
	}
	for _, err := range errs {
		if !slices.ContainsFunc(cell.errs, func(allowed error) bool { return errors.Is(err, allowed) }) {
			o.t.Errorf("%s sees the error %q", name, err)
		}
	}
}

// A worker replaces its pull request whenever it has missed two heartbeats. Only the last request may be served. The shortest outage is left
// out, because a route outlasts it, and then brings all requests to the leader.
func TestWorkerHoldsOneBatchAfterAnOutage(t *testing.T) {
	gate.Only(t, "runs many clusters through outages")
	for _, kind := range outageKinds {
		for _, length := range outageLengths[1:] {
			t.Run(fmt.Sprint(kind.name, " for ", length), func(t *testing.T) {
				weirtest.Simulate(t, 2, func(t *testing.T, c *weirtest.Cluster) { holdThroughOutage(t, c, kind, length) }, weirtest.Servers(3))
			})
		}
	}
}

func holdThroughOutage(t *testing.T, c *weirtest.Cluster, kind outageKind, length time.Duration) {
	const batch = 4
	o := newOutageRun(t, c, kind)
	expiries := []time.Duration{time.Second, 5 * time.Second, jetstream.DefaultExpires}
	for _, expiry := range expiries {
		r := o.addReader()
		neverFinish := func(jetstream.Msg) { <-t.Context().Done() }
		r.consumeFrom(r.consumer(), neverFinish, jetstream.PullMaxMessages(batch), jetstream.PullExpiry(expiry))
	}
	time.Sleep(3 * time.Second)
	kind.begin(c, o.home)
	time.Sleep(length)
	c.Heal()
	o.publish(3*batch, 0)
	time.Sleep(wakeBound)

	for i, r := range o.readers {
		if held := r.delivered(); held == 0 || held > batch {
			t.Errorf("a worker whose requests expire after %v has got %d messages, want 1 to %d", expiries[i], held, batch)
		}
	}
}

// The outage ends after the request has expired, but before the library has missed two heartbeats.
func TestFetchThatExpiresInAnOutageTakesNoMessage(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		o := newOutageRun(t, c, outageKinds[0])
		r := o.addReader()
		batch, err := r.consumer().Fetch(1)
		r.must(err)
		time.Sleep(jetstream.DefaultExpires - 4*time.Second)
		o.kind.begin(c, o.home)
		time.Sleep(5 * time.Second)
		c.Heal()
		o.publish(1, 0)
		time.Sleep(wakeBound)

		<-batch.Messages()
		if err := batch.Error(); err != nil || r.delivered() != 0 {
			t.Errorf("the fetch ends with the error %v, and has taken %d messages", err, r.delivered())
		}
	}, weirtest.Servers(3))
}

// The old API reports an empty queue as a timeout. A fetch with heartbeats may do so only if a leader has found the queue empty during the call.
func TestOldFetchThatBeginsInAnOutageDoesNotTimeOut(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		o := newOutageRun(t, c, outageKinds[0])
		r := o.addReader()
		sub, err := r.oldAPI().PullSubscribe(outageKeys+">", r.durable)
		r.must(err)
		expect := func(batch int, want error) {
			t.Helper()
			if _, err := sub.Fetch(batch, nats.PullHeartbeat(1500*time.Millisecond)); !errors.Is(err, want) {
				t.Errorf("a fetch of %d ends with the error %v, want %v", batch, err, want)
			}
		}
		expect(1, nats.ErrTimeout)

		o.kind.begin(c, o.home)
		expect(1, nats.ErrNoHeartbeat) // the server does not know of the outage yet
		expect(1, nats.ErrNoHeartbeat)
		expect(10, nats.ErrNoHeartbeat) // a larger batch begins with a no_wait request
	}, weirtest.Servers(3))
}
