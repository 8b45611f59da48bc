package features

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"

	"weir/linearizability/consumers"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// PipelineRow publishes and consumes without waiting for answers.
var PipelineRow = scenario.Row{
	Name: "pipeline", PerMille: 300,
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	In:       func(p *plan.Plan) bool { return p.Pipeline != nil },
	Draw:     drawPipeline,
	Start: func(e *scenario.Env) scenario.Running {
		return scenario.Running{Done: StartPipeline(e.Connect(""), e.Plan).Done}
	},
}

func drawPipeline(d *scenario.Draw) {
	d.Plan.Pipeline = new(d.Burst(20, 80))
	if len(d.Plan.Faults) > 1 { // plans that isolate one fault stay as they are
		slowDown(d.Plan, d.Plan.Pipeline)
	}
}

// slowDown delays part of the system while a script runs, so that operations in flight can overtake each other: some links
// of a cluster, or the reads of a single server.
func slowDown(p *plan.Plan, s *plan.Script) {
	r := keyed.Key(p.Seed).Rand("slow down")
	switch {
	case r.Chance(500):
	case p.Nodes > 1:
		p.Faults = append(p.Faults, plan.Fault{
			AtMillis: s.AtMillis, DurMillis: p.HealMillis - s.AtMillis - 1, Kind: plan.FaultGray,
			On:    keyed.Pick(r, plan.ShapeIn, plan.ShapeOut, plan.ShapeBridge),
			Nodes: 1 << r.Below(p.Nodes), N: int64(r.LogBetween(5, 50)),
		})
	default:
		p.Node.CacheBytes, p.Node.CheckpointBytes = 1, 2<<10
	}
}

// pipelineStream is the name of the Pipeline's stream.
const pipelineStream = "PIPELINE"

// The consumers of a Pipeline.
const (
	hasty   = "hasty"   // pull; its ack wait is so short that acks race with redeliveries
	patient = "patient" // pull; it never redelivers, so a delivery that the server drops is missed
	pushed  = "pushed"  // push, to a queue group of two
)

// pipelineDrainMax is how long consumers may take to deliver everything once faults have ended.
const pipelineDrainMax = 60 * second

// paddingMax bounds the size of payloads. They are large enough to cause checkpoints, after which deliveries wait for the disk.
const paddingMax = 400

// Pipeline is a client that does not wait for answers. It keeps publishes, pull requests and acks in flight while the stream changes
// its leader, and checks what sequential clients cannot: the order of one connection's messages, and the limits of each pull request.
type Pipeline struct {
	client scenario.Client
	plan   *plan.Plan
	// connection is the one on which the steps began.
	connection uint64
	// sent holds the published messages. The payload of each is its index.
	sent []pipelined
	// deliveries holds those of each consumer, delivered their messages, and confirmed the connection on which the ack of a message was
	// confirmed.
	deliveries map[string][]consumers.Delivery
	delivered  map[consumed]bool
	confirmed  map[consumed]uint64
	inboxes    int
	poison     Poison // of the push consumer
	began      int64  // when the stream and the consumers were there
	// moved is set once the client has asked for another leader. Deliveries of two leaders may be lost or overtake each other.
	moved bool
	done  bool
}

// pipelined is a published message.
type pipelined struct {
	connection uint64
	seq        uint64 // from its acknowledgement or a delivery; 0 while unknown
	refused    bool
}

// consumed is a stream sequence of one consumer.
type consumed struct {
	consumer string
	seq      uint64
}

// StartPipeline runs p.Pipeline on a client that nothing else uses.
func StartPipeline(client scenario.Client, p *plan.Plan) *Pipeline {
	l := &Pipeline{client: client, plan: p, delivered: map[consumed]bool{}, confirmed: map[consumed]uint64{}}
	l.deliveries = map[string][]consumers.Delivery{}
	l.poison = NewPoison(p, pushed)
	client.At(p.Pipeline.AtMillis*1_000_000, func() {
		scenario.InTurn([]func(func()){
			ensureStream(client, p, pipelineStream, ""),
			ensureConsumer(client, pipelineStream+"."+hasty, l.ackWait(), ""),
			ensureConsumer(client, pipelineStream+"."+patient, never, ""),
			ensureConsumer(client, pipelineStream+"."+pushed, 2*second, `,"deliver_subject":"_P.push","deliver_group":"workers"`),
		}, func() {
			l.connection, l.began = client.Connection(), client.Now()
			l.step(0)
		})
	})
	return l
}

// Done reports whether the consumers are drained and everything has been checked.
func (l *Pipeline) Done() bool { return l.done }

func (l *Pipeline) ackWait() int64 { return millis(2*int(l.plan.Pipeline.EveryMillis) + 10) }

func (l *Pipeline) after(nanos int64, f func()) {
	l.client.At(l.client.Now()+nanos, func() { l.client.WhenReady(f) })
}

func (l *Pipeline) step(at int) {
	script := l.plan.Pipeline
	if at == len(script.Steps) {
		l.drain(l.client.Now())
		return
	}
	l.joinGroup()
	r := keyed.Key(script.Steps[at]).Rand("pipeline")
	switch what := r.Below(100); {
	case what < 25:
		l.burst(r, r.LogBetween(1, 6))
	case what < 32 && l.plan.Nodes > 1:
		l.moved = true
		l.client.Once(scenario.Request{Subject: "$JS.API.STREAM.LEADER.STEPDOWN." + pipelineStream}, func(*scenario.Answer) {})
		l.burst(r, 20)
	case what < 36:
		l.client.Flush(func() {}) // detects a dead connection
	default:
		l.pull(keyed.Pick(r, hasty, hasty, patient), scenario.Pull{
			Batch: r.LogBetween(1, 16), ExpiresNanos: millis(keyed.Pick(r, 0, 1, 1) * r.LogBetween(1, 200)), MaxBytes: keyed.Pick(r, 0, r.Between(50, 2000)),
		}, r.Chance(100))
	}
	l.after(script.EveryMillis*1_000_000, func() { l.step(at + 1) })
}

// joinGroup subscribes the two members of the push consumer's queue group, unless the connection has them already.
func (l *Pipeline) joinGroup() {
	for _, sid := range []string{"worker1", "worker2"} {
		l.client.QueueSubscribe(sid, "_P.push", "workers", func(a *scenario.Answer) { l.receive(pushed, a) })
	}
}

// burst publishes n messages within about the time that one commit or one transfer of leadership takes.
func (l *Pipeline) burst(r *keyed.Rand, n int) {
	commit := l.plan.Disk.SyncMinMicros + l.plan.Disk.SyncMeanMicros + 2*l.plan.Cluster.LatencyMeanMicros
	for range n {
		l.after(int64(r.Exp(int(2*commit)))*1000, l.publish)
	}
}

func (l *Pipeline) publish() {
	i := len(l.sent)
	l.sent = append(l.sent, pipelined{connection: l.client.Connection()})
	request := scenario.Request{Subject: pipelineStream + ".x", Body: fmt.Appendf(nil, "%*d", 1+i*37%paddingMax, i)}
	l.client.Once(request, func(a *scenario.Answer) {
		if result, ok := ackOf(a); ok && result.Error == nil {
			l.stored(i, result.Seq)
		} else {
			l.sent[i].refused = ok && (result.Error.Definite() || result.Error.NotStored()) || a != nil && a.Status == response.NoResponders
		}
	})
}

// stored records the sequence of a message. The client never repeats a publish, so there must be only one.
func (l *Pipeline) stored(i int, seq uint64) {
	if known := l.sent[i].seq; known != 0 && known != seq {
		l.client.Wrong("pipeline-duplicate", "message %d was published once and has the sequences %d and %d", i, known, seq)
	}
	l.sent[i].seq = seq
}

// pull sends a pull request and keeps listening after its end, unless it is abandoned right away.
func (l *Pipeline) pull(consumer string, p scenario.Pull, abandon bool) {
	l.inboxes++
	p.Consumer = pipelineStream + "." + consumer
	inbox, count, size, ended := fmt.Sprint("_P.", l.inboxes), 0, 0, 0
	l.client.Subscribe(inbox, inbox, func(a *scenario.Answer) {
		if a.Status != 0 {
			ended = a.Status
			return
		}
		count, size = count+1, size+len(a.Reply)+len(a.Payload)
		if count > p.Batch || p.MaxBytes > 0 && size > p.MaxBytes || ended != 0 {
			l.client.Wrong("pull-exceeded", "request %s got %d messages of %d bytes, the last after status %d", p.Request(inbox).Body, count, size, ended)
		}
		l.receive(consumer, a)
	})
	l.client.Publish(p.Request(inbox))
	if abandon && (consumer == hasty || l.plan.Machines() == 1) { // between servers, a delivery may be lost with its subscription
		l.client.Unsubscribe(inbox, 0)
	}
}

// oneLeader reports whether all deliveries and confirmations of a connection come from the same server.
func (l *Pipeline) oneLeader() bool {
	return l.plan.Machines() == 1 || !l.moved && l.client.KeptLeader(pipelineStream, l.began)
}

// receive checks a delivery and acknowledges it, for the hasty consumer at about the time of its redelivery.
func (l *Pipeline) receive(consumer string, a *scenario.Answer) {
	if a.Status != 0 {
		return
	}
	d, ok := response.ParseDelivery(a.Reply)
	i, err := strconv.Atoi(string(bytes.TrimSpace(a.Payload)))
	message, reply := consumed{consumer, d.StreamSeq}, string(a.Reply)
	switch {
	case !ok || err != nil || i < 0 || i >= len(l.sent):
		l.client.Wrong("consumer-invented", "%s delivered %q", reply, a.Payload)
		return
	case l.confirmed[message] == l.client.Connection() && l.oneLeader():
		// The general rules allow this for a request that was sent before the confirmation.
		l.client.Wrong("consumer-redelivered", "%s arrived after the confirmation of its ack", reply)
	}
	l.stored(i, d.StreamSeq)
	l.delivered[message] = true
	l.deliveries[consumer] = append(l.deliveries[consumer], d.Seen(0, l.client.Now()))
	if consumer == pushed && l.poison.Refuses(d.StreamSeq) {
		return
	}

	delay := int64(0)
	if consumer == hasty {
		delay = l.client.Key().Exp(2*l.ackWait(), "late ack", d.ConsumerSeq)
	}
	l.after(delay, func() {
		l.client.Once(scenario.Request{Subject: reply}, func(a *scenario.Answer) {
			if a != nil && a.Status == 0 {
				l.confirmed[message] = l.client.Connection()
			}
		})
	})
}

// drain pulls until every stored message has been delivered. since is the last time at which faults were seen to go on.
func (l *Pipeline) drain(since int64) {
	if !l.client.Steady() {
		since = l.client.Now()
	}
	missing := l.missing()
	if l.client.Steady() && len(missing) == 0 || l.client.Rotten() || l.client.Now() > since+pipelineDrainMax {
		if len(missing) > 0 && !l.client.Rotten() {
			l.client.Wrong("consumer-lost", "%s: never delivered: %+v", pipelineStream, missing)
		}
		l.checkOrder()
		l.checkConsumers()
		l.poison.End()
		l.done = true
		return
	}
	l.joinGroup()
	for _, m := range missing {
		if m.consumer != pushed {
			l.pull(m.consumer, scenario.Pull{Batch: len(l.sent)}, false)
		}
	}
	l.client.Flush(func() { l.after(retryNanos, func() { l.drain(since) }) })
}

// missing returns, for each consumer, the first message that it still owes.
func (l *Pipeline) missing() (owed []consumed) {
	owing := []string{hasty, pushed}
	diskFails := slices.ContainsFunc(l.plan.Faults, func(f plan.Fault) bool { return f.Kind == plan.FaultError || f.Kind == plan.FaultNoSpace })
	if l.oneLeader() && l.client.Connection() == l.connection && !diskFails {
		owing = append(owing, patient) // nothing can have lost a delivery
	}
	for _, c := range owing {
		if i := slices.IndexFunc(l.sent, func(m pipelined) bool { return m.seq != 0 && !l.delivered[consumed{c, m.seq}] }); i >= 0 {
			owed = append(owed, consumed{c, l.sent[i].seq})
		}
	}
	return owed
}

func (l *Pipeline) checkConsumers() {
	for _, name := range []string{hasty, patient, pushed} {
		seen := consumers.History{Name: name, Deliveries: l.deliveries[name]}
		for _, v := range seen.Check() {
			l.client.Wrong(string(v.Class), "%s", v.Detail)
		}
	}
}

// checkOrder checks that the messages of each connection are stored in the order of their publishes, and refused ones not at all.
func (l *Pipeline) checkOrder() {
	var before pipelined
	for i, m := range l.sent {
		switch {
		case m.seq == 0:
			continue
		case m.refused:
			l.client.Wrong("pipeline-refused-stored", "message %d was refused and has sequence %d", i, m.seq)
		case m.connection == before.connection && m.seq <= before.seq:
			l.client.Wrong("pipeline-order", "message %d has sequence %d, an earlier one of its connection has %d", i, m.seq, before.seq)
		}
		before = m
	}
}
