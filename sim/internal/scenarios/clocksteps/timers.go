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
	// begin returns the steps that start it, and ended asks whether it has run out.
	begin func(r *run, stream string, length time.Duration) []func(func())
	ended func(r *run, stream string, done func(bool))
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
	{"AGE", byTimestamp, func(r *run, stream string, length time.Duration) []func(func()) {
		return steps(r.do(r.putStream("UPDATE", stream, fmt.Sprintf(`,"max_age":%d`, length))), r.publish(stream+".x"))
	}, (*run).gone},
	{"TTL", byTimestamp, func(r *run, stream string, length time.Duration) []func(func()) {
		return steps(r.publish(stream+".x", "Nats-TTL: "+length.String()))
	}, (*run).gone},
	{"WINDOW", byStream, func(r *run, stream string, length time.Duration) []func(func()) {
		return steps(r.do(r.putStream("UPDATE", stream, fmt.Sprintf(`,"duplicate_window":%d`, length))), r.publish(stream+".x", messageID))
	}, (*run).forgotten},
	{"ACKWAIT", byStream, func(r *run, stream string, length time.Duration) []func(func()) {
		deliver := func(done func()) { r.awaitDelivery(stream, done) }
		return steps(r.publish(stream+".x", messageID), r.createConsumer(stream, fmt.Sprintf(`"max_deliver":2,"ack_wait":%d`, length)), deliver)
	}, (*run).delivers},
}

// dates are given as a point in time.
var dates = []timer{
	{"PAUSE", byDate, func(r *run, stream string, length time.Duration) []func(func()) {
		return steps(r.publish(stream+".x"), r.createConsumer(stream, fmt.Sprintf(`"pause_until":%q`, date(r.now()+length))))
	}, (*run).delivers},
	{"SCHEDULE", byDate, func(r *run, stream string, length time.Duration) []func(func()) {
		return steps(r.publish(stream+".x", "Nats-Schedule: @at "+date(r.now()+length), "Nats-Schedule-Target: "+stream+".fired"))
	}, (*run).gone},
}

const messageID = "Nats-Msg-Id: same"

func steps(all ...func(func())) []func(func()) { return all }

func (r *run) createConsumer(stream, options string) func(done func()) {
	return r.do(api("CONSUMER.DURABLE.CREATE."+stream+".c",
		`{"stream_name":%q,"config":{"durable_name":"c","ack_policy":"explicit","filter_subject":"%[1]s.x",%s}}`, stream, options))
}

func (r *run) gone(stream string, done func(bool)) {
	r.last(stream, "x", func(got *reply) { done(got.Error != nil) })
}

func (r *run) forgotten(stream string, done func(bool)) {
	r.ask(message(stream+".x", messageID), func(got *reply) { done(!got.Duplicate) })
}

func (r *run) delivers(stream string, done func(bool)) {
	delivered := false
	pull := scenario.Pull{Consumer: stream + ".c", Inbox: "_B.k", Batch: 1, Each: func(*scenario.Answer) { delivered = true }}
	r.client.Pull(pull, func(*scenario.Answer) { done(delivered) })
}

// awaitDelivery pulls until a message comes, since a change of leader can end a request.
func (r *run) awaitDelivery(stream string, done func()) {
	r.delivers(stream, func(delivered bool) {
		if delivered {
			done()
			return
		}
		r.client.Later(func() { r.awaitDelivery(stream, done) })
	})
}

// forEach returns a step that does something for the streams of some timers in a phase, all at once.
func forEach(phase string, kinds [][]timer, do func(t timer, stream string, done func())) func(done func()) {
	var all []func(func())
	for _, t := range slices.Concat(kinds...) {
		all = append(all, func(done func()) { do(t, phase+"_"+t.name, done) })
	}
	return func(done func()) { scenario.Together(all, done) }
}

func (r *run) createAll(phase string) func(done func()) {
	return forEach(phase, [][]timer{waits, dates}, func(_ timer, stream string, done func()) { r.createStream(stream)(done) })
}

// touchAll leaves the present time of the servers in the streams of a phase.
func (r *run) touchAll(phase string) func(done func()) {
	return forEach(phase, [][]timer{waits, dates}, func(_ timer, stream string, done func()) { r.publish(stream + ".other")(done) })
}

// beginAll starts timers, and watches them until they end.
func (r *run) beginAll(phase string, length time.Duration, kinds ...[]timer) func(done func()) {
	return forEach(phase, kinds, func(t timer, stream string, done func()) {
		r.open++
		asked := r.now()
		scenario.InTurn(t.begin(r, stream, length), func() {
			w := &watched{timer: t, stream: stream, length: length, asked: asked, begun: r.now(), stamp: asked}
			r.readStamp(w, func() {
				r.watch(w)
				done()
			})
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

func (r *run) readStamp(w *watched, done func()) {
	if w.basis != byTimestamp {
		done()
		return
	}
	r.last(w.stream, "x", func(got *reply) {
		if got.Error == nil {
			w.stamp = got.Message.Time.Sub(time.Unix(0, world.Epoch))
		} else { // gone already, so it had the earliest time that any clock showed
			w.stamp += min(r.step(), 0)
		}
		done()
	})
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

// watch asks for a timer until it has ended. One that ran while the clocks were wrong may begin again at their correction, and a message
// from the future lives until its timestamp is old.
func (r *run) watch(w *watched) {
	start := max(w.begun, r.correctedAt)
	outlivesRun := w.stamp > w.begun+smallStep+precision
	if !outlivesRun {
		start = max(start, w.stamp)
	}
	overdue := r.correctedAt != 0 && r.now() > start+w.length+precision

	w.ended(r, w.stream, func(ended bool) {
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
			r.after(precision, func() { r.watch(w) })
		}
	})
}
