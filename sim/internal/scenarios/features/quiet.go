package features

import (
	"fmt"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
	"weir/sim/world"
)

// QuietRow is a stream that only a timer can wake.
var QuietRow = scenario.Row{
	Name: "quiet", PerMille: 200,
	Excludes: []scenario.Condition{
		scenario.Growth, scenario.Blackout, (*plan.Plan).WrongClocks, func(p *plan.Plan) bool { return len(p.Faults) == 0 },
	},
	In:   func(p *plan.Plan) bool { return p.Quiet != nil },
	Draw: drawQuiet,
	Start: func(e *scenario.Env) scenario.Running {
		return scenario.Running{Done: StartQuiet(e.Connect(""), e.Plan.Quiet).Done}
	},
}

func drawQuiet(d *scenario.Draw) {
	p, r := d.Plan, d.Rand
	// The later the fault, the fewer follow that could wake the stream by making it elect a leader.
	f := p.Faults[max(len(p.Faults)-1-r.Exp(2), 0)]
	p.Quiet = &plan.Quiet{
		Timer: keyed.Pick(r, plan.Timers...), Replicas: p.SafeReplicas(), DueMillis: f.AtMillis + int64(r.Below(int(f.DurMillis)+1)),
	}
	if !plan.DestroysData(p) && p.Cluster.LazyMillis == 0 && r.Chance(300) {
		p.Quiet.Replicas = 1
	}
}

// Quiet starts one timer in a stream and then leaves the stream alone until long after the faults. The timer must have fired by itself.
//
// The first request might wake a stream that has forgotten its timer. So each timer stores a second message (a marker, a scheduled
// message, a dead letter), whose timestamp tells when it fired.
type Quiet struct {
	script
	spec *plan.Quiet
}

const (
	quietStream = "QUIET"
	// quietTimer is how long after the publish the timer comes due.
	quietTimer = time.Second
	// quietOverdue is how long the timer may take once it is due and the faults have ended: a leader has to be elected first.
	quietOverdue = 15 * time.Second
)

// StartQuiet creates the stream, and starts the timer in time for the plan's fault.
func StartQuiet(client scenario.Client, spec *plan.Quiet) *Quiet {
	q := &Quiet{script: script{client: client}, spec: spec}
	config := object{"name": quietStream, "subjects": []string{quietStream + ".*"}, "num_replicas": spec.Replicas}
	switch spec.Timer {
	case plan.TimerMaxAge:
		config["max_age"] = quietTimer
		config["subject_delete_marker_ttl"] = time.Hour
	case plan.TimerTTL:
		config["max_msgs_per_subject"] = 1 // otherwise the TTL of markers would be the least
		config["subject_delete_marker_ttl"] = time.Hour
	case plan.TimerSchedule:
		config["allow_msg_schedules"] = true
	}
	q.call(apiRequest("STREAM.CREATE."+quietStream, config), 0, func(*reply) {
		client.At(spec.DueMillis*millisecond-int64(quietTimer), q.publish)
	})
	return q
}

func (q *Quiet) publish() {
	header := "NATS/1.0\r\nNats-Expected-Last-Sequence: 0\r\n"
	switch q.spec.Timer {
	case plan.TimerTTL:
		header += fmt.Sprintf("Nats-TTL: %v\r\n", quietTimer)
	case plan.TimerSchedule:
		due := time.Unix(0, world.Epoch+q.client.Now()).Add(quietTimer).UTC()
		header += fmt.Sprintf("Nats-Schedule: @at %s\r\nNats-Schedule-Target: %s.second\r\n", due.Format(time.RFC3339Nano), quietStream)
	}
	q.call(scenario.Request{Subject: quietStream + ".first", Header: []byte(header + "\r\n")}, wrongLastSequence, func(*reply) {
		if q.spec.Timer != plan.TimerAckWait {
			q.wait()
			return
		}
		config := object{
			"durable_name": "c", "ack_policy": "explicit", "ack_wait": quietTimer, "max_deliver": 1, "filter_subject": quietStream + ".first",
			"metadata": object{"weir.dead_letter_subject": quietStream + ".second"},
		}
		q.call(apiRequest("CONSUMER.DURABLE.CREATE."+quietStream+".c", object{"stream_name": quietStream, "config": config}), 0, func(*reply) { q.pull() })
	})
}

// pull has the message delivered, and does not acknowledge it.
func (q *Quiet) pull() {
	received := false
	pull := scenario.Pull{Consumer: quietStream + ".c", Inbox: "_Q.quiet", Batch: 1, Each: func(*scenario.Answer) { received = true }}
	q.client.Pull(pull, func(*scenario.Answer) {
		q.call(apiRequest("CONSUMER.INFO."+quietStream+".c", nil), 0, func(r *reply) {
			// A delivery that the server could not send is taken back. It then waits for the next request, and no timer runs.
			if r.Pending > 0 || !received && r.AckPending > 0 {
				q.retry(q.pull)
				return
			}
			q.wait()
		})
	})
}

func (q *Quiet) wait() {
	q.whenSteady(func() { q.client.At(q.client.Now()+int64(quietTimer+quietOverdue), q.check) })
}

func (q *Quiet) check() {
	asked := time.Unix(0, world.Epoch+q.client.Now())
	q.call(apiRequest("STREAM.INFO."+quietStream, nil), 0, func(r *reply) {
		q.finished = true
		q.expect(r.State.Last == 2 && r.State.LastTime.Before(asked), "timer-forgotten",
			"the %s timer of a quiet stream had not fired once %v after the faults: %+v", q.spec.Timer, quietOverdue, r.State)
	})
}
