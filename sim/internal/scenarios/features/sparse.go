package features

import (
	"slices"
	"strconv"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// SparseRow takes a few dozen messages across the sizes that formats fix. Its stream begins just below one, and jumps ahead by purges
// beyond its end. A mirror keeps what the stream had, and so has gaps of these sizes between its messages.
var SparseRow = scenario.Row{
	Name: "sparse", PerMille: 100,
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	Draw: func(d *scenario.Draw) {
		d.Values["first_seq"] = int64(keyed.Pick[uint64](d.Rand, pageSeqs, gapSeqs, chunkSeqs, 1<<32)) - int64(d.Rand.Below(8))
		d.Values["compressed"] = int64(d.Rand.Below(2))
		d.Script = d.Spread(d.Rand.Between(4, 10))
		restartAtTheEnd(d)
	},
	Start: startSparse,
}

// Sizes that formats fix: the sequences of a page and of a chunk of the index, and the longest gap in a message block, which is also
// the size of a bitmap in a set of sequences.
const (
	pageSeqs  = 1024
	chunkSeqs = 65_536
	gapSeqs   = 4096
)

const sparseOrigin, sparseMirror = "JUMPING", "SPARSE"

// sparse is the client. Each of its requests may take effect twice, or late, without harm. The payload of a message is its sequence,
// and its subject says whether that is odd.
type sparse struct {
	script
	plan *plan.Plan
	// next is the next sequence of the origin, and held are those that the mirror must have.
	next uint64
	held []uint64
}

func startSparse(e *scenario.Env) scenario.Running {
	s := &sparse{script: script{client: e.Connect("")}, plan: e.Plan, next: uint64(max(e.Values["first_seq"], 1))}
	origin := object{"name": sparseOrigin, "subjects": []string{sparseOrigin + ".*"}, "first_seq": s.next, "num_replicas": e.Plan.SafeReplicas()}
	mirror := object{"name": sparseMirror, "mirror": object{"name": sparseOrigin}, "num_replicas": e.Plan.SafeReplicas()}
	if e.Values["compressed"] != 0 {
		mirror["compression"] = "s2"
	}

	return s.run(func() {
		s.client.Ensure(apiRequest("STREAM.CREATE."+sparseOrigin, origin))
		s.client.Ensure(apiRequest("STREAM.CREATE."+sparseMirror, mirror))
		for i, key := range e.Steps {
			r := keyed.Key(key).Rand("sparse")
			e.SleepUntil(int64(i) * e.EveryMillis * millisecond)
			for range r.Between(1, 8) {
				s.publish()
			}
			s.awaitMirror()
			s.deleteOne(r)
			s.jump(r)
		}

		s.client.AwaitSteady()
		s.compare()
		e.Await(ensureConsumer(s.client, sparseMirror+".odd", never, `,"filter_subject":"`+sparseSubject(1)+`"`))
		s.consume()
	})
}

func sparseSubject(seq uint64) string { return sparseOrigin + "." + strconv.FormatUint(seq%2, 10) }

func (s *sparse) publish() {
	s.client.Ensure(numbered(sparseSubject(s.next), s.next), wrongLastSequence)
	s.held = append(s.held, s.next)
	s.next++
}

func (s *sparse) awaitMirror() {
	for {
		state := s.query(apiRequest("STREAM.INFO."+sparseMirror, nil)).State
		if state.Last >= s.next-1 {
			s.expect(state.Messages == uint64(len(s.held)), "sparse", "the mirror counts %d messages, want those of %v", state.Messages, s.held)
			return
		}
		s.client.Retry()
	}
}

// deleteOne deletes any message of the mirror, every other time.
func (s *sparse) deleteOne(r *keyed.Rand) {
	if r.Chance(500) {
		return
	}

	i := r.Below(len(s.held))
	request := apiRequest("STREAM.MSG.DELETE."+sparseMirror, object{"seq": s.held[i], "no_erase": r.Chance(500)})
	s.held = slices.Delete(s.held, i, i+1)

	repeated := sequenceNotFound
	if i == 0 {
		repeated = deleteFailed // the stream then begins behind the message
	}
	s.client.Ensure(request, repeated)
}

// jump leaves a gap of about one of the sizes, or one that ends just below its next multiple.
func (s *sparse) jump(r *keyed.Rand) {
	size := keyed.Pick[uint64](r, pageSeqs, gapSeqs, gapSeqs, chunkSeqs)
	if r.Chance(500) {
		s.next += size - uint64(r.Below(3))
	} else {
		s.next = max(s.next, (s.next/size+1)*size-uint64(r.Below(4)))
	}
	s.client.Ensure(apiRequest("STREAM.PURGE."+sparseOrigin, object{"seq": s.next}))
}

// compare reads the mirror from message to message.
func (s *sparse) compare() {
	var got []uint64
	for r := range s.storedMessages(sparseMirror, 1) {
		got = append(got, r.Message.Seq)
		s.expectPayload(r.Message.Seq, r.Message.Data)
	}
	s.expect(slices.Equal(got, s.held), "sparse", "the mirror has the messages %v, want %v", got, s.held)
}

// consume pulls the odd messages once. Those that arrive must leave none out, and count the rest.
func (s *sparse) consume() {
	odd := slices.DeleteFunc(slices.Clone(s.held), func(seq uint64) bool { return seq%2 == 0 })
	began := s.client.Now()
	var previous, skipped uint64 // the position of the last delivery, and the consumer sequences of recalled ones

	each := func(a *scenario.Answer) {
		d, _ := response.ParseDelivery(a.Reply)
		s.expectPayload(d.StreamSeq, a.Payload)
		position := uint64(slices.Index(odd, d.StreamSeq) + 1)
		if position == previous+1 && d.ConsumerSeq > position+skipped {
			// A new leader takes the unsent deliveries back too, however briefly they have waited.
			if mayRecall(s.plan, s.client.Now()-began) || !s.client.KeptLeader(sparseMirror, began) {
				skipped = d.ConsumerSeq - position
			}
		}
		previous = position

		inPlace := d.ConsumerSeq == position+skipped && d.Pending == uint64(len(odd))-position
		s.expect(inPlace || d.Count > 1, "sparse", "of the messages %v, one was delivered as %+v", odd, d)
	}
	pull := scenario.Pull{Consumer: sparseMirror + ".odd", Inbox: "_S.sparse", Batch: len(odd) + 1, ExpiresNanos: second, Each: each}
	s.client.Fetch(pull)
}

func (s *sparse) expectPayload(seq uint64, payload []byte) {
	s.expect(string(payload) == strconv.FormatUint(seq, 10), "sparse", "message %d of the mirror is %q", seq, payload)
}
