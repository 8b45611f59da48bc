package features

import (
	"encoding/binary"
	"fmt"
	"slices"

	"weir/disk/memfs"
	"weir/model/jsapi"
	"weir/sim/internal/canary"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
	"weir/spec/ident"
)

// ErasuresRow erases messages that have a canary in their subject, their ID and their payload. In some plans it also removes messages
// in other ways, and then erases all removed ones. Every run ends with a search for erased canaries, and so does each such erasure.
var ErasuresRow = scenario.Row{
	Name: "erasures", PerMille: 200,
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	Draw: func(d *scenario.Draw) {
		drawCompression(d)
		d.Values["replicated"] = int64(d.Rand.Below(3))
		d.Values["deletes"] = keyed.Pick[int64](d.Rand, 0, 0, 0, 1)
		d.Script = d.Spread(d.Rand.Between(8, 30))
		crashDuringSweeps(d)
		d.Values["removes"] = int64(d.Rand.Below(2))
	},
	Start: startErasures,
}

const erasuresStream = "ERASURES"

// drawCompression compresses the stream in half of the plans. A block is packed only after it has been sealed and checkpointed, so these
// plans get the smallest sizes, unless another scenario depends on the sizes or writes megabytes.
func drawCompression(d *scenario.Draw) {
	if d.Rand.Chance(500) {
		return
	}
	d.Values["compressed"] = 1
	if p := d.Plan; p.LastByte == nil && p.Bounds == nil {
		p.Node.BlockBytes = 4 << 10
		p.Node.CheckpointBytes = min(p.Node.CheckpointBytes, 2<<10)
	}
}

// crashDuringSweeps adds a late crash to some plans. A server removes the copies of an erased message in two sweeps that are ten seconds
// apart, and the faults of most plans have ended before the first.
func crashDuringSweeps(d *scenario.Draw) {
	const sweepsMillis = 20_000

	p, r := d.Plan, d.Rand
	if !plan.ToleratesRestarts(p) || rollsOut(p) || !r.Chance(250) {
		return
	}

	crash := plan.Fault{
		AtMillis:  p.HealMillis + int64(r.Below(sweepsMillis)),
		DurMillis: int64(r.LogBetween(1, 300)),
		Kind:      plan.FaultCrash,
		Disk:      keyed.Pick(r, memfs.Strategies()...).String(),
	}
	if p.Nodes > 1 {
		crash.Nodes = 1 << r.Below(p.Nodes)
	}
	p.Faults = append(p.Faults, crash)
	p.HealMillis = crash.AtMillis + crash.DurMillis + 10
}

// eraser is the client. It sends each request once, so that no canary is stored twice.
type eraser struct {
	script
	env      *scenario.Env
	canaries uint32
	// held are the sequences that were acknowledged, and that it has not tried to erase.
	held []uint64
	// subjects are those of all messages that it has sent.
	subjects []string
}

func startErasures(e *scenario.Env) scenario.Running {
	s := &eraser{script: script{client: e.Connect("")}, env: e}
	config := object{"name": erasuresStream, "subjects": []string{erasuresStream + ".*"}}
	if e.Values["replicated"] != 0 || plan.DestroysData(e.Plan) || plan.Staged(e.Plan) {
		config["num_replicas"] = e.Plan.SafeReplicas()
	}
	if e.Values["compressed"] != 0 {
		config["compression"] = "s2"
	}

	create := ensure(s.client, "STREAM.CREATE."+erasuresStream, "%s", encodeObject(config))
	steps := []func(func()){create, func(done func()) { e.EachStep(s.step, done) }}
	if e.Values["removes"] != 0 {
		steps = append(steps, func(done func()) { s.awaitErasure(jsapi.Erasure{}, erasureQuestions, done) })
	}
	if e.Values["deletes"] != 0 {
		steps = append(steps, s.deleteStream)
	}
	scenario.InTurn(steps, func() { s.finished = true })
	return scenario.Running{Done: s.Done}
}

func (s *eraser) step(r *keyed.Rand) {
	s.publish(r)
	if len(s.held) == 0 || r.Chance(500) {
		return
	}

	if s.env.Values["removes"] != 0 && r.Chance(800) {
		s.client.Once(s.removal(r), func(*scenario.Answer) {})
		return
	}

	// The stream remembers the ID of its last message separately, and an older message may be in a sealed block.
	i := keyed.Pick(r, len(s.held)-1, r.Below(len(s.held)), r.Below(len(s.held)))
	request := apiRequest("STREAM.MSG.DELETE."+erasuresStream, object{"seq": s.held[i]})
	s.held = slices.Delete(s.held, i, i+1)
	s.client.Once(request, func(*scenario.Answer) {})
}

// removal returns a request that removes messages without erasing them, or one that erases what is removed.
func (s *eraser) removal(r *keyed.Rand) scenario.Request {
	switch r.Below(6) {
	case 0:
		return apiRequest("STREAM.PURGE."+erasuresStream, object{"seq": s.held[r.Below(len(s.held))/2]})
	case 1, 2:
		return apiRequest("STREAM.PURGE."+erasuresStream, object{"filter": s.subjects[r.Below(len(s.subjects))]})
	case 3:
		return eraseRequest(jsapi.Erasure{})
	}
	seq := keyed.Pick(r, s.held[len(s.held)-1], s.held[r.Below(len(s.held))])
	return apiRequest("STREAM.MSG.DELETE."+erasuresStream, object{"seq": seq, "no_erase": true})
}

func eraseRequest(erasure jsapi.Erasure) scenario.Request {
	return apiRequest("STREAM.MSG.DELETE."+erasuresStream, object{"weir_erase": erasure})
}

// erasureQuestions is how often the client asks about its last erasure, once a second. A replica on a lost server never completes it.
const erasureQuestions = 25

// awaitErasure asks about an erasure until it is complete, and has the disks searched then. With the zero Erasure, it first begins one.
func (s *eraser) awaitErasure(erasure jsapi.Erasure, questions int, done func()) {
	s.client.Once(eraseRequest(erasure), func(a *scenario.Answer) {
		var response jsapi.EraseResponse
		_, answered := succeeded(a)
		if answered = answered && a.Decode(&response); answered {
			erasure = response.Erasure
		}

		switch {
		case answered && len(response.Waiting) == 0:
			s.env.World.Invariants.ErasureCompleted(ident.Group(erasure.Group), erasure.Index)
			done()
		case questions == 1:
			done()
		default:
			s.after(1000, func() { s.awaitErasure(erasure, questions-1, done) })
		}
	})
}

// publish sends a message of which about half can be compressed away, so that a few of them fill a small block.
func (s *eraser) publish(r *keyed.Rand) {
	body := []byte(s.nextCanary())
	for range r.LogBetween(4, 512) {
		body = binary.LittleEndian.AppendUint64(body, r.Uint64())
	}
	body = append(body, make([]byte, len(body))...)

	message := scenario.Request{
		Subject: erasuresStream + "." + s.nextCanary(),
		Header:  fmt.Appendf(nil, "NATS/1.0\r\nNats-Msg-Id: %s\r\n\r\n", s.nextCanary()),
		Body:    body,
	}
	s.subjects = append(s.subjects, message.Subject)
	s.client.Once(message, func(a *scenario.Answer) {
		if ack, ok := succeeded(a); ok {
			s.held = append(s.held, ack.Seq)
		}
	})
}

// deleteStream ends the stream, so that a replica which is behind never applies the last erasures.
func (s *eraser) deleteStream(done func()) {
	s.call(apiRequest("STREAM.DELETE."+erasuresStream, nil), streamNotFound, func(*reply) { done() })
}

func (s *eraser) nextCanary() string {
	s.canaries++
	return canary.New(canary.Erasures, s.canaries)
}
