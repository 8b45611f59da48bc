package check_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"weir/linearizability/check"
	"weir/linearizability/history"
)

func put(subject string, seq uint64) history.Record {
	return history.Record{Kind: history.Publish, Subject: subject, Seq: seq, Bytes: 10}
}

func get(subject string, seq uint64) history.Record {
	return history.Record{Kind: history.GetLast, Subject: subject, Seq: seq}
}

func info(first, last, messages uint64) history.Record {
	return history.Record{Kind: history.Info, First: first, Seq: last, Messages: messages}
}

// inTurn completes operations that follow each other at intervals of 10.
func inTurn(records ...history.Record) []history.Record {
	writers := map[uint64]uint64{}
	for i := range records {
		r := &records[i]
		r.ID, r.Outcome, r.Call, r.Return = uint64(i+1), max(r.Outcome, history.OK), int64(10*i), int64(10*i+5)
		if r.Stored() {
			writers[r.Seq] = r.ID
		} else if r.Kind != history.Info {
			r.Value = writers[r.Seq]
		}
	}
	return records
}

func TestVerdicts(t *testing.T) {
	a1, a2, b2 := put("a", 1), put("a", 2), put("b", 2)
	purge, deletion := history.Record{Kind: history.Purge}, history.Record{Kind: history.DeleteMsg, At: 1}
	create := a2
	create.ExpectSubject.Set = true
	refused := func(r history.Record, code int) history.Record {
		r.Outcome, r.Code, r.Seq = history.Rejected, code, 0
		return r
	}
	expectsBoth := func(named uint64) history.Record {
		r := refused(create, 10071)
		r.ExpectLast, r.Observed, r.Seq = history.Expected{Set: true, Seq: 2}, true, named
		return r
	}
	complete := check.Rules{Complete: true}

	for want, cases := range map[check.Verdict]map[string]struct {
		rules   check.Rules
		records []history.Record
	}{
		check.Violated: {
			"deleted message is read":    {records: inTurn(a1, deletion, history.Record{Kind: history.GetSeq, At: 1, Seq: 1})},
			"missing after older purge":  {records: inTurn(purge, a1, get("a", 0))},
			"created over a value":       {records: inTurn(purge, a1, create)},
			"wrong count":                {records: inTurn(a1, info(1, 1, 99))},
			"wrong first sequence":       {records: inTurn(a1, a2, info(2, 2, 2))},
			"condition wrongly refused":  {records: inTurn(refused(create, 10071))},
			"met expectation is named":   {complete, inTurn(a1, b2, expectsBoth(2))},
			"zero count":                 {complete, inTurn(a1, info(1, 1, 0))},
			"zero first sequence":        {complete, inTurn(a1, info(0, 1, 1))},
			"zero purged":                {complete, inTurn(a1, purge)},
			"delete misses a message":    {complete, inTurn(a1, refused(deletion, 10057))},
			"sequence skipped":           {complete, inTurn(a2)},
			"missing below max_msgs":     {check.Rules{MaxMsgs: 2}, inTurn(a1, b2, get("a", 0))},
			"missing before max_age":     {check.Rules{MaxAge: 16}, inTurn(a1, get("a", 0))},
			"missing below max_bytes":    {check.Rules{MaxBytes: 20}, inTurn(a1, b2, get("a", 0))},
			"overwrite evicts a key":     {check.Rules{MaxBytes: 20, MaxMsgsPerSubject: 1}, inTurn(a1, b2, put("b", 3), get("a", 0))},
			"stale with unknown limits":  {check.Rules{Vanishes: true}, inTurn(a1, a2, get("a", 1))},
			"expired message comes back": {check.Rules{Vanishes: true}, inTurn(a1, get("a", 0), get("a", 1))},
			"young one expires first":    {check.Rules{MaxAge: 99, ExpiresOutOfOrder: true}, inTurn(a1, a2, get("a", 1))},
		},
		check.Linearizable: {
			"counts not recorded":   {records: inTurn(a1, info(0, 1, 0), purge, get("a", 0))},
			"delete denied":         {records: inTurn(a1, refused(deletion, 10057))},
			"two expectations":      {complete, inTurn(a1, b2, expectsBoth(1))},
			"filters that cross":    {records: inTurn(put("a.b", 1), history.Record{Kind: history.Purge, Subject: "*.b"}, get("a.*", 0))},
			"no space":              {complete, inTurn(refused(create, 10077))},
			"deliveries":            {complete, inTurn(a1, history.Record{Kind: history.Deliver, Seq: 1})},
			"missing at max_age":    {check.Rules{MaxAge: 15}, inTurn(a1, get("a", 0))},
			"missing at max_bytes":  {check.Rules{MaxBytes: 19}, inTurn(a1, b2, get("a", 0))},
			"old one expires first": {check.Rules{MaxAge: 5, ExpiresOutOfOrder: true}, inTurn(a1, a2, get("a", 1))},
		},
		check.Undecided: {
			"older messages":       {records: inTurn(a2, get("a", 2))},
			"stream deleted":       {complete, inTurn(a1, history.Record{Kind: history.ResetStream})},
			"purge beyond the end": {complete, inTurn(history.Record{Kind: history.Purge, At: 2}, info(2, 1, 0), a2)},
		},
	} {
		for name, c := range cases {
			got := check.Decide(c.records, nil, &c.rules, check.Options{})
			if got.Verdict != want || (len(got.Violations) > 0) != (want == check.Violated) {
				t.Errorf("%s: %v %v, want %s", name, got, details(got.Violations), want)
			}
		}
	}
}

func TestTheReadBackIsSearchedToo(t *testing.T) {
	kept := &history.Final{Last: 1, Messages: []history.Message{{Seq: 1, Subject: "a", Value: 1}}}
	if len(check.Check(inTurn(put("a", 1), history.Record{Kind: history.DeleteMsg, At: 1}), kept, &check.Rules{})) == 0 {
		t.Error("a deleted message may stay")
	}
	if len(check.Check(inTurn(put("a", 1), history.Record{Kind: history.Purge, Keep: 1}), &history.Final{Last: 1}, &check.Rules{})) == 0 {
		t.Error("a message that a purge has kept may go")
	}
	three := inTurn(put("a", 1), put("a", 2), put("a", 3))
	if len(check.Check(three, readBack(three, 1, 3), &check.Rules{MaxBytes: 15})) == 0 {
		t.Error("max_bytes may leave a hole")
	}
	purged := inTurn(append(three, history.Record{Kind: history.Purge, Keep: 2})...)
	found := check.Check(purged, readBack(purged, 3), &check.Rules{})
	if len(found) != 1 || !strings.Contains(found[0].Detail, "get-seq 2 -> not found") {
		t.Error("the missing message is not named:", details(found))
	}
}

// longHistory has a publish and an info for each message.
func longHistory(subject string, messages uint64) (records []history.Record) {
	for seq := uint64(1); seq <= messages; seq++ {
		records = append(records, put(subject, seq), info(1, seq, seq))
	}
	return inTurn(records...)
}

func TestAnExhaustedBudgetNeitherAcquitsNorAccuses(t *testing.T) {
	records := longHistory("a", 100)
	for part, options := range map[string]check.Options{"steps": {Steps: 1000}, "memory": {Bytes: 150_000}} {
		got := check.Decide(records, nil, &check.Rules{}, options)
		if got.Verdict != check.Undecided || len(got.Violations) > 0 || !strings.Contains(got.Reason, part) {
			t.Errorf("%s: %v", part, got)
		}

		stale := inTurn(append(slices.Clone(records), get("a", 1))...)
		if got := check.Decide(stale, nil, &check.Rules{}, options); got.Verdict != check.Violated {
			t.Errorf("%s: a stale read is %v", part, got)
		}
	}
}

func TestTheCostOfASearchIsLinear(t *testing.T) {
	pipelined := slices.DeleteFunc(longHistory("a", 10_000), func(r history.Record) bool { return r.Reads() })
	for i := range pipelined {
		pipelined[i].Return = 1e9
	}
	for _, records := range [][]history.Record{longHistory("a", 10_000), pipelined} {
		budget := check.Options{Steps: 300 * len(records), Bytes: 3000 * len(records)}
		if got := check.Decide(records, nil, &check.Rules{}, budget); got.Verdict != check.Linearizable {
			t.Error(got)
		}
	}
}

func TestADecisionLeavesTheRecordsAsTheyAre(t *testing.T) {
	watch := history.Record{Kind: history.Watch, Seq: 2, Via: &history.Consumer{CreatedAfter: 7, CreatedBy: 8, MayBeUpdatesOnly: true}}
	addition := put("b", 3)
	addition.Adds, addition.Incr = true, 1
	records := unanswered(1, inTurn(put("a", 1), put("a", 2), history.Record{Kind: history.Deliver, Seq: 1}, watch, addition, info(0, 3, 0)))
	before := slices.Clone(records)
	for _, complete := range []bool{false, true} {
		for _, steps := range []int{0, 1} {
			check.Decide(records, nil, &check.Rules{Complete: complete}, check.Options{Steps: steps})
		}
	}
	if !slices.Equal(records, before) || watch.Via.UpdatesOnly {
		t.Errorf("got %+v, want %+v", records, before)
	}
}

func TestVanishedMessagesCostTheReadBackNothing(t *testing.T) {
	records := longHistory("a", 1000)
	budget := check.Options{Steps: 300 * len(records)}
	if got := check.Decide(records, readBack(records, 500, 1000), &check.Rules{Vanishes: true}, budget); got.Verdict != check.Linearizable {
		t.Error(got)
	}
}

func TestThePictureShowsTheViolationAsText(t *testing.T) {
	records := longHistory("</script><b>", 1000)
	if got := check.Decide(records, nil, &check.Rules{}, check.Options{Picture: true}); !bytes.Contains(got.HTML, []byte("#2000 info")) {
		t.Error("the picture of a history that passes lacks its end")
	}

	records[999].Messages = 7
	page := check.Check(records, nil, &check.Rules{})[0].HTML
	for text, want := range map[string]bool{
		"messages 7, first seq 1, last seq 500": true, "#999 publish": true, "#1001 publish": true, "#1 publish": false, "#1999 publish": false,
		"</script><b>": false, `last on \u003c`: false, `last on \u0026lt;`: true,
	} {
		if bytes.Contains(page, []byte(text)) != want {
			t.Errorf("whether the picture has %q should be %v", text, want)
		}
	}
}

// Each purge could take effect after any of the later publishes, and only the last info shows that none did.
func TestManyUnansweredPurgesAreDecided(t *testing.T) {
	const keys, rounds, others = 8, 20, 10
	var records []history.Record
	for key := range keys {
		records = append(records, history.Record{Kind: history.Purge, Subject: string(rune('a' + key))})
	}
	for seq := uint64(1); seq <= others+keys*rounds; seq++ {
		subject := string(rune('a' + seq%keys))
		if seq <= others {
			subject = "other"
		}
		records = append(records, put(subject, seq))
	}
	records = inTurn(append(records, info(1, others+keys*rounds, others+keys*rounds))...)
	for i := range keys {
		records[i].Outcome, records[i].Return = history.Unknown, history.Never
	}

	if got := check.Decide(records, nil, &check.Rules{}, check.Options{Bytes: 4 << 20}); got.Verdict != check.Linearizable {
		t.Error(got)
	}
	nothingRemoved := &check.Rules{RemovedAfter: map[uint64]uint64{}}
	if got := check.Decide(records, nil, nothingRemoved, check.Options{Steps: 2_000_000}); got.Verdict != check.Linearizable {
		t.Error("with the caller's knowledge:", got)
	}
}

// pipelinedPurges returns bursts of three publishes to a subject that keeps two messages, each with a purge that has removed the last two.
// Each purge would also fit before the third publish. Only the info at the end, which counts so many messages, shows where they were.
func pipelinedPurges(bursts int, messages uint64) ([]history.Record, *check.Rules) {
	var records []history.Record
	rules := &check.Rules{MaxMsgsPerSubject: 2, Complete: true, RemovedAfter: map[uint64]uint64{}}
	for burst := range bursts {
		subject, last := string(rune('a'+burst)), uint64(3*burst+3)
		purge := history.Record{Kind: history.Purge, Subject: subject, Messages: 2}
		records = append(records, purge, put(subject, last-2), put(subject, last-1), put(subject, last))
		rules.RemovedAfter[last-2], rules.RemovedAfter[last-1], rules.RemovedAfter[last] = last, last, last
	}

	records = inTurn(append(records, info(history.NotRecorded, uint64(3*bursts), messages))...)
	for i := range 4 * bursts {
		records[i].Return = records[i|3].Return
	}
	return records, rules
}

func TestAnsweredPurgesThatFitAtSeveralPlacesAreDecided(t *testing.T) {
	for _, c := range []struct {
		name     string
		bursts   int
		messages uint64
		want     check.Verdict
	}{
		{name: "as the caller knows", bursts: 26, messages: 0, want: check.Linearizable},
		{name: "otherwise than the caller knows", bursts: 4, messages: 2, want: check.Linearizable},
		{name: "impossible", bursts: 4, messages: 5, want: check.Violated},
	} {
		records, rules := pipelinedPurges(c.bursts, c.messages)
		if got := check.Decide(records, nil, rules, check.Options{Steps: 1_000_000}); got.Verdict != c.want {
			t.Errorf("%s: %v, want %s", c.name, got, c.want)
		}
	}

	records, rules := pipelinedPurges(26, 0)
	rules.RemovedAfter = nil
	if got := check.Decide(records, nil, rules, check.Options{Steps: 1_000_000}); got.Verdict != check.Undecided {
		t.Errorf("the history is too easy to show anything: it is %v without the caller's knowledge", got)
	}
}
