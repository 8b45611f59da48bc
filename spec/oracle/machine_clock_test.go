package oracle_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/schedule"
	"weir/spec/oracle"
)

func TestClockStepsAgreeWithOracle(t *testing.T) { rapid.Check(sampled(t), short(startClockSteps)) }

// startClockSteps begins a run whose clock steps in both directions.
func startClockSteps(t *rapid.T) *machineRun {
	r := startMachine(t)
	r.raiseTo(oneOf(t, "version", rules.Latest, rules.V7))
	r.often = slices.Repeat([]string{"clock"}, 8)
	return r
}

func (r *machineRun) raiseTo(version rules.Version) {
	r.oracle.Version = max(r.oracle.Version, version)
	r.do(command.RaiseVersionArgs{To: version}.Command(), fmt.Sprint("raise to ", version), "")
	r.flush()
	r.oracle.BeginEntry(r.now)
}

// advance lets time pass. Where steps of the clock count, an entry without commands tells the machine as well.
func (r *machineRun) advance(by time.Duration) {
	r.now += int64(by)
	r.oracle.BeginEntry(r.now)
	if r.oracle.Version.Has(rules.ClockCorrections) {
		r.apply()
	}
}

func (r *machineRun) stepClock() {
	r.flush()
	if oneOf(r.t, "raise", false, false, true) {
		r.raiseTo(rules.Latest)
	}

	by := oneOf(r.t, "by", 3*time.Second, 20*time.Second, time.Hour)
	if oneOf(r.t, "forward", false, true) {
		r.advance(by)
	} else {
		r.now += int64(oneOf(r.t, "idle", 0, 2*time.Second))
		r.oracle.BeginEntry(r.now)
		r.oracle.SetClockBack(int64(by))
		r.do(command.SetClockBackArgs{By: by}.Command(), fmt.Sprint("set back by ", by), "")
		r.flush()
		r.now -= int64(by)
		r.advance(0)
		r.reviewSchedules()
	}

	for _, m := range r.oracle.Messages[:min(len(r.oracle.Messages), 8)] {
		for at := m.Time - 1; at <= m.Time+1; at++ {
			r.compare(fmt.Sprint("first message at ", at), fmt.Sprint(r.machine.SeqAtTime(at)), fmt.Sprint(r.oracle.SeqAtTime(at)))
		}
	}
}

func (r *machineRun) reviewSchedules() {
	for _, m := range r.oracle.Due(r.now) {
		due := schedule.Due{Header: []byte(m.Header), At: m.Due, Now: r.now}
		if hdr, underReview := due.Review(); underReview {
			err := r.oracle.Fire(r.now, m, oracle.Draft{Header: string(hdr)})
			r.do(command.Command{Kind: command.Fire, StreamSeq: m.Seq, Due: m.Due, Header: hdr}, fmt.Sprint("review ", m.Seq), text(err, ""))
		}
	}
}

// A step back must not shorten the life of a message, so a copied one counts from the last timestamp before it.
func TestSetbackDoesNotBoundASequenceThatAPurgeHasSkippedTo(t *testing.T) {
	const second = int64(time.Second)
	s := oracle.New(&jsapi.StreamConfig{Name: "M", MaxAge: 10 * time.Second, Mirror: &jsapi.StreamSource{Name: "S"}})
	s.Version = rules.Latest
	s.BeginEntry(400 * second)
	s.Follow(1, 0, 0)
	s.Copy(1, 0, oracle.Message{Seq: 1, Subject: "S.a", Time: 399 * second})
	s.BeginEntry(402 * second)
	s.SetClockBack(3 * second)
	s.Copy(1, 1, oracle.Message{Seq: 2})
	s.Purge("", 3, 0)
	s.Copy(1, 2, oracle.Message{Seq: 3, Subject: "S.a", Time: 390 * second})

	if got := s.Deadline(); got != 409*second {
		t.Errorf("the message expires at %v, want 409 s", time.Duration(got))
	}
}
