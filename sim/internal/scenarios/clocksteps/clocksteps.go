// Package clocksteps is the scenario in which the clock of one server, or those of all, are wrong for a while and then corrected, in one
// step or several, with or without restarts. Timers that begin before, during and after that time must end when they are due by the true time,
// and no message before its timestamp says so.
package clocksteps

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/scenario"
	"weir/sim/world"
)

// Row is the scenario.
var Row = scenario.Row{
	Name: "clock-steps", PerMille: 22, Alone: true, Draw: draw, Start: start,
	UnderFaults: scenario.UnderFaults{Span: 6 * time.Second, Progress: []string{"clock-late"}},
}

const (
	// settle is how long servers get to notice a step.
	settle = 2 * time.Second
	// span is the length of a timer, which outlasts the wrong time.
	span = 12 * time.Second
	// smallStep is one that a timer can outlast as well.
	smallStep = 30 * time.Second
	// precision is how far the time of the servers may be from the true one.
	precision = time.Second
)

func draw(d *scenario.Draw) {
	r := d.Rand
	d.Values["step_s"] = int64(keyed.Pick(r, smallStep, 2*time.Hour, 400*24*time.Hour)/time.Second) * int64(keyed.Pick(r, 1, -1))
	d.Values["stagger_ms"] = int64(keyed.Pick(r, 0, r.Between(1, 400)))
	d.Values["restart"] = int64(r.Below(2))
	if d.Plan.Nodes >= 3 && r.Chance(300) {
		d.Values["only_server"] = int64(r.Between(1, d.Plan.Nodes))
	}
	if d.Values["step_s"] < 0 {
		d.Values["partial_corrections"] = int64(r.Below(3))
		d.Values["boots_wrong"] = int64(r.Below(2))
		d.Values["was_ahead"] = int64(keyed.Pick(r, 0, 0, 1))
	}
}

type run struct {
	*scenario.Env
	client scenario.Client
	// open counts the timers that are watched, and the script.
	open int
	// correctedAt is when the servers have the right time again; 0 until then.
	correctedAt time.Duration
}

func start(e *scenario.Env) scenario.Running {
	r := &run{Env: e, client: e.Connect(""), open: 1}
	step := r.step()
	outvoted := e.Values["only_server"] != 0

	// No server can tell that all clocks are ahead, so that rightly ends the timers that are shorter than the step.
	before := r.beginAll("BEFORE", span, waits, dates)
	switch {
	case outvoted || step < 0:
	case step == smallStep:
		before = r.beginAll("BEFORE", smallStep+span, waits, dates)
	default:
		before = r.beginAll("BEFORE", span)
	}

	scenario.InTurn([]func(func()){
		r.createAll("BEFORE"), r.createAll("DURING"), r.createAll("AFTER"), r.createStream("STAMPS"),
		r.mistypeYear,
		before,
		func(done func()) {
			e.BeginFaults()
			done()
		},
		r.stepClocks(step, e.Values["boots_wrong"] != 0),
		r.beginAll("DURING", span, waits),
		r.touchAll("BEFORE"), r.touchAll("AFTER"), r.publish("STAMPS.wrong"), r.createStream("WRONG"), r.beginRepeating,
		r.correct(-step),
		e.AfterFaults,
		r.checkTimestamps,
		r.beginAll("AFTER", span, waits, dates),
		r.checkRepeating,
	}, func() { r.open-- })
	return scenario.Running{Done: func() bool { return r.open == 0 }}
}

// step returns the error of the wrong clocks.
func (r *run) step() time.Duration { return time.Duration(r.Values["step_s"]) * time.Second }

func (r *run) now() time.Duration { return time.Duration(r.World.Now()) }

func (r *run) after(d time.Duration, f func()) { r.At(int64(r.now()+d), f) }

// date returns the true date at a time of the run.
func date(at time.Duration) string {
	return time.Unix(0, world.Epoch).Add(at).UTC().Format(time.RFC3339Nano)
}

func (r *run) stepClocks(by time.Duration, restart bool) func(done func()) {
	return func(done func()) {
		delay := time.Duration(0)
		for server := range r.World.Machines() {
			if only := int(r.Values["only_server"]); only != 0 && only != server+1 {
				continue
			}
			r.after(delay, func() {
				if restart {
					r.World.PowerOff(server, time.Second/2)
				}
				r.World.StepClock(server, by)
			})
			delay += time.Duration(r.Values["stagger_ms"]) * time.Millisecond
		}
		r.after(delay+settle, done)
	}
}

// mistypeYear, if the plan says so, leaves timestamps from the far future in the streams before any timer begins.
func (r *run) mistypeYear(done func()) {
	if r.Values["was_ahead"] == 0 {
		done()
		return
	}
	const ahead = 1000 * 24 * time.Hour
	scenario.InTurn(steps(r.stepClocks(ahead, false), r.touchAll("BEFORE"), r.stepClocks(-ahead, false)), done)
}

// correct moves the clocks in equal steps, and lets the streams see each time on the way.
func (r *run) correct(by time.Duration) func(done func()) {
	partial := r.Values["partial_corrections"]
	step := r.stepClocks(by/time.Duration(partial+1), r.Values["restart"] != 0)

	all := steps(step)
	for range partial {
		all = append(all, r.touchAll("BEFORE"), r.touchAll("DURING"), r.touchAll("AFTER"), step)
	}
	return func(done func()) { scenario.InTurn(all, done) }
}

// reply has the members of JetStream's responses that the judges read.
type reply struct {
	Error *struct {
		ErrCode int `json:"err_code"`
	}
	Duplicate bool
	Created   time.Time
	Message   struct {
		Subject string
		Time    time.Time
	}
}

// ask repeats a request until it succeeds, or finds no message.
func (r *run) ask(request scenario.Request, done func(*reply)) {
	r.client.Ask(request, func(a *scenario.Answer) {
		var got reply
		answered := a != nil && json.Unmarshal(a.Payload, &got) == nil
		if answered && (got.Error == nil || got.Error.ErrCode == noMessageFound) {
			done(&got)
			return
		}
		r.client.Later(func() { r.ask(request, done) })
	})
}

const noMessageFound = 10037

func api(subject, format string, args ...any) scenario.Request {
	return scenario.Request{Subject: "$JS.API." + subject, Body: fmt.Appendf(nil, format, args...)}
}

func message(subject string, fields ...string) scenario.Request {
	m := scenario.Request{Subject: subject}
	if len(fields) > 0 {
		m.Header = []byte("NATS/1.0\r\n" + strings.Join(fields, "\r\n") + "\r\n\r\n")
	}
	return m
}

func (r *run) do(request scenario.Request) func(done func()) {
	return func(done func()) { r.ask(request, func(*reply) { done() }) }
}

func (r *run) publish(subject string, fields ...string) func(done func()) {
	return r.do(message(subject, fields...))
}

// putStream creates or updates a stream. options are JSON members, each after a comma.
func (r *run) putStream(action, name, options string) scenario.Request {
	return api("STREAM."+action+"."+name, `{"name":%q,"subjects":["%[1]s.>"],"num_replicas":%d,"allow_msg_ttl":true,"allow_msg_schedules":true%s}`,
		name, r.Plan.SafeReplicas(), options)
}

func (r *run) createStream(name string) func(done func()) {
	return r.do(r.putStream("CREATE", name, ""))
}

func (r *run) last(stream, token string, done func(*reply)) {
	r.ask(api("STREAM.MSG.GET."+stream, `{"last_by_subj":"%s.%s"}`, stream, token), done)
}

// expectRecent reports a timestamp that is not from the time since a moment of the run.
func (r *run) expectRecent(what string, stamp time.Time, since time.Duration) {
	if at := stamp.Sub(time.Unix(0, world.Epoch)); at < since-precision || at > r.now()+precision {
		r.Wrong("clock-timestamp", "%s is %v from the true time, although the clocks are right again", what, at-r.now())
	}
}

// checkTimestamps looks at a new stream, and at a new message that follows one from the wrong time.
func (r *run) checkTimestamps(done func()) {
	since := r.now()
	scenario.InTurn([]func(func()){
		func(done func()) {
			r.ask(r.putStream("CREATE", "NEW", ""), func(got *reply) {
				r.expectRecent("the creation of a stream", got.Created, since)
				done()
			})
		},
		r.publish("STAMPS.first"),
		func(done func()) { r.after(2*precision, done) },
		func(done func()) {
			r.correctedAt = r.now()
			r.publish("STAMPS.second")(done)
		},
	}, func() {
		r.ask(api("STREAM.MSG.GET.STAMPS", `{"start_time":%q}`, date(r.correctedAt-precision)), func(got *reply) {
			if got.Message.Subject != "STAMPS.second" {
				r.Wrong("clock-lookup", "a lookup by time finds %q instead of the only message since then", got.Message.Subject)
			}
			r.expectRecent("the timestamp of a message", got.Message.Time, r.correctedAt)
			done()
		})
	})
}

func (r *run) beginRepeating(done func()) {
	r.publish("WRONG.plan", "Nats-Schedule: @every 2s", "Nats-Schedule-Target: WRONG.fired")(done)
}

// checkRepeating expects that a schedule from the wrong time goes on, and ends it.
func (r *run) checkRepeating(done func()) {
	since := r.now()
	r.after(span/2, func() {
		r.last("WRONG", "fired", func(got *reply) {
			r.expectRecent("the last message of a repeating schedule", got.Message.Time, since)
			r.publish("WRONG.plan")(done)
		})
	})
}
