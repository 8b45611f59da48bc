package features

import (
	"bytes"
	"math"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
)

// LastByteRow ends a run with full disks.
var LastByteRow = scenario.Row{
	Name: "last-byte", PerMille: 120, Key: "last byte", Profile: "full", Epilogue: true,
	Excludes: []scenario.Condition{func(p *plan.Plan) bool { return p.Node.Reconfigured || p.Cluster.EndsAlone > 0 }},
	In:       func(p *plan.Plan) bool { return p.LastByte != nil },
	Draw:     drawLastByte,
	Start: func(e *scenario.Env) scenario.Running {
		if len(e.World.Gone()) > 0 {
			return scenario.Running{}
		}
		return scenario.Running{Done: StartLastByte(e.Connect(""), e.World, e.Plan.LastByte).Done}
	},
}

// drawLastByte also chooses sizes with which a few hundred messages are many times what the server keeps beside them.
func drawLastByte(d *scenario.Draw) {
	p, r := d.Plan, d.Rand
	p.Node.ReserveBytes = plan.LastByteReserveBytes
	p.Node.SegmentBytes = max(p.Node.SegmentBytes, 4*plan.LastByteReserveBytes)
	p.Node.BlockBytes = 16 << 10
	p.Node.CheckpointBytes = min(p.Node.CheckpointBytes, 32<<10)
	p.Node.CheckpointLagBytes = keyed.Pick(r, 0, 32<<10)
	p.LastByte = &plan.LastByte{Remedy: keyed.Pick(r, plan.Remedies...), Replicas: keyed.Pick(r, 1, p.SafeReplicas())}
	if r.Chance(500) {
		p.LastByte.CrashMicros = int64(r.LogBetween(1, 100_000))
	}

	// With unsafe_ack_before_sync, a sole replica may forget what it has acknowledged before a power cut.
	if p.LastByte.CrashMicros > 0 && p.Cluster.LazyMillis > 0 {
		p.LastByte.Replicas = p.SafeReplicas()
	}
}

// Disks are the disks of all servers.
type Disks interface {
	// FillDisks leaves no free space. Another writer takes whatever is freed, up to that many bytes on each disk.
	FillDisks(rival int64)
	// EmptyDisks ends that.
	EmptyDisks()
	// CutPower crashes and restarts all servers.
	CutPower()
	// CatalogLacksRoom reports whether a server waits for a snapshot of the catalog that did not fit on its disk.
	CatalogLacksRoom() bool
}

// LastByte publishes until a full disk refuses, removes messages, and expects publishing to go on.
type LastByte struct {
	script
	spec  *plan.LastByte
	disks Disks
	acked []uint64 // sequences, ascending
	// catalogChanged says that the remedy is an entry of the catalog, and has been accepted.
	catalogChanged bool
}

const (
	lastByteStream = "LASTBYTE"
	// lastByteMessages of lastByteSize are published while there is space, lastByteWindow at a time. lastByteKept survive some remedies.
	lastByteMessages = 400
	lastByteSize     = 3 << 10
	lastByteWindow   = 16
	lastByteKept     = 24
	// lastBytePatience is how long a server may take to accept the remedy, and then a message. It allows for elections.
	lastBytePatience = 30 * second

	insufficientResources = 10023
)

var lastBytePayload = bytes.Repeat([]byte("full"), lastByteSize/4)

// StartLastByte starts the script, on servers that have no other clients.
func StartLastByte(client scenario.Client, disks Disks, spec *plan.LastByte) *LastByte {
	l := &LastByte{script: script{client: client}, spec: spec, disks: disks}
	l.call(apiRequest("STREAM.CREATE."+lastByteStream, l.config()), 0, func(*reply) { l.load() })
	return l
}

func (l *LastByte) config() object {
	return object{"name": lastByteStream, "subjects": []string{lastByteStream}, "num_replicas": l.spec.Replicas}
}

// publish sends a window of messages, and reports whether any was refused for lack of space.
func (l *LastByte) publish(done func(refused bool)) {
	refused := false
	steps := make([]func(func()), lastByteWindow)
	for i := range steps {
		steps[i] = func(done func()) {
			l.client.Once(scenario.Request{Subject: lastByteStream, Body: lastBytePayload}, func(a *scenario.Answer) {
				r, ok := succeeded(a)
				if ok {
					l.acked = append(l.acked, r.Seq)
				}
				refused = refused || r.Error != nil && r.Error.ErrCode == insufficientResources
				done()
			})
		}
	}
	scenario.Together(steps, func() { l.client.Later(func() { done(refused) }) })
}

func (l *LastByte) load() {
	if len(l.acked) < lastByteMessages {
		l.publish(func(bool) { l.load() })
		return
	}
	l.disks.FillDisks(math.MaxInt64)
	l.overfill()
}

func (l *LastByte) overfill() {
	l.publish(func(refused bool) {
		if !refused {
			l.overfill()
			return
		}
		l.after(2_000, l.remedy) // what the servers free by themselves is taken
	})
}

func (l *LastByte) remedy() {
	l.disks.FillDisks(2 * plan.LastByteReserveBytes) // the files of both reserves
	request := apiRequest("STREAM.PURGE."+lastByteStream, nil)
	switch l.spec.Remedy {
	case plan.RemedyKeep:
		request = apiRequest("STREAM.PURGE."+lastByteStream, object{"keep": lastByteKept})
	case plan.RemedyLimit:
		config := l.config()
		config["max_msgs"] = 2 * lastByteKept // with room for the repeats of the last publish
		request = apiRequest("STREAM.UPDATE."+lastByteStream, config)
	case plan.RemedyDelete:
		request = apiRequest("STREAM.DELETE."+lastByteStream, nil)
	}
	l.insist(request, streamNotFound, "refuses to free it", func() {
		l.catalogChanged = l.spec.Remedy == plan.RemedyLimit || l.spec.Remedy == plan.RemedyDelete
		if l.spec.CrashMicros > 0 {
			l.client.At(l.client.Now()+l.spec.CrashMicros*1000, func() {
				l.disks.CutPower()
				l.resume()
			})
			return
		}
		l.resume()
	})
}

func (l *LastByte) resume() {
	l.insist(apiRequest("STREAM.INFO."+lastByteStream, nil), streamNotFound, "does not answer", func() {
		if l.spec.Remedy == plan.RemedyDelete {
			l.insist(apiRequest("STREAM.CREATE."+lastByteStream, l.config()), 0, "creates no stream", l.publishAgain)
			return
		}
		l.publishAgain()
	})
}

func (l *LastByte) publishAgain() {
	l.insist(scenario.Request{Subject: lastByteStream, Body: lastBytePayload}, 0, "takes no message after the "+l.spec.Remedy, l.check)
}

// check reads the newest acknowledged messages, which the remedy has kept.
func (l *LastByte) check() {
	l.disks.EmptyDisks()
	if l.spec.Remedy == plan.RemedyPurge || l.spec.Remedy == plan.RemedyDelete {
		l.finished = true
		return
	}
	newest := l.acked[len(l.acked)-1]
	found := false
	l.readAll(lastByteStream, 1, func(r *reply) {
		found = found || r.Message.Seq == newest
		l.expect(bytes.Equal(r.Message.Data, lastBytePayload), "full-disk", "message %d has other bytes after a full disk", r.Message.Seq)
	}, func() {
		l.expect(found, "full-disk", "message %d was acknowledged and kept, but is gone after a full disk", newest)
		l.finished = true
	})
}

// insist repeats a request until it succeeds or fails with the expected code, and reports a finding if that takes too long.
func (l *LastByte) insist(r scenario.Request, expected int, failure string, done func()) {
	deadline := l.client.Now() + lastBytePatience
	var attempt func()
	attempt = func() {
		l.client.Once(r, func(a *scenario.Answer) {
			got, ok := succeeded(a)
			switch {
			case ok || got.Error != nil && got.Error.ErrCode == expected:
				done()
			case l.client.Now() < deadline:
				l.poll(attempt)
			case l.catalogChanged && l.disks.CatalogLacksRoom():
				// That server has missed the remedy, and cannot learn of it while the other writer takes its reserves. It would have to
				// write the snapshot into space that it does not release first.
				l.disks.EmptyDisks()
				l.insist(r, expected, failure, done)
			default:
				l.expect(false, "full-disk", "a server with a full disk %s: %+v", failure, got.Error)
			}
		})
	}
	attempt()
}
