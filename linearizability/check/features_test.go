package check_test

import (
	"slices"
	"strings"
	"testing"

	"weir/linearizability/check"
	"weir/linearizability/history"
	"weir/linearizability/models"
)

func ack(seq uint64) history.Record     { return history.Record{Kind: history.Ack, At: seq} }
func missing(seq uint64) history.Record { return history.Record{Kind: history.GetSeq, At: seq} }

// deliver returns a delivery by a consumer that was created at a time.
func deliver(created int64, seq uint64) history.Record {
	return history.Record{Kind: history.Deliver, Seq: seq, Via: &history.Consumer{CreatedAfter: created, CreatedBy: created}}
}

// watch is like deliver, for a watch that begins with the last values.
func watch(created int64, after, seq, pending uint64) history.Record {
	r := deliver(created, seq)
	r.Kind, r.At, r.Messages, r.Via.LastPerSubject = history.Watch, after, pending, true
	return r
}

func lease(seq uint64, ttl int64) history.Record {
	r := put("a", seq)
	r.TTL, r.ExpectSubject.Set = ttl, true
	return r
}

func add(seq uint64, incr, total int64) history.Record {
	r := put("a", seq)
	r.Counter = &history.Counter{Incr: incr, Total: total}
	return r
}

// with changes the operation at a position.
func with(records []history.Record, position int, change func(*history.Record)) []history.Record {
	change(&records[position])
	return records
}

func TestEachFeatureHasARightAndAWrongHistory(t *testing.T) {
	a1, a2, a3, b2, b3 := put("a", 1), put("a", 2), put("a", 3), put("b", 2), put("b", 3)
	purge, rollup := history.Record{Kind: history.Purge, Messages: 1}, b3
	rollup.Rollup = true
	shrink := history.Record{Kind: history.Update, Limits: &history.Limits{MaxMsgsPerSubject: 1}}
	keepOne := history.Record{Kind: history.Update, Limits: &history.Limits{MaxMsgs: 1}}
	queue := check.Rules{AcksRemove: true}

	afterOpenBatch := func(read history.Record) []history.Record {
		first, second := put("a", 0), put("b", 0)
		first.Batch, second.Batch = &history.Member{ID: 1, Seq: 1}, &history.Member{ID: 1, Seq: 2, Commit: true}
		return unanswered(0, unanswered(1, inTurn(first, second, read)))
	}
	retry := func(lost int, pause int64) []history.Record {
		records := inTurn(a1, a2, get("a", 2))
		records[0].MsgID, records[1].MsgID, records[lost].Seq = "m", "m", 0
		records[0].Call -= pause
		return unanswered(lost, records)
	}

	for name, c := range map[string]struct {
		rules        check.Rules
		right, wrong []history.Record
	}{
		"a delivery has what was published": {
			right: inTurn(a1, deliver(0, 1)), wrong: with(inTurn(a1, deliver(0, 1)), 1, func(r *history.Record) { r.Value = history.Corrupt }),
		},
		"a delivery follows its publish":       {right: inTurn(a1, deliver(0, 1)), wrong: inTurn(deliver(0, 1), a1)},
		"a new consumer finds nothing purged":  {right: inTurn(a1, purge, deliver(0, 1)), wrong: inTurn(a1, purge, deliver(20, 1))},
		"a watch begins with the last values":  {right: inTurn(a1, a2, watch(12, 0, 1, 1)), wrong: inTurn(a1, a2, watch(20, 0, 1, 1))},
		"a watch omits no key":                 {right: inTurn(a1, a2, watch(20, 0, 2, 0)), wrong: inTurn(a1, b2, watch(20, 0, 2, 0))},
		"a watch omits no later value":         {right: inTurn(a1, a2, a3, watch(7, 1, 2, 0)), wrong: inTurn(a1, a2, a3, watch(7, 1, 3, 0))},
		"a watch does not end early":           {right: inTurn(a1, b2, watch(20, 0, 1, 1)), wrong: inTurn(a1, b2, watch(20, 0, 1, 0))},
		"a lease has one holder":               {right: inTurn(lease(1, 15), lease(2, 15)), wrong: inTurn(lease(1, 16), lease(2, 16))},
		"an expired message stays away":        {right: inTurn(lease(1, 1), get("a", 1), missing(1)), wrong: inTurn(lease(1, 1), missing(1), get("a", 1))},
		"a counter adds up":                    {right: inTurn(add(1, 2, 2), add(2, 3, 5)), wrong: inTurn(add(1, 2, 2), add(2, 3, 3))},
		"a batch is stored whole":              {right: afterOpenBatch(info(1, 2, 2)), wrong: afterOpenBatch(info(1, 1, 1))},
		"an update applies to stored messages": {right: inTurn(a1, a2, shrink, info(2, 2, 1)), wrong: inTurn(a1, a2, shrink, info(1, 2, 2))},

		"a job stays until its ack": {rules: queue, right: inTurn(a1, ack(1), missing(1)), wrong: inTurn(a1, missing(1), ack(1))},
		"a confirmed job is gone": {
			rules: queue, right: unanswered(1, inTurn(a1, ack(1), get("a", 1))), wrong: inTurn(a1, ack(1), get("a", 1)),
		},
		"an expired counter begins again": {
			rules: check.Rules{MaxAge: 5}, right: inTurn(add(1, 2, 2), add(2, 3, 3)), wrong: inTurn(add(1, 2, 2), add(2, 3, 4)),
		},
		"a rollup follows the limit": {
			rules: check.Rules{MaxMsgs: 2, Discard: models.DiscardOld},
			right: inTurn(a1, b2, rollup, info(3, 3, 1)), wrong: inTurn(a1, b2, rollup, info(1, 3, 2)),
		},
		"a rollup without a policy does either": {
			rules: check.Rules{MaxMsgs: 2}, right: inTurn(a1, b2, rollup, info(3, 3, 1)), wrong: inTurn(a1, b2, rollup, missing(1), get("a", 1)),
		},
		"an update without a policy does either": {
			right: inTurn(a1, a2, a3, keepOne, info(1, 3, 3)), wrong: inTurn(a1, a2, a3, keepOne, info(2, 3, 2)),
		},
		"a full stream refuses": {
			rules: check.Rules{MaxMsgs: 2, Discard: models.DiscardNew}, right: inTurn(a1, b2, rollup, info(1, 3, 2)), wrong: inTurn(a1, b2, b3),
		},
		"a retry is stored once":             {rules: check.Rules{Forgets: true, Remembers: 50}, right: retry(0, 50), wrong: retry(0, 0)},
		"an unanswered retry is stored once": {rules: check.Rules{Forgets: true, Remembers: 50}, right: retry(1, 50), wrong: retry(1, 0)},
	} {
		c.rules.Complete = true
		if result := check.Decide(c.right, nil, &c.rules, check.Options{}); result.Verdict != check.Linearizable {
			t.Errorf("%s: the right history is %v: %v", name, result, details(result.Violations))
		}
		if result := check.Decide(c.wrong, nil, &c.rules, check.Options{}); result.Verdict != check.Violated {
			t.Errorf("%s: the wrong history is %v", name, result)
		}
	}
}

func TestHalfABatchIsNamed(t *testing.T) {
	records := with(inTurn(put("a", 1), info(1, 1, 1)), 0, func(r *history.Record) { r.Batch = &history.Member{ID: 7, Seq: 1} })
	found := check.Check(records, nil, &check.Rules{Complete: true})
	if len(found) != 1 || !strings.Contains(found[0].Detail, "batch 7 is stored up to member 1") {
		t.Error(details(found))
	}
}

func TestAPipelinedQueueIsDecidedEitherWay(t *testing.T) {
	const jobs, acksAtOnce = 2000, 100
	var records []history.Record
	for seq := uint64(1); seq <= jobs; seq++ {
		records = append(records, put("a", seq), deliver(0, seq), ack(seq))
	}
	for i := range inTurn(records...) {
		r := &records[i]
		r.Call, r.Return = 0, 10
		if r.Kind == history.Ack {
			r.Call = 20 + int64(r.At/acksAtOnce)
			r.Return = r.Call
		}
	}
	for i := len(records)/2 + 2; i < len(records); i += 3 {
		unanswered(i, records)
	}

	rules, budget := &check.Rules{AcksRemove: true, Complete: true}, check.Options{Steps: 3000 * jobs}
	for left, want := range map[uint64]check.Verdict{jobs: check.Linearizable, 7: check.Violated} {
		if result := check.Decide(records, readBack(records, left), rules, budget); result.Verdict != want || result.Unchecked != nil {
			t.Errorf("with job %d left: %v %v", left, result, result.Unchecked)
		}
	}
}

// Only the info shows that none of the unanswered deletes has taken effect. The TTLs let the messages leave at any time, as the simulator
// does for a stream with interest retention whose consumers change.
func TestUnansweredDeletesOfDueMessagesAreDecidedEitherWay(t *testing.T) {
	const messages, deletes = 40, 20
	for counted, want := range map[uint64]check.Verdict{messages - 1: check.Linearizable, messages: check.Violated} {
		var records []history.Record
		for seq := uint64(1); seq <= messages; seq++ {
			records = append(records, put("a", seq))
			records[seq-1].TTL = 1
		}
		for i := range uint64(deletes) {
			records = append(records, history.Record{Kind: history.DeleteMsg, At: i + 2})
		}
		records = inTurn(append(records, history.Record{Kind: history.DeleteMsg, At: messages}, info(1, messages, counted))...)
		for i := range deletes {
			unanswered(messages+i, records)
		}

		rules := &check.Rules{AcksRemove: true, Complete: true}
		if result := check.Decide(records, nil, rules, check.Options{Steps: 100_000}); result.Verdict != want {
			t.Errorf("with %d messages: %v", counted, result)
		}
	}
}

// An unanswered delete is still needed for a message that is not due.
func TestAnUnansweredDeleteExplainsALossBeforeTheTTL(t *testing.T) {
	for deleted, want := range map[uint64]check.Verdict{1: check.Linearizable, 2: check.Violated} {
		records := unanswered(1, inTurn(lease(1, 1000), history.Record{Kind: history.DeleteMsg, At: deleted}, missing(1)))
		if result := check.Decide(records, nil, &check.Rules{Complete: true}, check.Options{}); result.Verdict != want {
			t.Errorf("with a delete of %d: %v", deleted, result)
		}
	}
}

func TestAQueueWithALimitTakesLinearTime(t *testing.T) {
	const jobs = 3000
	var records []history.Record
	for seq := uint64(1); seq <= jobs; seq++ {
		records = append(records, put("a", seq), ack(seq))
	}
	records = inTurn(append(records, put("a", jobs+1), put("a", jobs+2), put("a", jobs+3))...)
	for i := 1; i < 2*jobs; i += 2 {
		unanswered(i, records)
	}

	rules, budget := &check.Rules{AcksRemove: true, MaxMsgs: 2, Complete: true}, check.Options{Steps: 2000 * jobs}
	for left, want := range map[uint64]check.Verdict{jobs + 2: check.Linearizable, jobs + 1: check.Violated} {
		if result := check.Decide(records, readBack(records, left, jobs+3), rules, budget); result.Verdict != want {
			t.Errorf("with job %d left: %v", left, result)
		}
	}
}

func TestDeliveriesDoNotMakeAHistoryUndecided(t *testing.T) {
	records := inTurn(append([]history.Record{put("a", 1)}, slices.Repeat([]history.Record{deliver(0, 1)}, 100)...)...)
	for _, budget := range []check.Options{{Steps: 1000}, {Bytes: 10_000}} {
		result := check.Decide(records, nil, &check.Rules{Complete: true}, budget)
		if result.Verdict != check.Linearizable || !slices.Contains(result.Unchecked, check.DeliveriesUnchecked) {
			t.Errorf("%+v: %v %v", budget, result, result.Unchecked)
		}
	}
}

func TestALossThatATTLExcusesWithoutATimeIsNamed(t *testing.T) {
	records, rules := inTurn(lease(1, 1000)), &check.Rules{Complete: true}
	if notes := check.Decide(records, readBack(records), rules, check.Options{}).Unchecked; len(notes) != 1 || !strings.Contains(notes[0], "TTL") {
		t.Errorf("without a time: %q", notes)
	}

	for by, want := range map[int64]check.Verdict{500: check.Violated, 2000: check.Linearizable} {
		rules.ReadBackBy = by
		if result := check.Decide(records, readBack(records), rules, check.Options{}); result.Verdict != want || result.Unchecked != nil {
			t.Errorf("read back by %d: %v %q", by, result, result.Unchecked)
		}
	}
}

func TestALossThatAMissingFieldExcusesIsNamed(t *testing.T) {
	records := with(inTurn(put("a", 1), put("a", 2)), 1, func(r *history.Record) { r.Bytes = 0 })
	for limit, rules := range map[string]*check.Rules{"max_age": {MaxAge: 1000}, "max_bytes": {MaxBytes: 1000}} {
		notes := check.Decide(records, readBack(records, 2), rules, check.Options{}).Unchecked
		if len(notes) != 1 || !strings.Contains(notes[0], limit) {
			t.Errorf("%s: %q", limit, notes)
		}
		if notes := check.Decide(records, readBack(records, 1, 2), rules, check.Options{}).Unchecked; notes != nil {
			t.Errorf("%s, and nothing is missing: %q", limit, notes)
		}
	}
}

func details(found []check.Violation) []string {
	var out []string
	for i := range found {
		out = append(out, string(found[i].Class)+": "+found[i].Detail)
	}
	return out
}

func TestUnansweredAdditionsDoNotMakeAHistoryUndecided(t *testing.T) {
	const lost = 30
	records := inTurn(append(slices.Repeat([]history.Record{put("a", 0)}, lost), add(lost/2+1, 0, 1<<lost-1<<(lost/2)))...)
	for i := range lost {
		records[i].Adds, records[i].Incr = true, 1<<i
		unanswered(i, records)
	}
	result := check.Decide(records, nil, &check.Rules{Complete: true}, check.Options{Steps: 100_000})
	if result.Verdict != check.Linearizable || len(result.Unchecked) != 1 {
		t.Errorf("%v, unchecked %q", result, result.Unchecked)
	}
}

func TestTooManyDeliveriesDoNotLeaveTheTotalsUnchecked(t *testing.T) {
	records := inTurn(append([]history.Record{put("a", 1), add(2, 3, 5)}, slices.Repeat([]history.Record{deliver(0, 1)}, 100)...)...)
	records[0].Adds, records[0].Incr = true, 2

	result := check.Decide(records, nil, &check.Rules{Complete: true}, check.Options{Bytes: 20_000})
	if !slices.Equal(result.Unchecked, []string{check.DeliveriesUnchecked}) || result.Remarks != nil {
		t.Errorf("%v, unchecked %q, remarks %q", result, result.Unchecked, result.Remarks)
	}
}
