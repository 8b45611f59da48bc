package features

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strings"

	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/stream"
	"weir/model/subject"
	"weir/node/event"
	"weir/node/jetstream"
	"weir/node/replica"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/transport/wire"
)

// BoundsRow tries sizes around the limits of the server.
var BoundsRow = scenario.Row{
	Name: "bounds", PerMille: 60,
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout, sparedBounds},
	In:       func(p *plan.Plan) bool { return p.Bounds != nil },
	Draw:     func(d *scenario.Draw) { d.Plan.Bounds = new(d.Burst(2, 4)) },
	Start: func(e *scenario.Env) scenario.Running {
		return scenario.Running{Done: StartBounds(e.Connect(""), e.Plan).Done}
	},
}

// sparedBounds holds for most clusters: the messages are many or large, and each replica multiplies the cost.
func sparedBounds(p *plan.Plan) bool {
	return keyed.Key(p.Seed).Below(uint64(p.SafeReplicas()), "spared bounds") > 0
}

// countBounds are the numbers of messages at which some part of the server splits its work or switches to another method.
var countBounds = []int{
	jetstream.DeliveryFetchesMax, jetstream.DeliveryOutgoingMax, jetstream.DeliverBatchMax, wire.BatchMax, jetstream.MirrorReadsMax, jetstream.MirrorCountMax,
	consumer.DeliverMax, consumer.TickMax, consumer.ScanMax, stream.ExpireMax, stream.SweepMax,
}

// readableCounts returns the countBounds that a consumer can read from the plan's disk in time. The steps of a run have about three minutes
// together.
func readableCounts(p *plan.Plan) []int {
	const (
		stepMicros = 30_000_000
		// A message is acknowledged at its second delivery. On a slow disk, the third is under way by then.
		deliveries = 3
		// With a smaller cache, next to nothing is read ahead.
		readAheadCacheBytes = 1 << 20
	)
	if p.Node.CacheBytes >= readAheadCacheBytes && !p.Node.Reconfigured {
		return countBounds
	}
	return slices.DeleteFunc(slices.Clone(countBounds), func(count int) bool {
		waits := int64(deliveries * count / jetstream.DeliveryFetchesMax)
		return waits*p.Disk.WorkMeanMicros > stepMicros
	})
}

// forwardableCounts returns those of the counts that a server can forward to a leader in two seconds, which is half of the time that an
// answer may take. Two buggify sites let a server forward only a few messages in each round trip.
func forwardableCounts(p *plan.Plan, counts []int) []int {
	throttled := slices.Contains(p.Buggify, "narrow-window") || slices.Contains(p.Buggify, "keep-few-copies")
	if p.Nodes <= 1 || !throttled {
		return counts
	}

	// The round trip to the leader includes that from the leader to a follower, and a sync.
	const messagesPerTrip, burstMicros = 3, 2_000_000
	tripMicros := 4*(p.Cluster.LatencyMinMicros+p.Cluster.LatencyMeanMicros) + 2*(p.Disk.SyncMinMicros+p.Disk.SyncMeanMicros)
	most := max(int(messagesPerTrip*burstMicros/max(tripMicros, 1)), slices.Min(counts))
	return slices.DeleteFunc(slices.Clone(counts), func(count int) bool { return count > most })
}

// byteBounds are the corresponding sizes of messages. The sizes that the plan configures are added to them.
var byteBounds = []int{jetstream.DeliveryUncheckedBytesMax, jetstream.MirrorBytesMax, replica.BatchBytesMax, event.PieceBytesMax}

// framingMax is more than the bytes that any layer adds to a payload. Sizes are drawn from that far below a bound.
const framingMax = 128

// requestLimit is a limit on requests: the server has to accept the size max and refuse the next.
type requestLimit struct {
	name    string
	max     int
	request func(stream string, size int) scenario.Request
}

var requestLimits = []requestLimit{
	{"consumer name", jsapi.NameBytesMax, func(stream string, n int) scenario.Request {
		return createConsumer(stream, strings.Repeat("n", n), "")
	}},
	{"description", jsapi.DescriptionBytesMax, func(stream string, n int) scenario.Request {
		return createConsumer(stream, "c", `,"description":"`+strings.Repeat("d", n)+`"`)
	}},
	{"tokens of a filter", subject.TokensMax, func(stream string, n int) scenario.Request {
		return createConsumer(stream, "c", `,"filter_subject":"`+stream+strings.Repeat(".t", n-1)+`"`)
	}},
	{"header", math.MaxUint16, func(stream string, n int) scenario.Request {
		const begin, end = "NATS/1.0\r\nA: ", "\r\n\r\n"
		return scenario.Request{Subject: stream + ".x", Header: []byte(begin + strings.Repeat("h", n-len(begin+end)) + end)}
	}},
}

func createConsumer(stream, name, options string) scenario.Request {
	return scenario.Request{
		Subject: "$JS.API.CONSUMER.DURABLE.CREATE." + stream + "." + name,
		Body:    fmt.Appendf(nil, `{"stream_name":%q,"config":{"durable_name":%q,"ack_policy":"explicit"%s}}`, stream, name, options),
	}
}

// Bounds tries sizes just below, at and above the server's named bounds. Each step has a stream of its own, and either probes a limit
// on requests or takes a load of a critical size through publishing, mirroring, delivery and removal. Every request is idempotent and
// repeated until it succeeds, so work that gets stuck at a bound shows as a run without progress. Most runs end with bounds
// in time: the wait for a retry, and the inactive threshold.
type Bounds struct{ done bool }

// StartBounds runs p.Bounds on a client that nothing else uses.
func StartBounds(client scenario.Client, p *plan.Plan) *Bounds {
	var steps []func(func())
	for i, key := range p.Bounds.Steps {
		l := &boundLoad{client: client, plan: p, name: fmt.Sprint("BOUNDS", i)}
		steps = append(steps, l.steps(keyed.Key(key).Rand("bounds"))...)
	}
	steps = append(steps, retrySteps(client, p)...)
	if r := keyed.Key(p.Seed).Rand("inactivity"); r.Chance(700) {
		steps = append(steps, inactivitySteps(client, p, r)...)
	}
	b := new(Bounds)
	client.At(p.Bounds.AtMillis*1_000_000, func() { scenario.InTurn(steps, func() { b.done = true }) })
	return b
}

// Done reports whether all steps have ended.
func (b *Bounds) Done() bool { return b.done }

// boundLoad is one step of Bounds: count messages of size bytes.
type boundLoad struct {
	client      scenario.Client
	plan        *plan.Plan
	name        string
	count, size int
}

func (l *boundLoad) steps(r *keyed.Rand) []func(func()) {
	create := ensureStream(l.client, l.plan, l.name, "")
	switch n := &l.plan.Node; r.Below(4) {
	case 0:
		limit := keyed.Pick(r, requestLimits...)
		return []func(func()){create, l.probe(limit, limit.max+1), l.probe(limit, limit.max)}
	case 1:
		l.count, l.size = keyed.Pick(r, forwardableCounts(l.plan, readableCounts(l.plan))...)+r.Between(-1, 1), 8
	default:
		bound := keyed.Pick(r, append([]int{n.BlockBytes, n.SegmentBytes, n.CheckpointBytes, l.plan.Disk.SectorBytes}, byteBounds...)...)
		l.count, l.size = r.Between(1, 3), max(bound+r.Between(-framingMax, 1), 0)
	}
	update := func(options string) func(func()) {
		return ensure(l.client, "STREAM.UPDATE."+l.name, `{"name":%q,"subjects":["%[1]s.>"],"num_replicas":%d,%s}`, l.name, l.plan.SafeReplicas(), options)
	}
	remove := keyed.Pick(r, update(`"max_msgs":1`), update(`"max_msgs_per_subject":1`), ensure(l.client, "STREAM.PURGE."+l.name, `{"keep":1}`))
	left := 1
	// A step back shortens no lifetime, so what was stored before it can outlast the run.
	expiresInTime := plan.ClocksOf(l.plan).Setback(0) < 60*second
	if r.Chance(400) && expiresInTime {
		remove, left = update(`"max_age":100000000,"duplicate_window":100000000`), 0
	}
	return []func(func()){
		create, l.publish,
		ensure(l.client, "STREAM.CREATE.M"+l.name, `{"name":"M%s","mirror":{"name":%[1]q},"num_replicas":%d}`, l.name, l.plan.SafeReplicas()),
		l.await("M"+l.name, l.count),
		ensureConsumer(l.client, l.name+".all", second, ""), func(done func()) { l.consume(map[uint64]bool{}, done) },
		remove, l.await(l.name, left),
	}
}

// probe returns a step that sends a request of a size and checks whether it is accepted.
func (l *boundLoad) probe(limit requestLimit, size int) func(func()) {
	return func(done func()) {
		l.client.Once(limit.request(l.name, size), func(a *scenario.Answer) {
			result, ok := ackOf(a)
			if ok && (result.Error == nil || result.Error.Definite()) && (result.Error == nil) != (size <= limit.max) {
				l.client.Wrong("bound", "%s of size %d, with a limit of %d, was answered with error %+v", limit.name, size, limit.max, result.Error)
			}
			done()
		})
	}
}

// message returns the message for a sequence. It can be stored at that sequence only. Its id takes the duplicate window across the same
// bounds as the stream.
func (l *boundLoad) message(seq uint64) scenario.Request {
	header := fmt.Appendf(nil, "NATS/1.0\r\nNats-Expected-Last-Sequence: %d\r\nNats-Msg-Id: %d\r\n\r\n", seq-1, seq)
	size := max(min(l.size, wire.DefaultPayloadBytes)-len(header), 1)
	return scenario.Request{Subject: l.name + ".x", Header: header, Body: bytes.Repeat([]byte{byte(seq)}, size)}
}

// state asks for the state of a stream until it gets it.
func (l *boundLoad) state(name string, done func(response.StreamState)) {
	l.client.Ask(scenario.Request{Subject: "$JS.API.STREAM.INFO." + name}, func(a *scenario.Answer) {
		if result, ok := ackOf(a); ok && result.Error == nil {
			done(result.State)
		} else {
			l.retry(func() { l.state(name, done) })
		}
	})
}

func (l *boundLoad) retry(f func()) {
	if !l.client.Rotten() {
		l.client.At(l.client.Now()+retryNanos, f)
	}
}

// burstMax returns how many messages to send at once. That is all of them, unless a server may have the smallest log segments. Then it is
// an estimate of what the server stores in two seconds, which is half of the time that an answer may take.
func (l *boundLoad) burstMax() uint64 {
	if n := &l.plan.Node; n.SegmentBytes > plan.SegmentBytesMin && !n.Reconfigured {
		return uint64(l.count)
	}

	// While other accounts keep it busy too, such a server stores only a few dozen small messages for each sync.
	const messagesPerSync, burstMicros = 48, 2_000_000
	syncMicros := max(l.plan.Disk.SyncMinMicros+l.plan.Disk.SyncMeanMicros, 1)
	return uint64(messagesPerSync * max(burstMicros/syncMicros, 1))
}

// publish sends the messages that the stream lacks until it has them. They go in one burst, unless the disk is too slow for that.
func (l *boundLoad) publish(done func()) {
	l.state(l.name, func(s response.StreamState) {
		if s.Last == uint64(l.count) {
			done()
			return
		}
		last := min(uint64(l.count), s.Last+l.burstMax())
		for seq := s.Last + 1; seq < last; seq++ {
			l.client.Publish(l.message(seq))
		}
		l.client.Once(l.message(last), func(*scenario.Answer) { l.retry(func() { l.publish(done) }) })
	})
}

// await returns a step that waits until a stream has seen all messages and holds the given number.
func (l *boundLoad) await(name string, messages int) func(func()) {
	return func(done func()) {
		l.state(name, func(s response.StreamState) {
			if s.Last == uint64(l.count) && s.Messages == uint64(messages) {
				done()
			} else {
				l.retry(func() { l.await(name, messages)(done) })
			}
		})
	}
}

// consume pulls all messages in one batch, until each has arrived. First deliveries stay pending, for the removal to deal with.
func (l *boundLoad) consume(seen map[uint64]bool, done func()) {
	l.client.Pull(scenario.Pull{Consumer: l.name + ".all", Inbox: "_B.b", Batch: l.count, ExpiresNanos: 2 * second,
		Each: func(a *scenario.Answer) {
			d, _ := response.ParseDelivery(a.Reply)
			if seen[d.StreamSeq] {
				l.client.Respond(a, "+ACK") // or redeliveries could keep the others from ever arriving
			}
			if seen[d.StreamSeq] = true; !bytes.Equal(a.Payload, l.message(d.StreamSeq).Body) {
				l.client.Wrong("bound", "%s: message %d of %d arrived with %d wrong bytes", l.name, d.StreamSeq, l.count, len(a.Payload))
			}
		}}, func(*scenario.Answer) {
		if len(seen) == l.count {
			done()
		} else {
			l.retry(func() { l.consume(seen, done) })
		}
	})
}
