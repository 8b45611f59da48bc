package integration

import (
	"fmt"
	"testing"
	"time"

	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/engine"
	"weir/spec/gate"
)

// All clients of a server share its log, so a rule that saves one kind of client a sync often makes another kind wait. This test runs
// several kinds at once, and compares what each of them gets with a table (mixed_table_test.go).

// mixedLoad is groups of clients that run at the same time.
type mixedLoad struct {
	name     string
	servers  int // 1 if left out
	accounts int // if left out, all clients use the global account
	groups   []clientGroup
}

var mixedSyncTimes = []time.Duration{300 * time.Microsecond, 2 * time.Millisecond, 10 * time.Millisecond}

// mixedLoads returns the loads for a disk. Most pauses are fractions of its sync, because a client that returns during the next sync is the
// hard case for group commit.
func mixedLoads(sync time.Duration) []mixedLoad {
	publisher := clientGroup{name: "a publisher", does: publishing{}}
	sixteen := clientGroup{name: "16 publishers", does: publishing{}, clients: 16}
	batches := clientGroup{name: "batches of 20", does: publishing{batch: 20}, pause: sync * 4 / 5}
	occasional := clientGroup{name: "occasional publishers", does: publishing{}, clients: 4, every: 12 * sync}
	worker := clientGroup{name: "a worker", does: working{}, pause: sync / 2}
	withResults := clientGroup{name: "a worker with results", does: working{results: true}}
	keys := clientGroup{name: "4 updaters of keys", does: updatingKeys{watchers: 3}, clients: 4, think: sync / 2}
	pipeline := clientGroup{name: "a pipeline of 3 streams", does: feedingPipeline{}, streams: 3}
	singly := pulling{fetch: 1}

	replicated := func(g clientGroup) clientGroup {
		g.name += ", R3"
		g.replicas = 3
		return g
	}
	inSecondAccount := func(g clientGroup) clientGroup {
		g.account = 1
		return g
	}

	return []mixedLoad{
		{name: "distant publishers", groups: []clientGroup{
			publisher,
			{name: "24, round trip of 1.8 ms", does: publishing{}, clients: 24, roundTrip: 1800 * time.Microsecond},
		}},
		{name: "nearby publishers", groups: []clientGroup{
			publisher,
			{name: "8, round trip of 0.8 ms", does: publishing{}, clients: 8, roundTrip: 800 * time.Microsecond},
		}},
		{name: "random publishers", groups: []clientGroup{
			publisher,
			{name: "20 that await no PubAck", does: publishing{}, clients: 20, every: 4 * sync},
		}},
		{name: "shared connection", groups: []clientGroup{
			publisher,
			{name: "16 on one connection", does: publishing{}, clients: 16, connections: 1},
		}},
		{name: "batches", groups: []clientGroup{publisher, batches}},
		{name: "large messages", groups: []clientGroup{
			sixteen,
			{name: "2 publishers of 16 kB", does: publishing{bytes: 16_000}, clients: 2},
		}},
		{name: "unsynced streams", groups: []clientGroup{
			publisher,
			{name: "persist_mode async", does: publishing{}, config: `,"persist_mode":"async"`, every: sync / 2},
			{name: "memory storage", does: publishing{}, config: `,"storage":"memory"`, every: sync},
		}},
		{name: "bucket", groups: []clientGroup{publisher, keys}},
		{name: "worker", groups: []clientGroup{publisher, worker}},
		{name: "results", groups: []clientGroup{withResults}},
		{name: "careful workers", groups: []clientGroup{
			publisher,
			{name: "confirmed acks", does: working{pulling: pulling{confirmAcks: true}}, pause: sync * 4 / 5},
			{name: "max_ack_pending 1", does: working{pulling: pulling{fetch: 1, maxAckPending: 1}}, pause: sync * 4 / 5},
		}},
		{name: "work queue", groups: []clientGroup{
			occasional,
			{name: "4 that fetch singly", does: working{pulling: singly, results: true}, clients: 4, think: sync, config: `,"retention":"workqueue"`},
		}},
		{name: "pipeline", groups: []clientGroup{pipeline}},
		{name: "MQTT at QoS 1", groups: []clientGroup{
			publisher,
			{name: "8 distant devices", does: publishingMQTT{qos: 1}, clients: 8, roundTrip: 2*hopTime + sync*4/5},
		}},
		{name: "MQTT at QoS 2", groups: []clientGroup{{name: "a device", does: publishingMQTT{qos: 2}}}},

		{name: "2 accounts", accounts: 2, groups: []clientGroup{publisher, inSecondAccount(batches)}},
		{name: "20 accounts", accounts: 20, groups: []clientGroup{
			publisher,
			inSecondAccount(worker),
			{name: "18 publishers with pauses", does: publishing{}, clients: 18, account: 2, ownAccounts: true, think: 4 * sync},
		}},

		{name: "cluster, R1 and R3", servers: 3, groups: []clientGroup{
			{name: "6 publishers on 3 streams", does: publishing{}, clients: 6, streams: 3},
			replicated(publisher),
		}},
		{name: "cluster, worker", servers: 3, groups: []clientGroup{replicated(publisher), replicated(worker)}},
		{name: "cluster, 2 workers", servers: 3, groups: []clientGroup{
			replicated(worker),
			replicated(clientGroup{name: "fetches of 10", does: working{pulling: pulling{fetch: 10}}, think: sync / 2}),
			replicated(clientGroup{name: "a rare publisher", does: publishing{}, every: 10 * sync}),
		}},
		{name: "cluster, results", servers: 3, groups: []clientGroup{replicated(withResults)}},
		{name: "cluster, bucket", servers: 3, groups: []clientGroup{replicated(sixteen), replicated(keys)}},
		{name: "cluster, MQTT", servers: 3, groups: []clientGroup{
			replicated(pipeline),
			{name: "4 devices at QoS 1", does: publishingMQTT{qos: 1}, clients: 4},
		}},
	}
}

func TestMixedLoads(t *testing.T) {
	gate.Only(t, "runs servers for many steps")

	table := readMixedTable(t)
	var measured []mixedRow
	complete := true
	for _, sync := range mixedSyncTimes {
		for _, load := range mixedLoads(sync) {
			var rows []mixedRow
			t.Run(fmt.Sprint(load.name, "/", sync), func(t *testing.T) {
				rows = load.run(t, sync)
				if !*rewriteMixedTable {
					table.check(t, rows)
				}
			})
			measured = append(measured, rows...)
			complete = complete && len(rows) > 0
		}
	}

	switch {
	case *rewriteMixedTable && !complete:
		t.Error("the table is not written, because some loads have failed or were not selected")
	case *rewriteMixedTable:
		writeMixedTable(t, measured)
	case complete && len(measured) != len(table):
		t.Errorf("the table has %d rows, and the loads have %d; run: %s", len(table), len(measured), mixedTableCommand)
	}
}

// run returns the load's rows of the table.
func (load mixedLoad) run(t *testing.T, sync time.Duration) (rows []mixedRow) {
	tl := newTimeline(load.startServers(t), sync)
	var meters []*waitMeter
	var starts []func()
	for i, group := range load.groups {
		g := group.connect(tl, fmt.Sprint("S", i))
		starts = append(starts, g.does.prepare(g))
		meters = append(meters, g.meters...)
	}
	tl.runFor(time.Second) // the backlogs are stored, and the servers fall idle

	// On a fast disk, the network takes a good part of each round.
	round := sync + 2*hopTime
	for _, start := range starts {
		start()
	}
	tl.runFor(150 * round) // the servers learn how long a sync takes, and use up what they may waste at first
	began, syncsBefore := tl.now, tl.syncs
	tl.runFor(500 * round)

	syncRate := float64(tl.syncs-syncsBefore) / float64(len(tl.servers)) / (tl.now - began).Seconds()
	for _, m := range meters {
		key := mixedKey{sync: sync.String(), load: load.name, clients: m.name}
		rows = append(rows, mixedRow{mixedKey: key, mixedFigures: m.since(began), syncRate: syncRate})
	}
	return rows
}

// mixedAccount returns the name of an account and of its user.
func mixedAccount(i int) string { return fmt.Sprint("A", i) }

func (load mixedLoad) startServers(t *testing.T) *lockstep {
	addAccounts := func(c *engine.Config) {
		var users []auth.User
		for i := range load.accounts {
			name := mixedAccount(i)
			c.Accounts = append(c.Accounts, engine.Account{Name: name, JetStream: new(jsapi.Unlimited())})
			users = append(users, auth.User{Name: name, Account: name})
		}
		var err error
		if c.Auth, err = auth.New(auth.Config{Users: users}); err != nil {
			t.Fatal(err)
		}
	}

	if load.servers <= 1 {
		return &lockstep{cluster: &cluster{t: t, rigs: []*rig{newRig(t, addAccounts)}}}
	}
	return &lockstep{cluster: newClusterOf(t, load.servers, addAccounts)}
}

// waitMeter records the operations of some clients.
type waitMeter struct {
	name  string
	tl    *timeline
	waits []meteredWait
}

// meteredWait is one operation. ended is 0 while it lasts.
type meteredWait struct{ began, ended time.Duration }

// begin records that an operation begins, and returns the function that records its end.
func (m *waitMeter) begin() (end func()) {
	i := len(m.waits)
	m.waits = append(m.waits, meteredWait{began: m.tl.now})
	return func() { m.waits[i].ended = m.tl.now }
}

// since returns the figures of the operations that had not ended at a time.
func (m *waitMeter) since(start time.Duration) mixedFigures {
	var ended float64
	var total, longest time.Duration
	for _, w := range m.waits {
		switch {
		case w.ended == 0:
			longest = max(longest, m.tl.now-w.began) // or a client that hangs would have no long wait
		case w.ended > start:
			ended++
			total += w.ended - w.began
			longest = max(longest, w.ended-w.began)
		}
	}
	if ended == 0 {
		m.tl.t.Fatalf("%s: no operation has ended", m.name)
	}
	return mixedFigures{rate: ended / (m.tl.now - start).Seconds(), meanMillis: 1000 * total.Seconds() / ended, longestMillis: 1000 * longest.Seconds()}
}
