package failover

import (
	"fmt"
	"slices"
	"time"

	"weir/disk/memfs"
	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/sim/internal/sites"
	"weir/sim/world"
)

// YoungRow is a short run on servers of its own, in which a leader crashes before it has recorded the consumers of some watchers. The next
// leader has to tell initial values from updates by the watchers' positions alone, so one watcher stands at each position.
var YoungRow = scenario.Row{
	Name: "young-watchers", PerMille: 50, Nodes: 3, Epilogue: true, OwnServers: true, AvoidsDamage: true,
	Start: startYoung,
}

const youngStream = "YOUNG"

// youngWatcher pulls from a last_per_subject consumer.
type youngWatcher struct {
	conn *sites.Client
	name string
	// got has the stream sequences of its deliveries.
	got []uint64
}

func startYoung(e *scenario.Env) scenario.Running {
	const servers = 3
	p := sites.StartLone(e.World, world.SiteConfig{Name: e.Name, Servers: servers}).For(e)
	p.Sleep(10 * tick) // A server admits clients only once it has recovered its disk.
	config := fmt.Sprintf(`{"name":%q,"subjects":["key.*"],"num_replicas":%d}`, youngStream, servers)
	p.Hub.Connect(0).API("$JS.API.STREAM.CREATE."+youngStream, config, nil)
	leader, _ := p.Hub.Invariants.StreamLeader(youngStream)
	conn := p.Hub.Connect((leader + 1) % servers)

	// The messages 2 and 3 are old values, which no watcher may get. The update 6 is overwritten too, but every watcher must get it.
	initial, updates, want := []string{"a", "b", "b", "b"}, []string{"a", "b", "b"}, []uint64{1, 4, 5, 6, 7}
	putKeys(p, conn, initial)
	var watchers []*youngWatcher
	for taken := 1; taken < len(want); taken++ {
		w := startYoungWatcher(p, conn, fmt.Sprint("after", taken))
		w.pull(taken)
		watchers = append(watchers, w)
	}
	putKeys(p, conn, updates)
	for i, w := range watchers {
		p.Expect("the deliveries before the crash", func() bool { return len(w.got) == i+1 })
	}

	p.Hub.Inject(plan.Fault{Kind: plan.FaultCrash, Disk: memfs.LoseAll.String(), Nodes: 1 << leader, DurMillis: patience.Milliseconds()})
	for _, w := range watchers {
		w.pull(len(want) - len(w.got))
	}
	for _, w := range watchers {
		p.Await(patience, func() bool { return p.Failed() || slices.Contains(w.got, want[len(want)-1]) || len(w.got) == len(want) })
		if !slices.Equal(w.got, want) {
			p.Fail("watcher-misplaced", "the watcher %s has got the messages %v, want %v", w.name, w.got, want)
		}
	}
	return p.Report()
}

// putKeys writes some keys in their order, and waits until all are stored.
func putKeys(p *sites.Pair, conn *sites.Client, keys []string) {
	stored := 0
	for _, key := range keys {
		conn.RequestAsync("key."+key, nil, func(*sites.Message) { stored++ })
	}
	p.Expect("the PubAcks", func() bool { return stored == len(keys) })
}

func startYoungWatcher(p *sites.Pair, conn *sites.Client, name string) *youngWatcher {
	const request = `{"stream_name":%q,"config":{"deliver_policy":"last_per_subject","filter_subject":"key.*","ack_policy":"none",` +
		`"mem_storage":true,"num_replicas":1,"inactive_threshold":%d}}`
	conn.API("$JS.API.CONSUMER.CREATE."+youngStream+"."+name, fmt.Sprintf(request, youngStream, patience), nil)

	w := &youngWatcher{conn: conn, name: name}
	conn.Subscribe("watcher."+name, "", func(m *sites.Message) {
		d, isDelivery := response.ParseDelivery([]byte(m.Reply))
		if !isDelivery || d.ConsumerSeq != uint64(len(w.got)+1) {
			p.Fail(readerGap, "the watcher %s has got %q after the messages %v", name, m, w.got)
		}
		w.got = append(w.got, d.StreamSeq)
	})
	return w
}

func (w *youngWatcher) pull(batch int) {
	request := terms{Batch: batch, Expires: time.Hour}
	w.conn.PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+youngStream+"."+w.name, "watcher."+w.name, []byte(request.String()))
}
