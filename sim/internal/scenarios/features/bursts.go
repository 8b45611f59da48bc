package features

import (
	"fmt"
	"strings"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
)

// The client of random-config spreads single requests evenly over all features, so its stream never has much of anything. Many rules
// apply only to a state that takes many similar requests to build: a queue of messages behind one subject, dozens of expired IDs, a store
// that is full to the last chunk. The client of this file repeats each request several times, uses few subjects, and leaves out a random
// part of the features (swarm testing). The requests of a burst share entries of the log, which makes them cheap.

// BurstsRow is a stream that gets bursts of random requests. The oracle judges it.
var BurstsRow = scenario.Row{
	Name: "bursts", PerMille: 500,
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	Draw: func(d *scenario.Draw) {
		d.Values["config"] = int64(d.Rand.Uint64() >> 32)
		d.Values["replicated"] = keyed.Pick[int64](d.Rand, 0, 0, 1)
		d.Script = d.Spread(d.Rand.Between(10, 24))
		d.EveryMillis = max(d.EveryMillis, burstStepMillisMin)
		if d.Plan.Plant == "" && d.Rand.Chance(400) {
			d.Values["wildcards"] = 1
		}
		if drawsWorkers(d) {
			d.Values["workers"] = 1
			d.Values["replicated"] = 1
		}
	},
	Start: startBursts,
}

// burstStepMillisMin is the shortest duplicate window and max_age that a stream may have.
const burstStepMillisMin = 100

// drawsWorkers decides whether the stream is of the kind burstWorkers. That is the only kind for plans with a Scale, in which the oracle
// would soon lose track of the others. Plans with small slices prefer it, because they prepare the changes of consumers ahead.
func drawsWorkers(d *scenario.Draw) bool {
	perMille := 200
	if d.Plan.Node.Slice > 0 {
		perMille = 500
	}
	return d.Plan.Node.Scale > 0 || d.Plan.Plant == "" && d.Rand.Chance(perMille)
}

// The kinds of streams.
const (
	burstQueue    = "queue"    // short bursts, and always consumers
	burstLog      = "log"      // long bursts, most of them with message IDs
	burstCounters = "counters" // increments
	burstObjects  = "objects"  // an object store
	burstMirror   = "mirror"   // of an origin that is deleted and created again
	burstSource   = "source"   // of such an origin
	burstWorkers  = "workers"  // one busy consumer; see drawsWorkers
)

// burstKinds has each other kind in proportion to its share of the runs.
var burstKinds = []string{
	burstQueue, burstQueue, burstQueue, burstLog, burstLog, burstCounters, burstObjects, burstObjects, burstMirror, burstMirror, burstSource,
}

// burstAction is a kind of request.
type burstAction struct {
	perform func(*keyed.Rand)
	weight  int
	// repeats is how often it is sent in a row at most.
	repeats int
	// ready, unless nil, reports whether the request can be made now.
	ready func() bool
}

// bursts is the client. Like that of random-config, it ignores most answers.
type bursts struct {
	randomConfig
	kind    string
	actions []burstAction
	// stepMillis is the time between two bursts. Most durations are a few times as long, so that timers end between and during bursts.
	stepMillis int
	// fields are the header fields that this stream's messages may have.
	fields []burstField
	// ids and uploads count the message IDs and the uploads of objects. unanswered counts the publishes that are under way.
	ids, uploads, unanswered int
	// recreating is set from the deletion of the origin until it exists again.
	recreating bool
	// pushSID is the subscription of a push consumer's deliver subject, if any.
	pushSID string
}

func startBursts(e *scenario.Env) scenario.Running {
	spec := &plan.RandomConfig{Name: "BURSTS", Replicas: 1}
	if e.Values["replicated"] != 0 || plan.DestroysData(e.Plan) || plan.Staged(e.Plan) {
		spec.Replicas = e.Plan.SafeReplicas()
	}
	r := keyed.Key(e.Values["config"]).Rand("bursts")
	b := &bursts{
		randomConfig: randomConfig{client: e.Connect(""), spec: spec, inbox: "_BURSTS.m", consumers: map[string]object{}},
		kind:         keyed.Pick(r, burstKinds...),
		stepMillis:   max(int(e.EveryMillis), burstStepMillisMin),
	}
	if e.Values["workers"] != 0 {
		b.kind = burstWorkers
	}
	if e.Values["mirror"] != 0 {
		b.kind = burstMirror
	}
	b.drawStream(r)
	b.drawFields(r)
	if b.kind == burstWorkers {
		b.drawWorkers(r)
	} else {
		b.drawActions(r)
	}
	if e.Values["wildcards"] != 0 {
		b.actions = append(b.actions, burstAction{perform: b.expectOnWildcard, weight: 5, repeats: 2})
	}

	progress := script{client: b.client}
	create := ensure(b.client, "STREAM.CREATE."+spec.Name, "%s", encodeObject(b.config))
	scenario.InTurn([]func(func()){b.createOrigin, create}, func() {
		e.EachStep(b.burst, func() {
			b.unsubscribe()
			progress.finished = true
		})
	})
	return scenario.Running{Done: func() bool { return progress.Done() && (!b.recreating || b.client.Rotten()) }}
}

// drawActions decides which requests the client makes, and how often.
func (b *bursts) drawActions(r *keyed.Rand) {
	hasConsumer := func() bool { return len(b.consumers) > 0 }
	hasDelivery := func() bool { return len(b.open) > 0 }
	optional := func(weight int) int { return weight * keyed.Pick(r, 0, 1, 1, 3) }

	write := burstAction{perform: b.write, weight: 30, repeats: 4}
	if b.kind == burstObjects {
		write.perform = b.writeObject
		write.repeats = 1
	}
	b.actions = []burstAction{
		write,
		{perform: func(r *keyed.Rand) { b.batch(r, r.Between(1, 4)) }, weight: optional(2), repeats: 1},
		{perform: b.deleteMessage, weight: optional(8), repeats: 2},
		{perform: b.purge, weight: optional(2), repeats: 1},
		{perform: b.changeLimits, weight: optional(2), repeats: 1},
	}
	if b.copies() {
		b.actions = append(b.actions, burstAction{perform: b.recreateOrigin, weight: 2, repeats: 1, ready: func() bool { return !b.recreating }})
	}

	if b.kind != burstQueue && r.Chance(700) {
		return
	}
	b.actions = append(b.actions,
		burstAction{perform: b.putConsumer, weight: 2, repeats: 1},
		burstAction{perform: b.putConsumer, weight: 60, repeats: 1, ready: func() bool { return !hasConsumer() }},
		burstAction{perform: b.pull, weight: 20, repeats: 2, ready: hasConsumer},
		burstAction{perform: b.acknowledge, weight: optional(10), repeats: 4, ready: hasDelivery},
		burstAction{perform: b.reset, weight: optional(1), repeats: 1, ready: hasConsumer},
		burstAction{perform: b.pause, weight: optional(1), repeats: 1, ready: hasConsumer},
		burstAction{perform: b.deleteConsumer, weight: optional(1), repeats: 1, ready: hasConsumer},
	)
}

// burst sends requests without waiting for their answers.
func (b *bursts) burst(r *keyed.Rand) {
	if b.client.Rotten() {
		return
	}
	actions := r.Between(2, 8)
	if b.kind == burstLog {
		// A burst without IDs would let the duplicate window run empty.
		for range r.Between(8, 64) {
			b.write(r)
		}
		actions = r.Below(3)
	}
	if b.kind == burstWorkers {
		actions *= 2
	}
	for range actions {
		if b.kind == burstWorkers && r.Chance(300) { // the next request arrives during the commit of the earlier ones
			b.client.Sleep(time.Duration(r.LogBetween(200, 30_000)) * time.Microsecond)
		}
		action := b.drawAction(r)
		for range r.Between(1, action.repeats) {
			action.perform(r)
		}
	}
}

// drawAction draws one of the actions that are ready, by their weights.
func (b *bursts) drawAction(r *keyed.Rand) (drawn burstAction) {
	total := 0
	for _, action := range b.actions {
		if action.weight == 0 || action.ready != nil && !action.ready() {
			continue
		}
		total += action.weight
		if r.Below(total) < action.weight {
			drawn = action
		}
	}
	return drawn
}

// recentSeq draws a sequence near the end of the stream, as it will be after the publishes that are under way.
func (b *bursts) recentSeq(r *keyed.Rand) int {
	return max(int(b.seq)+b.unanswered+1-r.LogBetween(1, 12), 1)
}

// send publishes a message. fields are lines of its header. answered may be nil.
func (b *bursts) send(subject, fields string, body []byte, answered func(*scenario.Answer)) {
	request := scenario.Request{Subject: subject, Body: body}
	if fields != "" {
		request.Header = []byte("NATS/1.0\r\n" + fields + "\r\n")
	}
	b.unanswered++
	b.client.Once(request, func(a *scenario.Answer) {
		b.unanswered--
		b.told(a)
		if answered != nil {
			answered(a)
		}
	})
}

// write publishes a message or an increment.
func (b *bursts) write(r *keyed.Rand) {
	if b.kind == burstCounters {
		// The total can outgrow max_msg_size, and the room that its predecessor leaves.
		increment := keyed.Pick(r, "+1", "-1", "+999", "-1000", fmt.Sprintf("+1%0*d", r.LogBetween(1, 120), 0))
		b.send(b.subject(r), "Nats-Incr: "+increment+"\r\n"+b.drawHeader(r), nil, nil)
		return
	}
	b.send(b.subject(r), b.drawHeader(r), make([]byte, r.LogBetween(1, 200)-1), nil)
}

// expectOnWildcard publishes with a condition on the last sequence of a pattern, then removes messages, and publishes so again. The server
// caches that sequence.
func (b *bursts) expectOnWildcard(r *keyed.Rand) {
	tokens := strings.Split(b.subject(r), ".")
	tokens[keyed.Pick(r, 0, r.Below(len(tokens)))] = "*"
	publish := func(answered func(*scenario.Answer)) {
		const fields = "Nats-Expected-Last-Subject-Sequence: %d\r\nNats-Expected-Last-Subject-Sequence-Subject: %s\r\n"
		b.send(b.subject(r), fmt.Sprintf(fields, b.recentSeq(r), strings.Join(tokens, ".")), nil, answered)
	}

	publish(func(*scenario.Answer) { publish(nil) })
	remove := keyed.Pick(r, b.deleteMessage, b.purge)
	remove(r)
}

// writeObject uploads an object, gives an earlier upload a name, or deletes an object. Like nats.go, it sends the metadata right behind the
// chunks.
func (b *bursts) writeObject(r *keyed.Rand) {
	chunks := r.Between(1, 4)
	upload := max(b.uploads-r.Below(3), 1)
	metadata := object{"chunks": chunks}
	var outcome uploadOutcome

	switch what := r.Below(10); {
	case what < 7:
		b.uploads++
		upload = b.uploads
		size := r.LogBetween(20, 400)
		for i := range chunks {
			if i == chunks-1 {
				size = r.Between(1, size)
			}
			b.send(fmt.Sprint(burstChunks, upload), "", make([]byte, size), func(a *scenario.Answer) {
				outcome.chunkRefused = outcome.chunkRefused || surelyRefused(a)
				b.judgeUpload(upload, outcome)
			})
		}
	case what < 9:
		metadata = object{"deleted": true}
	}

	metadata["nuid"] = fmt.Sprint(upload)
	b.send(b.subject(r), "Nats-Rollup: sub\r\n", encodeObject(metadata), func(a *scenario.Answer) {
		_, outcome.metadataStored = succeeded(a)
		b.judgeUpload(upload, outcome)
	})
	if r.Chance(500) {
		b.api("STREAM.PURGE."+b.spec.Name, object{"filter": fmt.Sprint(burstChunks, upload-r.Below(3))}, nil)
	}
}

// uploadOutcome is what the answers to an upload have said so far.
type uploadOutcome struct{ chunkRefused, metadataStored bool }

// judgeUpload checks that a refused upload has not replaced its object. The oracle cannot tell, because it reads the number of chunks that
// were sent from the log, where the server has put it.
func (b *bursts) judgeUpload(upload int, outcome uploadOutcome) {
	if outcome.chunkRefused && outcome.metadataStored && !b.client.Rotten() {
		b.client.Wrong("object", "upload %d to %s has replaced the object although a chunk was refused", upload, b.spec.Name)
	}
}

func (b *bursts) deleteMessage(r *keyed.Rand) {
	b.api("STREAM.MSG.DELETE."+b.spec.Name, object{"seq": b.recentSeq(r), "no_erase": r.Chance(950)}, nil)
}

func (b *bursts) purge(r *keyed.Rand) {
	request := object{"filter": keyed.Pick(r, "", b.subject(r), b.subject(r))}
	switch r.Below(3) {
	case 0:
		request["seq"] = b.recentSeq(r)
	case 1:
		request["keep"] = r.Between(1, 4)
	}
	b.api("STREAM.PURGE."+b.spec.Name, request, nil)
}
