// Package clocksteps is the scenario in which the clock of one server, or those of all, are wrong for a while and then corrected, in one
// step or several, with or without restarts. Timers that begin before, during and after that time must end when they are due by the true time,
// and no message before its timestamp says so.
package clocksteps

import (
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/scenario"
	"weir/sim/world"
)

// Row is the scenario.
var Row = scenario.Row{
	Name: "clock-steps", PerMille: 21, Alone: true, Draw: draw, Start: start,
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
	e.Go(r.story)
	return scenario.Running{Done: func() bool { return r.open == 0 }}
}

func (r *run) story() {
	r.createAll("BEFORE", "DURING", "AFTER")
	r.createStream("STAMPS")
	if r.Values["was_ahead"] != 0 {
		r.mistypeYear()
	}

	// No server can tell that all clocks are ahead, so that rightly ends the timers that are shorter than the step.
	step := r.step()
	outvoted := r.Values["only_server"] != 0
	switch {
	case outvoted || step < 0:
		r.beginAll("BEFORE", span, allTimers)
	case step == smallStep:
		r.beginAll("BEFORE", smallStep+span, allTimers)
	}

	r.BeginFaults()
	r.stepClocks(step, r.Values["boots_wrong"] != 0)
	r.beginAll("DURING", span, waits)
	r.touchAll("BEFORE", "AFTER")
	r.publish("STAMPS.wrong")
	r.createStream("WRONG")
	r.publish("WRONG.plan", "Nats-Schedule: @every 2s", "Nats-Schedule-Target: WRONG.fired")

	r.correct(-step)
	r.Await(r.AfterFaults)
	r.checkTimestamps()
	r.beginAll("AFTER", span, allTimers)
	r.checkRepeating()
	r.open--
}

// step returns the error of the wrong clocks.
func (r *run) step() time.Duration { return time.Duration(r.Values["step_s"]) * time.Second }

func (r *run) now() time.Duration { return time.Duration(r.World.Now()) }

// date returns the true date at a time of the run.
func date(at time.Duration) string {
	return time.Unix(0, world.Epoch).Add(at).UTC().Format(time.RFC3339Nano)
}

func (r *run) stepClocks(by time.Duration, restart bool) {
	delay := time.Duration(0)
	for server := range r.World.Machines() {
		if only := int(r.Values["only_server"]); only != 0 && only != server+1 {
			continue
		}
		r.At(int64(r.now()+delay), func() {
			if restart {
				r.World.PowerOff(server, time.Second/2)
			}
			r.World.StepClock(server, by)
		})
		delay += time.Duration(r.Values["stagger_ms"]) * time.Millisecond
	}
	r.Sleep(delay + settle)
}

// mistypeYear leaves timestamps from the far future in the streams before any timer begins.
func (r *run) mistypeYear() {
	const ahead = 1000 * 24 * time.Hour
	r.stepClocks(ahead, false)
	r.touchAll("BEFORE")
	r.stepClocks(-ahead, false)
}

// correct moves the clocks in equal steps, and lets the streams see each time on the way.
func (r *run) correct(by time.Duration) {
	partial, restart := r.Values["partial_corrections"], r.Values["restart"] != 0
	step := by / time.Duration(partial+1)

	r.stepClocks(step, restart)
	for range partial {
		r.touchAll("BEFORE", "DURING", "AFTER")
		r.stepClocks(step, restart)
	}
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
func (r *run) ask(request scenario.Request) *reply {
	return scenario.Query[reply](r.client, request, noMessageFound)
}

const noMessageFound = 10037

func (r *run) publish(subject string, fields ...string) *reply {
	return r.ask(scenario.Request{Subject: subject, Header: scenario.Header(fields...)})
}

// putStream creates or updates a stream. options are JSON members, each after a comma.
func (r *run) putStream(action, name, options string) *reply {
	const config = `{"name":%q,"subjects":["%[1]s.>"],"num_replicas":%d,"allow_msg_ttl":true,"allow_msg_schedules":true%s}`
	return r.ask(scenario.API("STREAM."+action+"."+name, config, name, r.Plan.SafeReplicas(), options))
}

func (r *run) createStream(name string) *reply { return r.putStream("CREATE", name, "") }

func (r *run) last(stream, token string) *reply {
	return r.ask(scenario.API("STREAM.MSG.GET."+stream, `{"last_by_subj":"%s.%s"}`, stream, token))
}

// expectRecent reports a timestamp that is not from the time since a moment of the run.
func (r *run) expectRecent(what string, stamp time.Time, since time.Duration) {
	if at := stamp.Sub(time.Unix(0, world.Epoch)); at < since-precision || at > r.now()+precision {
		r.Wrong("clock-timestamp", "%s is %v from the true time, although the clocks are right again", what, at-r.now())
	}
}

// checkTimestamps looks at a new stream, and at a new message that follows one from the wrong time.
func (r *run) checkTimestamps() {
	since := r.now()
	created := r.createStream("NEW").Created
	r.expectRecent("the creation of a stream", created, since)

	r.publish("STAMPS.first")
	r.Sleep(2 * precision)
	r.correctedAt = r.now()
	r.publish("STAMPS.second")

	got := r.ask(scenario.API("STREAM.MSG.GET.STAMPS", `{"start_time":%q}`, date(r.correctedAt-precision)))
	if got.Message.Subject != "STAMPS.second" {
		r.Wrong("clock-lookup", "a lookup by time finds %q instead of the only message since then", got.Message.Subject)
	}
	r.expectRecent("the timestamp of a message", got.Message.Time, r.correctedAt)
}

// checkRepeating expects that a schedule from the wrong time goes on, and ends it.
func (r *run) checkRepeating() {
	since := r.now()
	r.Sleep(span / 2)
	fired := r.last("WRONG", "fired")
	r.expectRecent("the last message of a repeating schedule", fired.Message.Time, since)
	r.publish("WRONG.plan")
}
