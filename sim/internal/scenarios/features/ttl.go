package features

import (
	"fmt"
	"strings"
	"time"

	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// TTLRow is messages with TTLs.
var TTLRow = scenario.Row{
	Name: "ttl", PerMille: 200, Key: "lives",
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	Plants:   []string{plan.EndsEarly, plan.MarksTwice},
	In:       func(p *plan.Plan) bool { return p.Lives != nil },
	Draw:     drawTTLs,
	Start: func(e *scenario.Env) scenario.Running {
		s := StartTTLStream(e.Admin(), e.Plan.Lives)
		return scenario.Running{Seen: s, ReadBack: s.Read, Judge: func() { judgeTTLs(e, s.Final) }}
	},
}

func drawTTLs(d *scenario.Draw) {
	p, r := d.Plan, d.Rand
	l := &plan.TTLStream{Name: "LIVES"}
	if p.Nodes > 1 {
		l.Replicas = 3
	}
	for range r.Between(4, 24) {
		life := plan.TTLMessage{AtMillis: int64(r.Below(int(p.HealMillis) + 1)), Seconds: r.LogBetween(1, 20)}
		if r.Chance(150) {
			life.Seconds = 0
		}
		l.Messages = append(l.Messages, life)
	}
	p.Lives = l
}

// TTLSeen holds the observations of one message with a TTL. Times are virtual nanoseconds.
type TTLSeen struct {
	// SentAt is when it was published, AckedAt when it was acknowledged; 0: never.
	SentAt, AckedAt int64
	// GoneAt is when the first answer came that did not show the message any more; 0: all did.
	GoneAt int64
	// Final is the final state of its subject, FinalAt when that was read.
	Final   TTLState
	FinalAt int64
}

// TTLState is the state of a message's subject.
type TTLState uint8

// The states of a subject that had one message.
const (
	TTLNone   TTLState = iota // nothing
	TTLStored                 // the message
	TTLMarked                 // the marker that took its place
)

// TTLFinal is the read-back of the stream with TTLs.
type TTLFinal struct {
	Seen []*TTLSeen
	// Last is the last sequence of the stream.
	Last uint64
}

// TTLOverdue is how long after its end a message may still be there: a cluster may have to elect a leader first.
const TTLOverdue = 60 * second

// TTLStream publishes the messages of the plan that have TTLs.
type TTLStream struct {
	// Final is the read-back; nil before Read has ended, or when it was not available.
	Final *TTLFinal

	client scenario.Client
	spec   *plan.TTLStream
	seen   []*TTLSeen
	// finished is set once all messages are published and watched.
	finished bool
}

// StartTTLStream creates the stream and publishes the messages at their times.
func StartTTLStream(client scenario.Client, spec *plan.TTLStream) *TTLStream {
	v := &TTLStream{client: client, spec: spec}
	client.Go(v.story)
	return v
}

func (v *TTLStream) story() {
	body := fmt.Appendf(nil, `{"name":%q,"subjects":["%s.>"],"storage":"file","allow_direct":true,"num_replicas":%d,"max_msgs_per_subject":1,`+
		`"allow_msg_ttl":true,"subject_delete_marker_ttl":%d}`, v.spec.Name, v.spec.Name, max(v.spec.Replicas, 1), 3600*second)
	request := scenario.Request{Subject: "$JS.API.STREAM.CREATE." + v.spec.Name, Body: body}
	v.client.Repeat(request, func(a *scenario.Answer) bool { return a.Succeeded() || v.client.Rotten() })

	var lives []func()
	for i := range v.spec.Messages {
		v.seen = append(v.seen, &TTLSeen{})
		lives = append(lives, func() {
			v.publish(i)
			v.watch(i)
		})
	}
	v.client.All(lives...)
	v.finished = true
}

func (v *TTLStream) subject(i int) string { return fmt.Sprintf("%s.%d", v.spec.Name, i) }

func (v *TTLStream) publish(i int) {
	ttl := "never"
	if seconds := v.spec.Messages[i].Seconds; seconds > 0 {
		ttl = fmt.Sprint(seconds)
	}

	v.client.SleepUntil(v.spec.Messages[i].AtMillis * millisecond)
	v.client.Await(v.client.WhenReady)
	v.seen[i].SentAt = v.client.Now()
	ack := v.client.Request(scenario.Request{Subject: v.subject(i), Header: scenario.Header("Nats-TTL: " + ttl), Body: []byte("alive")})
	if ack.Succeeded() {
		v.seen[i].AckedAt = v.client.Now()
	}
}

// watch looks at an acknowledged message far from its end, and shortly before it. The message has to be there both times.
func (v *TTLStream) watch(i int) {
	seen, ttl := v.seen[i], int64(v.spec.Messages[i].Seconds)*second
	if seen.AckedAt == 0 || ttl <= 0 {
		return
	}

	var looks []func()
	for _, part := range []int64{ttl / 2, ttl - second/4} {
		if at := seen.SentAt + part; at > seen.AckedAt {
			looks = append(looks, func() {
				v.client.SleepUntil(at)
				v.look(i)
			})
		}
	}
	v.client.All(looks...)
}

// look reads what is on the subject of a message.
func (v *TTLStream) look(i int) TTLState {
	m := v.client.Repeat(scenario.API("DIRECT.GET."+v.spec.Name, `{"last_by_subj":%q}`, v.subject(i)), conclusive)
	state := TTLNone
	switch {
	case string(m.Payload) == "alive":
		state = TTLStored
	case strings.Contains(string(m.Header), "Nats-Marker-Reason: MaxAge"):
		state = TTLMarked
	}

	if seen := v.seen[i]; state != TTLStored && seen.GoneAt == 0 {
		seen.GoneAt = v.client.Now()
	}
	return state
}

// Read reads the TTL stream back once every expiring message is gone or overdue.
func (v *TTLStream) Read() {
	for !v.finished && !v.client.Rotten() {
		v.client.Pause()
	}
	if v.client.Rotten() {
		return
	}

	var reads []func()
	for i := range v.seen {
		reads = append(reads, func() { v.end(i) })
	}
	v.client.All(reads...)

	info := scenario.Query[response.Result](v.client, apiRequest("STREAM.INFO."+v.spec.Name, nil))
	v.Final = &TTLFinal{Seen: v.seen, Last: info.State.Last}
}

// end waits until a message has ended, or should have.
func (v *TTLStream) end(i int) {
	seen, ttl := v.seen[i], int64(v.spec.Messages[i].Seconds)*second
	deadline := max(seen.AckedAt, seen.SentAt) + ttl + TTLOverdue

	state := v.look(i)
	for state == TTLStored && ttl > 0 && v.client.Now() <= deadline {
		v.client.Sleep(time.Second)
		state = v.look(i)
	}
	seen.Final, seen.FinalAt = state, v.client.Now()
}

// judgeTTLs checks messages with TTLs: none expires early or remains long after its TTL, and exactly one marker replaces it. If clocks jump,
// it may end late by that much, or early after a jump ahead, and the marker may have expired too.
func judgeTTLs(e *scenario.Env, final *TTLFinal) {
	if final == nil {
		return
	}

	p := e.Plan
	add := func(at int64, class, format string, args ...any) {
		e.WrongAt(at, class, "%s: %s", p.Lives.Name, fmt.Sprintf(format, args...))
	}
	clock := plan.ClocksOf(p)
	timed := !clock.Jump
	least, most := uint64(0), uint64(0) // bounds of the last sequence: a message and its marker take one each
	for i, seen := range final.Seen {
		ttl := int64(p.Lives.Messages[i].Seconds) * 1_000_000_000
		least, most = least+uint64(seen.Final), most+uint64(seen.Final)
		if clock.Jump && ttl > 0 && seen.Final == TTLNone && seen.SentAt != 0 {
			most += uint64(TTLMarked)
			if seen.AckedAt != 0 {
				least += uint64(TTLStored)
			}
		}
		switch {
		case seen.AckedAt == 0:
		case seen.Final == TTLNone && (timed || ttl == 0), ttl == 0 && seen.Final != TTLStored:
			add(seen.FinalAt, "life-lost", "message %d, for %d s, has left nothing that it should", i, ttl/1_000_000_000)
		case ttl > 0 && seen.GoneAt != 0 && !clock.MayHaveExpired(seen.AckedAt, seen.SentAt+ttl, seen.GoneAt):
			add(seen.GoneAt, "life-short", "message %d ended %d ms before its time", i, (seen.SentAt+ttl-seen.GoneAt)/1_000_000)
		case ttl > 0 && seen.Final == TTLStored && seen.FinalAt > clock.Latest(seen.AckedAt+ttl)+clock.Leap(seen.FinalAt):
			add(seen.FinalAt, "life-overdue", "message %d is there %d ms after its end", i, (seen.FinalAt-seen.AckedAt-ttl)/1_000_000)
		}
	}
	if final.Last < least || final.Last > most {
		add(0, "marked-twice", "the last sequence is %d, messages and markers have %d to %d", final.Last, least, most)
	}
}
