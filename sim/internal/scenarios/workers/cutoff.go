package workers

import (
	"fmt"
	"strings"
	"time"

	"weir/node/engine"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/sim/internal/sites"
	"weir/sim/world"
)

// CutOffRow is a short run on servers of its own, in which a leader is cut off while it has credit, and its worker pulls once more.
// Meanwhile another worker acknowledges an expired delivery through a follower, which has to repeat the ack to the next leader. At last the
// next leader stores a job, which the former leader must not deny with "No Messages".
//
// A leader returns unused credit long before an ordinary election ends. So these servers elect quickly, and the first of them is slow to
// notice that it has lost its majority, as if its clock stood still.
var CutOffRow = scenario.Row{
	Name: "cut-off-workers", PerMille: 50, Nodes: 3, Epilogue: true, OwnServers: true, AvoidsDamage: true,
	Start: startCutOff,
}

func startCutOff(e *scenario.Env) scenario.Running {
	const servers, stranded, follower, backlog = 3, 0, 1, 100
	r := e.World.Key().Rand("cut-off story")
	p := sites.StartLone(e.World, world.SiteConfig{Name: e.Name, Servers: servers, Configure: func(server int, c *engine.Config) {
		c.Cluster.TickNanos = 5 * millisecond
		if server == stranded {
			c.Cluster.ElectionTicks = 200
		}
	}}).For(e)
	p.Sleep(50 * time.Millisecond) // a server admits clients only once it has recovered its disk
	leader := func() int {
		server, _ := p.Hub.Invariants.StreamLeader(stream)
		return server
	}

	worker := p.Hub.Connect(stranded)
	worker.API("$JS.API.STREAM.CREATE."+stream, fmt.Sprintf(`{"name":%q,"num_replicas":%d}`, stream, servers), nil)
	if leader() != stranded {
		worker.API("$JS.API.STREAM.LEADER.STEPDOWN."+stream, fmt.Sprintf(`{"placement":{"preferred":"%s-%d"}}`, e.Name, stranded+1), nil)
	}
	for job := range backlog {
		worker.Publish(stream, fmt.Append(nil, "job ", job))
	}
	const consumerConfig = `{"stream_name":%q,"config":{"durable_name":"solo","ack_policy":"explicit"}}`
	worker.API("$JS.API.CONSUMER.CREATE."+stream+".solo", fmt.Sprintf(consumerConfig, stream), nil)
	const idleConfig = `{"stream_name":%q,"config":{"durable_name":"idle","ack_policy":"explicit","deliver_policy":"new"}}`
	worker.API("$JS.API.CONSUMER.CREATE."+stream+".idle", fmt.Sprintf(idleConfig, stream), nil)

	slowWorker := p.Hub.Connect(follower)
	expired := expiredDelivery(p, slowWorker)

	pulls := 0
	pull := func() (served bool) {
		pulls++
		inbox := fmt.Sprint("_W.", pulls)
		worker.Subscribe(inbox, "", func(m *sites.Message) { served = served || m.Reply != "" })
		worker.PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+stream+".solo", inbox, []byte(`{"batch":1,"expires":5000000000}`))
		return p.Await(200*time.Millisecond, func() bool { return served })
	}

	// A leader asks for credit if its worker is faster than the disks.
	slowUntil := p.Now() + time.Second
	for server := range servers {
		p.Hub.SlowDisk(server, world.Slowdown{Until: int64(slowUntil), Calls: world.LogSyncs, Delay: 20 * time.Millisecond})
	}
	allServed := true
	for range r.Between(10, backlog/2) {
		allServed = allServed && pull()
	}
	if !allServed || expired == "" || leader() != stranded {
		return p.Report() // With such short timeouts, an election can come too soon.
	}

	p.Hub.Isolate(stranded)
	answered := false
	slowWorker.RequestAsync(expired, []byte("+ACK"), func(*sites.Message) { answered = true })
	if r.Chance(500) {
		p.Await(time.Second, func() bool { return leader() != stranded })
		p.Sleep(time.Microsecond) // A request at the very instant of the election does not count as later.
		pull()                    // Package invariant checks this case in every run.
	} else if pull() {
		p.Fail("leader-without-majority", "node %d has served a pull request that came after it was cut off", stranded)
	}
	p.Await(time.Second, func() bool { return answered }) // Package invariant compares the confirmation with the commits.
	if answered {
		pollAfterPublish(p, slowWorker, worker)
	}
	return p.Report()
}

// pollAfterPublish stores a job for the consumer "idle", and then lets a worker fetch with no_wait. The worker may get no answer.
func pollAfterPublish(p *sites.Pair, publisher, worker *sites.Client) {
	pubAck := publisher.Request(stream, []byte("late job"), time.Second).String()
	if !strings.Contains(pubAck, `"seq"`) || strings.Contains(pubAck, `"error"`) {
		return
	}

	const noMessages = 404
	var answer *sites.Message
	worker.Subscribe("_W.idle", "", func(m *sites.Message) { answer = m })
	worker.PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+stream+".idle", "_W.idle", []byte(`{"batch":1,"no_wait":true}`))
	if p.Await(200*time.Millisecond, func() bool { return answer != nil }) && response.Status(answer.Header) == noMessages {
		p.Fail("stale-no-messages", "a fetch was told that there are no messages after a publish had been acknowledged with %s", pubAck)
	}
}

// expiredDelivery lets a job of a new consumer come twice. It returns the ack subject of the first delivery, or "" if a delivery is missing.
func expiredDelivery(p *sites.Pair, worker *sites.Client) string {
	const config = `{"stream_name":%q,"config":{"durable_name":"slow","ack_policy":"explicit","ack_wait":%d,"max_ack_pending":1}}`
	worker.API("$JS.API.CONSUMER.CREATE."+stream+".slow", fmt.Sprintf(config, stream, 100*millisecond), nil)

	var ackSubjects []string
	worker.Subscribe("_W.slow", "", func(m *sites.Message) {
		if m.Reply != "" {
			ackSubjects = append(ackSubjects, m.Reply)
		}
	})
	worker.PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+stream+".slow", "_W.slow", []byte(`{"batch":2,"expires":5000000000}`))
	if !p.Await(time.Second, func() bool { return len(ackSubjects) == 2 }) {
		return ""
	}
	return ackSubjects[0]
}
