package features

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// BatchesRow is atomic and fast batches.
var BatchesRow = scenario.Row{
	Name: "batches", PerMille: 300,
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	Plants:   []string{plan.HalfBatch, plan.BatchAgain},
	In:       func(p *plan.Plan) bool { return p.Batches != nil },
	Draw:     drawBatches,
	Start: func(e *scenario.Env) scenario.Running {
		b := StartBatches(e.Admin(), e.Plan.Batches)
		moveBatchesLeader(e)
		return scenario.Running{Seen: b, ReadBack: func() { e.Await(b.Read) }, Judge: func() { judgeBatches(e, b.Final) }}
	},
}

// moveBatchesLeader has the leader step down after some batches, so that servers lead again with what they have kept of earlier ones.
func moveBatchesLeader(e *scenario.Env) {
	if e.Plan.Nodes <= 1 || len(e.Plan.Faults) <= 1 { // plans that isolate one fault stay as they are
		return
	}
	r := keyed.Key(e.Plan.Seed).Rand("leader of batches")
	stepDown := scenario.Request{Subject: "$JS.API.STREAM.LEADER.STEPDOWN." + e.Plan.Batches.Name}
	for _, batch := range e.Plan.Batches.Batches {
		if r.Chance(400) {
			e.At(batch.AtMillis*millisecond+millis(r.LogBetween(1, 300)), func() { e.Admin().Once(stepDown, func(*scenario.Answer) {}) })
		}
	}
}

func drawBatches(d *scenario.Draw) {
	p, r := d.Plan, d.Rand
	b := &plan.Batches{Name: "BATCHES"}
	if p.Nodes > 1 {
		b.Replicas = 3
	}
	for range r.Between(4, 24) {
		batch := plan.Batch{
			AtMillis: int64(r.Below(int(p.HealMillis) + 1)), GapMillis: int64(keyed.Pick(r, 0, 0, r.LogBetween(1, 300))),
			Count: r.Between(1, 6), Fast: r.Chance(300),
		}
		if !batch.Fast {
			batch.End, batch.Plain = r.Chance(300), r.Chance(300) || p.Plant == plan.BatchAgain
			if r.Chance(250) {
				batch.Spoiled = r.Between(1, batch.Count)
			} else if r.Chance(200) {
				batch.Lost = r.Below(batch.Count)
			}
		}
		b.Batches = append(b.Batches, batch)
	}
	p.Batches = b
}

// BatchAttempt is one attempt to publish a batch. The messages of an atomic batch have the same message ids in every attempt.
type BatchAttempt struct {
	// Batch is the index in the plan, Number counts the attempts from 1.
	Batch, Number int
	// Acked says that the batch was acknowledged as stored, with Seq as its last sequence and Count messages. Refused says
	// that the stream took nothing of it. Without either the outcome is unknown.
	Acked, Refused bool
	Seq            uint64
	Count          int
	// Flow is the position up to which the messages of a fast batch were acknowledged on the way.
	Flow int
}

// StoredMember is a message of a batch in the read-back.
type StoredMember struct {
	Seq uint64
	// Batch, Attempt and Number say which message it is; Number counts from 1.
	Batch, Attempt, Number int
}

// BatchesFinal is the read-back of the stream with batches.
type BatchesFinal struct {
	Attempts []*BatchAttempt
	Members  []StoredMember
	// Whole says that every message could be read.
	Whole bool
}

// attemptsMax bounds how often a batch is published again after an outcome that allows it.
const attemptsMax = 3

// Batches publishes the batches of the plan.
type Batches struct {
	// Final is the read-back; nil before Read has ended, or when it was not available.
	Final *BatchesFinal

	client   scenario.Client
	spec     *plan.Batches
	attempts []*BatchAttempt
	busy     int
}

// StartBatches creates the stream and publishes the batches at their times.
func StartBatches(client scenario.Client, spec *plan.Batches) *Batches {
	b := &Batches{client: client, spec: spec}
	b.create()
	return b
}

func (b *Batches) create() {
	body := fmt.Appendf(nil, `{"name":%q,"subjects":["%s.>"],"storage":"file","allow_direct":true,"num_replicas":%d,"allow_atomic":true,"allow_batched":true}`,
		b.spec.Name, b.spec.Name, max(b.spec.Replicas, 1))
	b.busy++
	b.client.Ask(scenario.Request{Subject: "$JS.API.STREAM.CREATE." + b.spec.Name, Body: body}, func(m *scenario.Answer) {
		if refused(m) && !b.client.Rotten() {
			b.busy--
			b.client.Later(b.create)
			return
		}
		b.busy--
		for i := range b.spec.Batches {
			b.busy++
			b.client.At(b.spec.Batches[i].AtMillis*1_000_000, func() { b.attempt(i, 1) })
		}
	})
}

func (b *Batches) attempt(i, number int) {
	a := &BatchAttempt{Batch: i, Number: number}
	b.attempts = append(b.attempts, a)
	if b.spec.Batches[i].Fast {
		b.sendFast(a, 1)
	} else {
		b.sendAtomic(a, 1)
	}
}

func (b *Batches) subject(a *BatchAttempt) string {
	return fmt.Sprintf("%s.%d", b.spec.Name, a.Batch%5)
}

// next continues a batch after the gap between its messages.
func (b *Batches) next(a *BatchAttempt, f func()) {
	if gap := b.spec.Batches[a.Batch].GapMillis; gap > 0 {
		b.client.At(b.client.Now()+gap*1_000_000, f)
		return
	}
	f()
}

// sendAtomic sends the messages of an atomic batch from the n-th on; the last one asks for the acknowledgement.
func (b *Batches) sendAtomic(a *BatchAttempt, n int) {
	spec, c := &b.spec.Batches[a.Batch], b.client
	last := spec.Count
	if spec.End {
		last++
	}
	header := fmt.Sprintf("NATS/1.0\r\nNats-Batch-Id: %d-%d\r\nNats-Batch-Sequence: %d\r\n", a.Batch, a.Number, n)
	if !spec.Plain {
		header += fmt.Sprintf("Nats-Msg-Id: %d-%d\r\n", a.Batch, n)
	}
	if n == spec.Spoiled {
		header += "Nats-Expected-Stream: ANOTHER\r\n"
	}
	if n == last {
		header += "Nats-Batch-Commit: " + map[bool]string{true: "eob", false: "1"}[spec.End] + "\r\n"
	}
	ask := scenario.Request{Subject: b.subject(a), Header: []byte(header + "\r\n"), Body: fmt.Appendf(nil, "%d %d %d", a.Batch, a.Number, n)}
	c.WhenReady(func() {
		if n < last {
			if n != spec.Lost || a.Number > 1 {
				c.Publish(ask)
			}
			b.next(a, func() { b.sendAtomic(a, n+1) })
			return
		}
		c.Once(ask, func(m *scenario.Answer) { b.answered(a, m) })
	})
}

// answered handles the answer to the last message of an atomic batch. After a transient failure or an unknown outcome the batch is retried;
// message ids prevent duplicates.
func (b *Batches) answered(a *BatchAttempt, m *scenario.Answer) {
	var ack struct {
		Error *response.Error `json:"error"`
		Seq   uint64          `json:"seq"`
		Count int             `json:"count"`
	}
	again := true
	switch {
	case m != nil && m.Status == response.NoResponders:
		a.Refused = true
	case m == nil || m.Status != 0 || json.Unmarshal(m.Payload, &ack) != nil:
	case ack.Error == nil:
		a.Acked, a.Seq, a.Count, again = true, ack.Seq, ack.Count, false
	case ack.Error.NotStored():
		a.Refused = true
	case ack.Error.Definite():
		a.Refused = true
		again = ack.Error.ErrCode == incompleteBatch
	}
	if again && a.Number < attemptsMax && !b.spec.Batches[a.Batch].Plain {
		b.client.Later(func() { b.attempt(a.Batch, a.Number+1) })
		return
	}
	b.busy--
}

// incompleteBatch is the error code of a batch of which messages are missing.
const incompleteBatch = 10176

// sendFast sends the messages of a fast batch from the n-th on, unless the batch has ended.
func (b *Batches) sendFast(a *BatchAttempt, n int) {
	spec, c := &b.spec.Batches[a.Batch], b.client
	if a.Acked || a.Refused {
		b.busy--
		return
	}
	if n > spec.Count {
		b.client.At(b.client.Now()+scenario.AnswerMax, func() { b.busy-- })
		return
	}
	op := 1
	switch n {
	case spec.Count:
		op = 2
	case 1:
		op = 0
	}
	inbox := fmt.Sprintf("FAST.%d", a.Batch)
	c.WhenReady(func() {
		c.Subscribe(inbox, inbox+".>", func(m *scenario.Answer) { b.flowed(a, m) })
		c.Publish(scenario.Request{
			Subject: b.subject(a), Reply: fmt.Sprintf("%s.%d.2.fail.%d.%d.$FI", inbox, a.Batch, n, op),
			Body: fmt.Appendf(nil, "%d %d %d", a.Batch, a.Number, n),
		})
		b.next(a, func() { b.sendFast(a, n+1) })
	})
}

// flowed handles a reply to the publisher of a fast batch.
func (b *Batches) flowed(a *BatchAttempt, m *scenario.Answer) {
	var ack struct {
		Type  string          `json:"type"`
		Error *response.Error `json:"error"`
		Seq   uint64          `json:"seq"`
		Count int             `json:"count"`
	}
	switch {
	case m.Status != 0 || json.Unmarshal(m.Payload, &ack) != nil || a.Acked:
	case ack.Type == "ack":
		a.Flow = max(a.Flow, int(ack.Seq))
	case ack.Type == "" && ack.Error == nil:
		a.Acked, a.Seq, a.Count = true, ack.Seq, ack.Count
	}
}

// Read reads the stream with batches back once all of them are over.
func (b *Batches) Read(done func()) {
	again := func() { b.client.Later(func() { b.Read(done) }) }
	if b.busy > 0 {
		again()
		return
	}
	b.client.Ask(scenario.Request{Subject: "$JS.API.STREAM.INFO." + b.spec.Name}, func(m *scenario.Answer) {
		var info struct {
			Error *response.Error      `json:"error"`
			State response.StreamState `json:"state"`
		}
		switch {
		case json.Unmarshal(m.Payload, &info) != nil || info.Error != nil && !b.client.Rotten():
			again()
			return
		case info.Error != nil:
			done()
			return
		}
		final := &BatchesFinal{Attempts: b.attempts, Whole: true}
		var reads []func(done func())
		for seq := max(info.State.First, 1); seq <= info.State.Last; seq++ {
			reads = append(reads, func(done func()) { b.read(seq, final, done) })
		}
		scenario.Together(reads, func() {
			slices.SortFunc(final.Members, func(x, y StoredMember) int { return int(x.Seq) - int(y.Seq) })
			b.Final = final
			done()
		})
	})
}

func (b *Batches) read(seq uint64, final *BatchesFinal, done func()) {
	ask := scenario.Request{Subject: "$JS.API.DIRECT.GET." + b.spec.Name, Body: fmt.Appendf(nil, `{"seq":%d}`, seq)}
	b.client.Ask(ask, func(m *scenario.Answer) {
		if m.Status != 0 && !b.client.Rotten() {
			b.client.Later(func() { b.read(seq, final, done) })
			return
		}
		parts := strings.Fields(string(m.Payload))
		if m.Status != 0 || len(parts) != 3 {
			final.Whole = false
			done()
			return
		}
		member := StoredMember{Seq: seq}
		for i, n := range []*int{&member.Batch, &member.Attempt, &member.Number} {
			*n, _ = strconv.Atoi(parts[i])
		}
		final.Members = append(final.Members, member)
		done()
	})
}

// judgeBatches checks the batch stream. An atomic batch is stored contiguously in full or not at all; a fast batch is stored as a prefix.
// Acknowledged batches are at the acknowledged sequences, refused ones are absent, and none is stored twice.
func judgeBatches(e *scenario.Env, final *BatchesFinal) {
	if final == nil || !final.Whole {
		return
	}

	p := e.Plan
	add := func(class, format string, args ...any) {
		e.Wrong(class, "%s: %s", p.Batches.Name, fmt.Sprintf(format, args...))
	}
	type attempt struct{ batch, number int }
	stored := map[attempt][]StoredMember{}
	for _, m := range final.Members {
		key := attempt{m.Batch, m.Attempt}
		stored[key] = append(stored[key], m)
	}
	times := map[int]int{}
	for _, a := range final.Attempts {
		spec, members := &p.Batches.Batches[a.Batch], stored[attempt{a.Batch, a.Number}]
		if len(members) > 0 {
			times[a.Batch]++
		}
		for i, m := range members {
			if m.Number != i+1 || !spec.Fast && m.Seq != members[0].Seq+uint64(i) {
				add("batch-torn", "batch %d, attempt %d, is stored as %v", a.Batch, a.Number, members)
				break
			}
		}
		switch {
		case !spec.Fast && len(members) != 0 && len(members) != spec.Count:
			add("batch-half", "%d of %d messages of batch %d, attempt %d, are stored", len(members), spec.Count, a.Batch, a.Number)
		case a.Refused && len(members) != 0:
			add("batch-refused-stored", "batch %d, attempt %d, was refused and is stored as %v", a.Batch, a.Number, members)
		case a.Acked && (len(members) != a.Count || a.Count > 0 && members[a.Count-1].Seq != a.Seq):
			add("batch-lost", "batch %d, attempt %d, was acknowledged with %d messages up to %d, stored is %v", a.Batch, a.Number, a.Count, a.Seq, members)
		case a.Flow > len(members):
			add("batch-lost", "%d messages of fast batch %d were acknowledged, stored is %v", a.Flow, a.Batch, members)
		}
	}
	if p.WrongClocks() || p.Drifts() {
		return // the duplicate window may have passed between two attempts
	}
	for i := range p.Batches.Batches {
		if times[i] > 1 {
			add("batch-twice", "%d attempts of batch %d are stored, with the same message ids", times[i], i)
		}
	}
}
