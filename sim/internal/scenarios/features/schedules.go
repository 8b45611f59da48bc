package features

import (
	"bytes"
	"fmt"
	"strconv"
	"time"

	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/sim/world"
)

// SchedulesRow is scheduled messages.
var SchedulesRow = scenario.Row{
	Name: "schedules", PerMille: 200,
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	Plants:   []string{"schedule-"},
	In:       func(p *plan.Plan) bool { return p.Schedules != nil },
	Draw:     drawSchedules,
	Start: func(e *scenario.Env) scenario.Running {
		s := StartSchedules(e.Admin(), e.Plan.Schedules)
		return scenario.Running{Seen: s, ReadBack: s.Read, Judge: func() { judgeSchedules(e, s.Final) }}
	},
}

func drawSchedules(d *scenario.Draw) {
	p, r := d.Plan, d.Rand
	s := &plan.Schedules{Name: "SCHEDULES"}
	if p.Nodes > 1 {
		s.Replicas = 3
	}
	for range r.Between(1, 8) {
		s.Each = append(s.Each, plan.Schedule{
			AtMillis: int64(r.Below(int(p.HealMillis) + 1)), Seconds: r.LogBetween(1, 20), Repeats: r.Chance(500),
			Sourced: r.Chance(300),
		})
	}
	p.Schedules = s
}

// ScheduleSeen holds the observations of one schedule. Times are virtual nanoseconds.
type ScheduleSeen struct {
	// AckedAt is when it was acknowledged; 0: never.
	AckedAt int64
	// Fired are the messages that it published, in their order.
	Fired []Fired
}

// Fired is a message that a schedule published.
type Fired struct {
	// At is the time of the message.
	At int64
	// Next is when the message says that the schedule is due next; 0: never.
	Next int64
}

// SchedulesFinal is the read-back of the stream with schedules.
type SchedulesFinal struct {
	Seen []*ScheduleSeen
	// At is when the schedules ended.
	At int64
}

// ScheduleOverdue is how late a schedule may fire: a cluster may have to elect a leader first.
const ScheduleOverdue = 60 * second

// Schedules publishes the schedules of a plan.
type Schedules struct {
	// Final is the read-back; nil before Read has ended, or when it was not available.
	Final *SchedulesFinal

	client scenario.Client
	spec   *plan.Schedules
	seen   []*ScheduleSeen
	// finished is set once all schedules are published.
	finished bool
}

// StartSchedules creates the stream and publishes the schedules at their times.
func StartSchedules(client scenario.Client, spec *plan.Schedules) *Schedules {
	s := &Schedules{client: client, spec: spec}
	client.Go(s.story)
	return s
}

func (s *Schedules) story() {
	body := fmt.Appendf(nil, `{"name":%q,"subjects":["%s.>"],"storage":"file","allow_direct":true,"num_replicas":%d,"allow_msg_schedules":true}`,
		s.spec.Name, s.spec.Name, max(s.spec.Replicas, 1))
	create := scenario.Request{Subject: "$JS.API.STREAM.CREATE." + s.spec.Name, Body: body}
	for refused(s.client.Insist(create)) && !s.client.Rotten() {
		s.pause()
	}

	var publishes []func()
	for i := range s.spec.Each {
		s.seen = append(s.seen, &ScheduleSeen{})
		publishes = append(publishes, func() { s.publish(i) })
	}
	s.client.All(publishes...)
	s.finished = true
}

func (s *Schedules) publish(i int) {
	spec := &s.spec.Each[i]
	s.client.SleepUntil(spec.AtMillis * millisecond)

	pattern := fmt.Sprintf("@every %ds", spec.Seconds)
	if !spec.Repeats {
		pattern = "@at " + time.Unix(0, world.Epoch+s.due(i)).UTC().Format(time.RFC3339Nano)
	}
	ask := scenario.Request{
		Subject: fmt.Sprintf("%s.at.%d", s.spec.Name, i), Body: strconv.AppendInt(nil, int64(i), 10),
		Header: fmt.Appendf(nil, "NATS/1.0\r\nNats-Schedule: %s\r\nNats-Schedule-Target: %s.to.%d\r\n\r\n", pattern, s.spec.Name, i),
	}
	if spec.Sourced {
		source := fmt.Sprintf("%s.from.%d", s.spec.Name, i)
		ack := s.client.Request(scenario.Request{Subject: source, Body: ask.Body})
		if ack.Succeeded() {
			ask.Header = fmt.Appendf(bytes.TrimSuffix(ask.Header, []byte("\r\n")), "Nats-Schedule-Source: %s\r\n\r\n", source)
			ask.Body = []byte("replaced by the source")
		}
	}

	ack := s.client.Request(ask)
	if ack.Succeeded() {
		s.seen[i].AckedAt = s.client.Now()
	}
}

// due returns when a one-shot schedule should fire.
func (s *Schedules) due(i int) int64 {
	return s.spec.Each[i].AtMillis*1_000_000 + int64(s.spec.Each[i].Seconds)*second
}

// Read reads the stream back, once the schedules that do not repeat have fired, or are overdue.
func (s *Schedules) Read() {
	for !s.finished && !s.client.Rotten() {
		s.pause()
	}
	if s.client.Rotten() {
		return
	}

	for i := range s.seen {
		s.awaitFiring(i)
	}
	// The purge ends the schedules that repeat.
	purge := scenario.API("STREAM.PURGE."+s.spec.Name, `{"filter":"%s.at.*"}`, s.spec.Name)
	for refused(s.client.Insist(purge)) {
		s.pause()
	}
	s.readFired()
}

func (s *Schedules) pause() { s.client.Sleep(time.Duration(retryNanos)) }

// awaitFiring waits until a one-shot schedule has fired, which removes it, or is overdue.
func (s *Schedules) awaitFiring(i int) {
	deadline := max(s.due(i), s.seen[i].AckedAt) + ScheduleOverdue + second
	for {
		a := s.client.Insist(scenario.API("DIRECT.GET."+s.spec.Name, `{"last_by_subj":"%s.at.%d"}`, s.spec.Name, i))
		if s.spec.Each[i].Repeats || a.Status == 404 || s.client.Now() > deadline {
			return
		}
		s.client.Sleep(time.Second)
	}
}

// readFired reads what the schedules have published, and sets Final. They must just have ended.
func (s *Schedules) readFired() {
	endedAt := s.client.Now()
	for seq := uint64(1); ; {
		a := s.client.Insist(scenario.API("DIRECT.GET."+s.spec.Name, `{"seq":%d,"next_by_subj":"%s.to.*"}`, seq, s.spec.Name))
		if a.Status == 404 {
			s.Final = &SchedulesFinal{Seen: s.seen, At: endedAt}
			return
		}

		at, err := time.Parse(time.RFC3339Nano, response.Field(a.Header, "Nats-Time-Stamp"))
		found, noSeq := strconv.ParseUint(response.Field(a.Header, "Nats-Sequence"), 10, 64)
		i, noSchedule := strconv.Atoi(string(a.Payload))
		if a.Status == 0 && (noSchedule != nil || i >= len(s.seen)) {
			s.client.Wrong("fired-wrong", "%s: a schedule published %q", s.spec.Name, a.Payload)
			return
		}
		if a.Status != 0 || err != nil || noSeq != nil {
			s.pause()
			continue
		}

		fired := Fired{At: at.UnixNano() - world.Epoch}
		if next, err := time.Parse(time.RFC3339Nano, response.Field(a.Header, "Nats-Schedule-Next")); err == nil {
			fired.Next = next.UnixNano() - world.Epoch
		}
		s.seen[i].Fired = append(s.seen[i].Fired, fired)
		seq = found + 1
	}
}

// judgeSchedules checks scheduled messages: each due time fires once and never early, and missed times are coalesced into one message. If clocks
// jump, the first and last firing times may be off by that much.
func judgeSchedules(e *scenario.Env, final *SchedulesFinal) {
	if final == nil {
		return
	}

	p := e.Plan
	add := func(at int64, class, format string, args ...any) {
		e.WrongAt(at, class, "%s: %s", p.Schedules.Name, fmt.Sprintf(format, args...))
	}
	clock := plan.ClocksOf(p)
	leap, setback := clock.Leap(final.At), clock.Setback(final.At)
	for i, seen := range final.Seen {
		spec := &p.Schedules.Each[i]
		every := int64(spec.Seconds) * second
		next := spec.AtMillis*1_000_000 + every // when it is due first, at the earliest
		if spec.Repeats {
			next -= second / 2 // counted from the nearest second
		}
		for n, fired := range seen.Fired {
			// After a step back, a schedule goes on from the new time. It can meet the same due time again if that was a whole period earlier.
			newTime := fired.Next != next || setback >= every
			rescheduled := clock.Jump && newTime && fired.At >= next-setback
			switch {
			case n > 0 && !spec.Repeats, n > 0 && fired.At < next && !rescheduled:
				add(fired.At, "fired-twice", "schedule %d published again at %d ms, it was due at %d ms", i, fired.At/1_000_000, next/1_000_000)
			case fired.At < clock.Earliest(next)-leap:
				add(fired.At, "fired-early", "schedule %d published %d ms before its time", i, (next-fired.At)/1_000_000)
			case n > 0 && fired.Next < min(seen.Fired[n-1].At, fired.At)-second:
				// The header is made after the previous message was stored, and may wait any time for its own timestamp.
				add(fired.At, "fired-for-the-past", "schedule %d is due next %d ms before it has published", i, (fired.At-fired.Next)/1_000_000)
			}
			next = fired.Next
		}
		missing := len(seen.Fired) == 0 || spec.Repeats
		if late := final.At - clock.Latest(max(next, seen.AckedAt)); seen.AckedAt != 0 && missing && late > ScheduleOverdue+leap {
			add(final.At, "schedule-overdue", "schedule %d has not published for %d ms", i, late/1_000_000)
		}
	}
}
