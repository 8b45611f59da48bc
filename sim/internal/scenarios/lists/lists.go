// Package lists checks that lists, histories and downloads show a bucket as it was when they began, although it is written meanwhile.
// Only a reader for which a server has counted a fallback may get anything else. The audits of the servers check that no copy of a message
// outlives its readers.
package lists

import (
	"fmt"
	"slices"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/scenario"
)

// Row is the scenario. Plans with a Scale bring the bounds on copies down to a few messages.
var Row = scenario.Row{
	Name: "lists", PerMille: 100,
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	Draw: func(d *scenario.Draw) {
		d.Values["history"] = keyed.Pick[int64](d.Rand, 0, 1, 1, 3) // 0 stands for an object store
		d.Script = d.Spread(d.Rand.Between(2, 5))

		// Copies have to come from the disk, unless another scenario depends on these sizes or writes megabytes.
		if p := d.Plan; p.LastByte == nil && p.Bounds == nil && d.Rand.Chance(500) {
			p.Node.CacheBytes, p.Node.CheckpointBytes, p.Node.BlockBytes = 1, 2<<10, 4<<10
		}
	},
	Start: func(e *scenario.Env) scenario.Running {
		s := &story{Env: e}
		running := e.Run(s.run)
		running.Judge = s.judge
		return running
	},
}

const (
	keys = 6
	// paddingMost lets a few messages fill a small block.
	paddingMost = 1500
)

type story struct {
	*scenario.Env
	bucket  *bucket
	readers []*reader
}

func (s *story) run() {
	s.bucket = &bucket{client: s.Connect(""), stream: "KV_LISTED", prefix: "$KV.LISTED.", history: int(s.Values["history"])}
	if s.hasObjects() {
		s.bucket.stream, s.bucket.prefix = "OBJ_LISTED", "$O.LISTED."
	}
	clients := []scenario.Client{s.Connect(""), s.Connect(""), s.Connect("")}
	s.bucket.create(s.Plan.SafeReplicas())
	for key := range keys {
		s.bucket.put(fmt.Sprint("M.", key), paddingMost)
	}

	for r := range s.PacedSteps() {
		s.round(r, clients)
	}

	// Faults may have left consumers behind. Their pending counts include copies, which other scenarios would miss in a backup.
	c := s.bucket.client
	c.AwaitSteady()
	left := scenario.Query[struct{ Consumers []string }](c, scenario.API("CONSUMER.NAMES."+s.bucket.stream, ""))
	for _, name := range left.Consumers {
		c.Ensure(scenario.API("CONSUMER.DELETE."+s.bucket.stream+"."+name, ""), consumerNotFound)
	}
}

func (s *story) hasObjects() bool { return s.bucket.history == 0 }

// round lets each client begin a read, changes the bucket under them, and waits for the reads to end.
func (s *story) round(r *keyed.Rand, clients []scenario.Client) {
	chunks := fmt.Sprint("C.", len(s.readers))
	if s.hasObjects() {
		for range r.Between(1, 4) {
			s.bucket.put(chunks, r.Below(paddingMost))
		}
	}

	var readers []*reader
	for i, c := range clients {
		policy, selected := keyed.Pick(r, "last_per_subject", "last_per_subject", "all"), keyed.Pick(r, "M.>", "M.>", "M.0")
		if s.hasObjects() && i == 0 {
			policy, selected = "all", chunks
		}
		readers = append(readers, s.open(c, libraryOptions(r, policy), policy, selected))
		s.change(r, readers)
	}
	if s.hasObjects() {
		s.bucket.purge(chunks)
	}

	// A consumer stands still until its client subscribes. The change after that meets it while it reads from the disk.
	for _, reader := range readers {
		reader.subscribe()
		s.change(r, readers)
	}
	for _, reader := range readers {
		s.finish(reader)
	}
}

// libraryOptions draws a client library that reads with a deliver policy.
func libraryOptions(r *keyed.Rand, policy string) string {
	if policy == "last_per_subject" && r.Chance(200) {
		return scenario.JavaKeysReader
	}
	return keyed.Pick(r, scenario.NatsGoReader, scenario.NatsGoReader, scenario.NatsJSReader)
}

// change makes one write.
func (s *story) change(r *keyed.Rand, readers []*reader) {
	b, key := s.bucket, fmt.Sprint("M.", r.Below(keys))
	switch kind := r.Below(12); {
	case kind == 0 && len(b.stored) > 0:
		m := keyed.Pick(r, b.stored...)
		b.erase(m)
		for _, reader := range readers {
			reader.noteErased(m)
		}
	case s.hasObjects():
		b.put(key, r.Below(paddingMost), rollup)
	case kind == 1:
		b.put(key, 0, deleteMarker)
	case kind == 2:
		b.put(key, 0, purgeMarker, rollup)
	default:
		b.put(key, r.Below(paddingMost))
	}
}

// finish waits for the end of a read, checks what holds only without faults, and deletes the consumer.
func (s *story) finish(r *reader) {
	cause := func() string { return s.World.ListFallback(r.name) }
	waits := func() bool { return r.following() && len(r.got) < len(r.want) }
	for deadline := r.client.Now() + scenario.AnswerMax; waits() && r.client.Now() < deadline; {
		s.Sleep(50 * time.Millisecond)
	}

	// A deposed leader goes on delivering what it has, and a fault can lose any delivery.
	if r.following() && s.undisturbed(r) {
		if waits() && cause() == "" {
			s.Wrong("list-incomplete", "consumer %s has delivered %d of %d messages", r.name, len(r.got), len(r.want))
		}
		if !s.explains(r, cause()) {
			s.Wrong("list-fallback", "consumer %s has fallen back with the cause %q, which nothing explains", r.name, cause())
		}
		for _, d := range r.got {
			if slices.Contains(r.erased, d.StreamSeq) {
				s.Wrong("list-erased", "consumer %s has delivered message %d after its erasure", r.name, d.StreamSeq)
			}
		}
	}

	r.stopped = true
	r.client.Request(scenario.API("CONSUMER.DELETE."+s.bucket.stream+"."+r.name, ""))
}

// undisturbed reports whether no fault and no change of leader has touched a read so far.
func (s *story) undisturbed(r *reader) bool {
	if scenario.SingleServer(s.Plan) {
		return !s.bucket.client.Rotten() && s.World.Disturbance(s.World.ServersSince(r.openedAt), r.openedAt) == ""
	}
	return r.client.KeptLeader(s.bucket.stream, r.openedAt)
}

// explains reports whether a reader that no fault has touched may have fallen back for a cause.
func (s *story) explains(r *reader, cause string) bool {
	switch cause {
	case "removal":
		return r.metErasure
	case "marker":
		return slices.ContainsFunc(r.want, func(m message) bool { return m.marker })
	case "messages", "memory":
		return s.Plan.Node.Scale > 0
	default:
		return cause == ""
	}
}

// judge compares each read with the bucket at its start. That waits for the end of the run, because a leader that is cut off counts its
// fallbacks late.
func (s *story) judge() {
	for _, r := range s.readers {
		if s.World.ListFallback(r.name) != "" || s.bucket.client.Rotten() {
			continue
		}
		for i, d := range r.got[:min(len(r.got), len(r.want))] {
			seq, pending := r.want[i].seq, uint64(len(r.want)-i-1)
			if d.StreamSeq != seq || d.Pending != pending {
				s.Wrong("list-inexact", "delivery %d of consumer %s is message %d with %d pending, want message %d with %d pending",
					i+1, r.name, d.StreamSeq, d.Pending, seq, pending)
				break
			}
		}
	}
}
