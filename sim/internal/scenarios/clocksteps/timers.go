package clocksteps

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"weir/sim/internal/scenario"
	"weir/sim/world"
)

// timer is one kind of timer, on a stream of its own.
type timer struct {
	name  string
	basis basis
	// begin starts it, and ended asks whether it has run out.
	begin func(r *run, stream string, length time.Duration)
	ended func(r *run, stream string) bool
}

// basis says from when a timer counts.
type basis string

const (
	// byStream: from a time of the stream, which moves when its clock is corrected.
	byStream basis = "stream"
	// byTimestamp: from the timestamp of the message, at the earliest.
	byTimestamp basis = "timestamp"
	// byDate: the client has named the end.
	byDate basis = "date"
)

// waits are given as a span of time.
var waits = []timer{
	{name: "AGE", basis: byTimestamp, ended: (*run).gone, begin: func(r *run, stream string, length time.Duration) {
		r.putStream("UPDATE", stream, fmt.Sprintf(`,"max_age":%d`, length))
		r.publish(stream + ".x")
	}},
	{name: "TTL", basis: byTimestamp, ended: (*run).gone, begin: func(r *run, stream string, length time.Duration) {
		r.publish(stream+".x", "Nats-TTL: "+length.String())
	}},
	{name: "WINDOW", basis: byStream, ended: (*run).forgotten, begin: func(r *run, stream string, length time.Duration) {
		r.putStream("UPDATE", stream, fmt.Sprintf(`,"duplicate_window":%d`, length))
		r.publish(stream+".x", messageID)
	}},
	{name: "ACKWAIT", basis: byStream, ended: (*run).delivers, begin: func(r *run, stream string, length time.Duration) {
		r.publish(stream+".x", messageID)
		r.createConsumer(stream, fmt.Sprintf(`"max_deliver":2,"ack_wait":%d`, length))
		for !r.delivers(stream) { // A change of leader can end a pull request.
			r.Pause()
		}
	}},
}

// dates are given as a point in time.
var dates = []timer{
	{name: "PAUSE", basis: byDate, ended: (*run).delivers, begin: func(r *run, stream string, length time.Duration) {
		until := date(r.now() + length)
		r.publish(stream + ".x")
		r.createConsumer(stream, fmt.Sprintf(`"pause_until":%q`, until))
	}},
	{name: "SCHEDULE", basis: byDate, ended: (*run).gone, begin: func(r *run, stream string, length time.Duration) {
		r.publish(stream+".x", "Nats-Schedule: @at "+date(r.now()+length), "Nats-Schedule-Target: "+stream+".fired")
	}},
}

var allTimers = slices.Concat(waits, dates)

const messageID = "Nats-Msg-Id: same"

func (r *run) createConsumer(stream, options string) {
	r.ask(scenario.API("CONSUMER.DURABLE.CREATE."+stream+".c",
		`{"stream_name":%q,"config":{"durable_name":"c","ack_policy":"explicit","filter_subject":"%[1]s.x",%s}}`, stream, options))
}

func (r *run) gone(stream string) bool { return r.last(stream, "x").Error != nil }

func (r *run) forgotten(stream string) bool { return !r.publish(stream+".x", messageID).Duplicate }

func (r *run) delivers(stream string) (delivered bool) {
	r.client.Fetch(scenario.Pull{Consumer: stream + ".c", Inbox: "_B.k", Batch: 1, Each: func(*scenario.Answer) { delivered = true }})
	return delivered
}

// forEach does something for the streams of some timers in a phase, all at once.
func (r *run) forEach(phase string, timers []timer, do func(t timer, stream string)) {
	var scripts []func()
	for _, t := range timers {
		scripts = append(scripts, func() { do(t, phase+"_"+t.name) })
	}
	r.All(scripts...)
}

func (r *run) createAll(phases ...string) {
	for _, phase := range phases {
		r.forEach(phase, allTimers, func(_ timer, stream string) { r.createStream(stream) })
	}
}

// touchAll leaves the present time of the servers in the streams of each phase.
func (r *run) touchAll(phases ...string) {
	for _, phase := range phases {
		r.forEach(phase, allTimers, func(_ timer, stream string) { r.publish(stream + ".other") })
	}
}

// beginAll starts timers, each with a task that watches it until it ends.
func (r *run) beginAll(phase string, length time.Duration, timers []timer) {
	r.forEach(phase, timers, func(t timer, stream string) {
		r.open++
		asked := r.now()
		t.begin(r, stream, length)

		w := &watched{timer: t, stream: stream, length: length, asked: asked, begun: r.now(), stamp: asked}
		r.readStamp(w)
		r.Go(func() {
			for r.stillRuns(w) {
				r.Sleep(precision)
			}
		})
	})
}

// watched is a timer that has started between asked and begun.
type watched struct {
	timer
	stream               string
	length, asked, begun time.Duration
	// stamp is the timestamp of its message as a time of the run, if it counts from that. Otherwise it equals asked.
	stamp time.Duration
}

func (r *run) readStamp(w *watched) {
	if w.basis != byTimestamp {
		return
	}
	got := r.last(w.stream, "x")
	if got.Error == nil {
		w.stamp = got.Message.Time.Sub(time.Unix(0, world.Epoch))
	} else { // gone already, so it had the earliest time that any clock showed
		w.stamp += min(r.step(), 0)
	}
}

func (r *run) predatesCorrection(w *watched) bool {
	return r.correctedAt == 0 || w.asked < r.correctedAt
}

// latestTime returns the latest time that a clock has shown since a timer began.
func (r *run) latestTime(w *watched) time.Duration {
	if !r.predatesCorrection(w) {
		return r.now()
	}
	return max(r.now(), cmp.Or(r.correctedAt, r.now())+r.step())
}

// recognizesSteps reports whether the stream of a timer can tell the steps of the clocks from time that has passed.
// It recognizes only a single step forward, only if it has seen the step back, and not after a larger one.
func (r *run) recognizesSteps(w *watched) bool {
	missedStepBack := r.Values["boots_wrong"] != 0 && strings.HasPrefix(w.stream, "DURING")
	obscure := r.Values["partial_corrections"] > 0 || r.Values["was_ahead"] != 0 || missedStepBack
	// Under random faults a stream may miss any step, and a wrong clock may have nobody to outvote it.
	return !r.predatesCorrection(w) || !r.HasFaults() && (!obscure || r.Values["only_server"] != 0)
}

// stillRuns asks for a timer, and checks it. One that ran while the clocks were wrong may begin again at their correction, and a message
// from the future lives until its timestamp is old.
func (r *run) stillRuns(w *watched) bool {
	start := max(w.begun, r.correctedAt)
	outlivesRun := w.stamp > w.begun+smallStep+precision
	if !outlivesRun {
		start = max(start, w.stamp)
	}
	overdue := r.correctedAt != 0 && r.now() > start+w.length+precision

	ended := w.ended(r, w.stream)
	switch passed, age := r.now()-w.asked, r.latestTime(w)-w.stamp; {
	case ended && w.basis != byStream && age < w.length-precision:
		r.Wrong("clock-early", "%s: a timer of %v has ended, although no clock has shown more than %v since its start", w.stream, w.length, age)
	case ended && passed < w.length-precision && r.recognizesSteps(w):
		r.Wrong("clock-early", "%s: a timer of %v has ended after %v", w.stream, w.length, passed)
	case ended, overdue && outlivesRun:
		r.open--
	case overdue:
		r.open--
		r.Wrong("clock-late", "%s: a timer of %v has not ended after %v", w.stream, w.length, passed)
	default:
		return true
	}
	return false
}
