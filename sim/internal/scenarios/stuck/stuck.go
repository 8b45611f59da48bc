// Package stuck is the scenario in which one stream cannot run, commit or checkpoint on a server, before and after a power loss, while other
// streams write more than its disk can hold.
//
// The others are served as if nothing were wrong, a message that one of them erases leaves the disk, and in the end the stuck stream has all
// that it acknowledged.
package stuck

import (
	"bytes"
	"encoding/json"
	"fmt"
	"time"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/model/jsapi"
	"weir/node"
	"weir/node/auth"
	"weir/node/engine"
	"weir/node/storage"
	"weir/sim/internal/canary"
	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/sim/internal/scenarios/bystander"
	"weir/sim/world"
)

// Row is the scenario.
var Row = scenario.Row{
	Name: "stuck", PerMille: 18, Nodes: 3, Alone: true, Draw: draw, Prepare: prepare, Start: start,
	UnderFaults: scenario.UnderFaults{Span: 10 * time.Second, Progress: []string{bystander.Harmed}},
}

const (
	// holder is the server with the stuck replica, and partner the other one of a stream with two.
	holder, witness, partner = 0, 1, 2
	tenant                   = "tenant"

	// In each of two rounds, two streams write roundMessages each. The disk has space for the stuck stream, a snapshot of it, and the log.
	diskBytes     = 3 << 20
	messageBytes  = 12 << 10
	roundMessages = 100

	second = int64(time.Second)
	// The times of the faults, and how long the servers may take to elect leaders after each.
	stuckAt, powerLossAt, healedAt = 10 * second, 24 * second, 38 * second
	settleTime                     = 7 * second
)

// The values of "cause".
const (
	partnerDown = iota
	accountDisabled
	checkpointsFail
	checkpointsOfOneReplicaFail
)

func draw(d *scenario.Draw) {
	d.Values["cause"] = keyed.Pick[int64](d.Rand, partnerDown, accountDisabled, checkpointsFail, checkpointsOfOneReplicaFail)
	d.Values["messages"] = int64(d.Rand.LogBetween(1, 20))

	n := &d.Plan.Node
	n.SegmentBytes, n.BlockBytes = 32<<10, 32<<10
	n.CheckpointBytes = keyed.Pick(d.Rand, 32<<10, 64<<10)
	n.ReserveBytes = keyed.Pick(d.Rand, 0, 8<<10)
	d.Plan.Cluster.LogTailBytes = 64 << 10
}

func prepare(e *scenario.Env) {
	e.World.Configure(func(server int, c *node.Config) {
		c.Engine.Cluster.Tags = []string{world.Name(server)}
		c.Engine.Auth = e.World.Authenticator(auth.User{Name: tenant, Password: tenant, Account: tenant})

		account := engine.Account{Name: tenant, JetStream: new(jsapi.Unlimited())}
		if now := e.World.Now(); e.Values["cause"] == accountDisabled && stuckAt <= now && now < healedAt {
			account.JetStream = nil
		}
		c.Engine.Accounts = []engine.Account{account, {Name: "$G", JetStream: new(jsapi.Unlimited())}}
	})
}

// run is the state of the scenario.
type run struct {
	*scenario.Env
	cause        int64
	owner, other scenario.Client // of the stuck stream, and of the others
	checkpoints  string          // the path of those that fail

	published    int
	acknowledged []message
	unfinished   int // loads and checks
}

// message is one of the stuck stream.
type message struct {
	Seq  uint64
	Data []byte
}

func start(e *scenario.Env) scenario.Running {
	r := &run{Env: e, cause: e.Values["cause"], other: e.ConnectTo(witness, ""), unfinished: 2}
	user, replicas, tags := "", 1, []string{world.Name(holder)}
	switch r.cause {
	case partnerDown:
		replicas, tags = 2, []string{"!" + world.Name(witness)}
	case accountDisabled:
		user = tenant
	case checkpointsOfOneReplicaFail:
		replicas, tags = 3, nil
	}
	r.owner = e.ConnectTo(holder, user)

	create(r.other, "NEIGHBOUR", 1, 4, []string{world.Name(holder)}, func() {})
	create(r.other, "SHARED", 3, 4, nil, func() {})
	create(r.owner, "STUCK", replicas, -1, tags, func() {
		lead := fmt.Appendf(nil, `{"placement":{"preferred":%q}}`, world.Name(holder))
		r.owner.Once(scenario.Request{Subject: "$JS.API.STREAM.LEADER.STEPDOWN.STUCK", Body: lead}, func(*scenario.Answer) {
			r.publish(int(e.Values["messages"]))
		})
	})

	e.At(stuckAt, r.inject)
	if e.HasFaults() {
		e.At(stuckAt+settleTime, e.BeginFaults)
	}
	e.At(powerLossAt, func() {
		r.World.PowerOff(holder, time.Second/10)
		r.round()
	})
	e.At(healedAt-2*second, r.erase)
	e.At(healedAt, r.heal)
	return scenario.Running{Done: func() bool { return r.unfinished == 0 }}
}

func create(client scenario.Client, name string, replicas, maxMsgs int, tags []string, then func()) {
	config, _ := json.Marshal(map[string]any{
		"name": name, "subjects": []string{name + ".*"}, "num_replicas": replicas, "max_msgs": maxMsgs, "placement": map[string]any{"tags": tags},
	})
	succeed(client, scenario.Request{Subject: "$JS.API.STREAM.CREATE." + name, Body: config}, func(response.Result) { then() })
}

// succeed repeats a request until it has no error.
func succeed(client scenario.Client, request scenario.Request, then func(response.Result)) {
	client.Ask(request, func(a *scenario.Answer) {
		if result, ok := resultOf(a); ok {
			then(result)
		} else {
			client.Later(func() { succeed(client, request, then) })
		}
	})
}

func resultOf(a *scenario.Answer) (result response.Result, ok bool) {
	ok = a != nil && json.Unmarshal(a.Payload, &result) == nil && result.Error == nil
	return result, ok
}

// publish offers the stuck stream that many messages, one after the other, until one is not acknowledged.
func (r *run) publish(n int) {
	if n == 0 {
		return
	}

	r.published++
	body := fmt.Append(make([]byte, messageBytes/2), r.published)
	r.owner.Once(scenario.Request{Subject: "STUCK.x", Body: body}, func(a *scenario.Answer) {
		if ack, ok := resultOf(a); ok {
			r.acknowledged = append(r.acknowledged, message{ack.Seq, body})
			r.publish(n - 1)
		}
	})
}

func (r *run) inject() {
	switch r.cause {
	case partnerDown:
		// The message reaches the log of the holder alone.
		r.World.SlowDisk(partner, world.Slowdown{From: stuckAt, Until: stuckAt + second, Calls: world.LogSyncs, Delay: time.Second})
		r.publish(1)
		r.At(stuckAt+second/10, func() { r.World.PowerOff(partner, time.Duration(healedAt-stuckAt)) })
	case accountDisabled:
		r.World.PowerOff(holder, time.Second/10)
	default:
		r.checkpoints = world.Dir + "/" + storage.GroupDir(r.World.Invariants.Replica(holder, "STUCK").Group()) + "/checkpoint"
	}
	r.round()
}

// round loads the other streams, once they have leaders again.
func (r *run) round() {
	r.At(r.World.Now()+settleTime, func() {
		r.World.Disk(holder).SetCapacity(diskBytes)
		for _, subject := range []string{"NEIGHBOUR.x", "SHARED.x"} {
			r.unfinished++
			load := bystander.Load{Subject: subject, Messages: roundMessages, Bytes: messageBytes, Pause: 10 * time.Millisecond}
			bystander.Watch(r.other, load, func() { r.unfinished-- })
		}

		if r.cause == checkpointsFail || r.cause == checkpointsOfOneReplicaFail {
			r.World.Disk(holder).Inject(memfs.Fault{On: memfs.OpWrite, Under: r.checkpoints, Err: vfs.ErrIO})
			r.publish(roundMessages / 2)
		}
		if r.cause == checkpointsOfOneReplicaFail {
			r.At(r.World.Now()+4*second, func() {
				bystander.Watch(r.other, bystander.Load{Subject: "STUCK.x", Messages: 3}, func() {}) // the other replicas are well
			})
		}
	})
}

// erase has a message erased shortly before the holder loses power. The search at the end of the run looks for it.
func (r *run) erase() {
	request := scenario.Request{
		Subject: "NEIGHBOUR." + canary.New(canary.Stuck, 1),
		Header:  fmt.Appendf(nil, "NATS/1.0\r\nNats-Msg-Id: %s\r\n\r\n", canary.New(canary.Stuck, 2)),
		Body:    []byte(canary.New(canary.Stuck, 3)),
	}
	succeed(r.other, request, func(ack response.Result) {
		request := scenario.Request{Subject: "$JS.API.STREAM.MSG.DELETE.NEIGHBOUR", Body: fmt.Appendf(nil, `{"seq":%d}`, ack.Seq)}
		succeed(r.other, request, func(response.Result) { r.unfinished-- })
	})
}

// heal restarts the holder with a sound disk and configuration, so that the stuck stream has only what the log has kept.
func (r *run) heal() {
	r.World.PowerOff(holder, time.Second/10)
	r.At(healedAt+settleTime, func() {
		succeed(r.owner, scenario.Request{Subject: "STUCK.x"}, func(response.Result) { r.readBack(r.acknowledged) })
	})
}

func (r *run) readBack(messages []message) {
	if len(messages) == 0 {
		r.unfinished--
		return
	}

	want := messages[0]
	r.owner.Ask(scenario.Request{Subject: "$JS.API.STREAM.MSG.GET.STUCK", Body: fmt.Appendf(nil, `{"seq":%d}`, want.Seq)}, func(a *scenario.Answer) {
		var got struct{ Message message }
		if json.Unmarshal(a.Payload, &got) != nil || !bytes.Equal(got.Message.Data, want.Data) {
			r.Wrong("stuck-stream-lost", "message %d was acknowledged, and now reads %.200s", want.Seq, a.Payload)
		}
		r.readBack(messages[1:])
	})
}
