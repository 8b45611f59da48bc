package oracle_test

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/schedule"
	"weir/spec/oracle"
)

// drawSchedule draws the header of a schedule, or of a message that ends one, most often a good one.
func (r *machineRun) drawSchedule() string {
	t := r.t
	if oneOf(t, "end", false, false, false, false, true) {
		return fmt.Sprintf("NATS/1.0\r\nNats-Schedule-Next: %s\r\nNats-Scheduler: %s\r\n\r\n",
			oneOf(t, "next", "purge", "purge", "purge", "now"), oneOf(t, "scheduler", "S.a", "S.b", "S.c", ""))
	}
	at := time.Unix(0, r.now+int64(oneOf(t, "in", time.Second, 5*time.Second, -time.Second))).UTC().Format(time.RFC3339Nano)
	hdr := "NATS/1.0\r\nNats-Schedule: " + oneOf(t, "pattern", "@every 1s", "@every 2500ms", "@at "+at, "* * * * * *", "*/4 * * * * *",
		"7 * * * * *", "@every 10ms", "bad") + "\r\n"
	hdr += "Nats-Schedule-Target: " + oneOf(t, "target", "S.a.b", "S.a.b", "S.a", "S.c", "S.c.b", "T", "S.*", "") + "\r\n"
	for range oneOf(t, "options", 0, 0, 1, 2) {
		hdr += "Nats-" + oneOf(t, "option", "Schedule-Source: S.b", "Schedule-Source: S.none", "Schedule-Source: T", "Schedule-Source: S.a.b",
			"Schedule-TTL: 3s", "Schedule-TTL: x", "Schedule-Rollup: sub", "Schedule-Rollup: all", "Schedule-Time-Zone: Asia/Tokyo",
			"Schedule-Time-Zone: Nowhere", "Schedule-Time-Zone:", "Rollup: sub", "Rollup: all", "Msg-Id: i1", "TTL: 2s", "Expected-Stream: S") + "\r\n"
	}
	return hdr + "\r\n"
}

// TestSchedulesAgreeWithOracle is TestMachineAgreesWithOracle for streams in which schedules fire often.
func TestSchedulesAgreeWithOracle(t *testing.T) {
	rapid.Check(sampled(t), short(startSchedules))
}

func startSchedules(t *rapid.T) *machineRun {
	config := drawConfig(t)
	if config.Mirror == nil {
		config.Discard, config.DiscardNewPerSubject, config.Sources, config.AllowMsgSchedules = jsapi.DiscardOld, false, nil, true
	}
	config.Retention = oneOf(t, "retention", jsapi.LimitsRetention, jsapi.LimitsRetention, jsapi.InterestRetention, jsapi.WorkQueueRetention)
	r := newMachineRun(t, config)
	if oneOf(t, "latest rules", false, true) {
		r.raiseTo(rules.Latest)
	}
	for range 8 {
		r.often = append(r.often, "schedule", "fire", "fire", "flush")
	}
	if config.Retention == jsapi.InterestRetention {
		r.putConsumer() // without any the stream stores nothing
	}
	return r
}

// schedule publishes a schedule.
func (r *machineRun) schedule() {
	subject, hdr := r.drawSubject(), r.drawSchedule()
	payload := string(make([]byte, oneOf(r.t, "size", 0, 1, 10)))
	ack, err := r.oracle.Publish(r.now, subject, hdr, payload)
	r.do(command.Command{Kind: command.Publish, Subject: []byte(subject), Header: []byte(hdr), Payload: []byte(payload)},
		fmt.Sprintf("publish %s %q %d", subject, hdr, len(payload)), text(err, "seq %d duplicate %v", ack.Seq, ack.Duplicate))
}

// fire publishes what the schedules ask for that are due. Some of it is proposed twice, as by two leaders.
func (r *machineRun) fire() {
	r.flush()
	r.reviewSchedules()
	r.flush()
	due := r.oracle.Due(r.now)
	got := r.machine.DueSchedules(r.now, 100)
	if len(got) != len(due) {
		r.fail("%d schedules are due, in the oracle %d", len(got), len(due))
	}
	var commands []command.Command
	var drafts []oracle.Draft
	for i, m := range due {
		if got[i].Seq != m.Seq || got[i].Subject != m.Subject || got[i].Due != m.Due {
			r.fail("schedule %+v is due, in the oracle %+v", got[i], m)
		}
		drafts = append(drafts, r.oracle.Firing(r.now, m))
		content := m
		if source := schedule.Source([]byte(m.Header)); len(source) > 0 {
			if last := r.oracle.LastBySubject(string(source)); last != nil {
				content = *last
			}
		}
		at := schedule.Due{Subject: m.Subject, Header: []byte(m.Header), At: m.Due, Now: r.now}
		target, hdr, _ := at.Message([]byte(content.Header))
		commands = append(commands, command.Command{
			Kind: command.Fire, StreamSeq: m.Seq, Due: m.Due, Subject: target, Header: hdr, Payload: []byte(content.Payload),
		})
	}
	for range oneOf(r.t, "leaders", 1, 1, 2) {
		for i, m := range due {
			r.do(commands[i], fmt.Sprintf("fire %d due at %d", m.Seq, m.Due%1_000_000_000_000), text(r.oracle.Fire(r.now, m, drafts[i]), ""))
		}
		r.flush()
	}
}
