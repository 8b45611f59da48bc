package check_test

import (
	"strings"
	"testing"

	"weir/linearizability/check"
	"weir/linearizability/history"
)

// unanswered takes the answer from the operation at a position.
func unanswered(position int, records []history.Record) []history.Record {
	records[position].Outcome, records[position].Return = history.Unknown, history.Never
	return records
}

// readBack returns the final state in which the given sequences are left.
func readBack(records []history.Record, left ...uint64) *history.Final {
	final, messages := &history.Final{}, map[uint64]history.Message{}
	for _, r := range records {
		if r.Stored() {
			final.Last, messages[r.Seq] = r.Seq, history.Message{Seq: r.Seq, Subject: r.Subject, Value: r.ID}
		}
	}
	for _, seq := range left {
		final.Messages = append(final.Messages, messages[seq])
	}
	return final
}

func TestWhatACallerLeavesOutIsNoViolation(t *testing.T) {
	a1, a2, a3, b2, lost := put("a", 1), put("a", 2), put("a", 3), put("b", 2), put("c", 0)
	duplicate := a1
	duplicate.Duplicate = true
	bucket, expiring := check.Rules{MaxMsgsPerSubject: 1}, check.Rules{MaxMsgsPerSubject: 1, Vanishes: true}
	ttls, short := check.Rules{Vanishes: true}, check.Rules{Vanishes: true, MaxMsgsPerSubject: 2}
	getFirst := history.Record{Kind: history.GetSeq, At: 1, Seq: 1}
	purged := func(count uint64) history.Record {
		return history.Record{Kind: history.Purge, Subject: "a", Messages: count}
	}
	a4, deletion := put("a", 4), history.Record{Kind: history.DeleteMsg, At: 3}
	update := a3
	update.ExpectSubject = history.Expected{Set: true, Seq: 2}

	for name, c := range map[string]struct {
		rules   check.Rules
		records []history.Record
		left    []uint64
		wrong   bool
	}{
		"purged before, and a late timeout":   {records: unanswered(1, inTurn(a2, lost)), left: []uint64{2}},
		"purged before, and an early timeout": {records: unanswered(0, inTurn(lost, a2)), left: []uint64{2}},
		"another writer, and a timeout":       {bucket, unanswered(1, inTurn(a1, lost, a3)), []uint64{3}, false},
		"a newer key expires first":           {expiring, inTurn(a1, b2, info(1, 2, 1), get("b", 0), get("a", 1)), []uint64{1}, false},
		"a gap evicts another key":            {bucket, unanswered(1, inTurn(a1, lost, put("c", 3), info(2, 3, 2), put("a", 4))), []uint64{3, 4}, false},
		"a gap is counted":                    {bucket, unanswered(0, inTurn(lost, put("c", 2), info(1, 2, 2), a3)), []uint64{2, 3}, false},
		"a gap is updated":                    {bucket, unanswered(1, inTurn(a1, lost, update)), []uint64{3}, false},
		"a gap is purged":                     {records: unanswered(1, inTurn(a1, lost, a3, purged(3)))},
		"a TTL on another subject":            {ttls, inTurn(a1, b2, get("b", 0)), []uint64{1}, false},
		"a TTL on the same subject":           {ttls, inTurn(a1, a2, get("a", 1)), []uint64{1}, false},
		"a TTL makes room":                    {short, inTurn(a1, a2, a3, getFirst), []uint64{1, 3}, false},
		"a TTL makes room, and all expire":    {short, inTurn(a1, a2, a3, getFirst), nil, false},
		"the second job is done first":        {ttls, inTurn(a1, a2, a3, info(1, 3, 2)), nil, false},
		"the second job is not found":         {ttls, inTurn(a1, a2, history.Record{Kind: history.GetSeq, At: 2}, getFirst), nil, false},
		"the last job is done first":          {ttls, inTurn(a1, a2, history.Record{Kind: history.Ack, At: 2}, get("a", 1)), nil, false},
		"duplicate without its id":            {records: inTurn(a1, duplicate), left: []uint64{1}},
		"get without its request":             {records: inTurn(a1, history.Record{Kind: history.GetSeq, Seq: 1}), left: []uint64{1}},
		"get with its client's subject": {
			records: inTurn(a1, history.Record{Kind: history.GetSeq, Subject: "b", At: 1, Seq: 1}), left: []uint64{1},
		},

		"wrong count after a gap":       {bucket, unanswered(1, inTurn(a1, put("a", 0), a3, info(3, 3, 2))), []uint64{3}, true},
		"wrong count after a first gap": {bucket, unanswered(0, inTurn(put("a", 0), a2, info(2, 2, 2))), []uint64{2}, true},
		"an expired key comes back":     {expiring, inTurn(a1, b2, get("b", 0), get("b", 2)), []uint64{1, 2}, true},
		"a kept message is overlooked":  {ttls, inTurn(a1, a2, get("a", 1)), []uint64{1, 2}, true},
		"too few keys are counted":      {expiring, inTurn(a1, b2, info(1, 2, 1)), []uint64{1, 2}, true},
		"a read beyond the limit":       {short, inTurn(a1, a2, a3, getFirst), []uint64{2, 3}, true},
		"missing before a gap":          {check.Rules{MaxMsgs: 1}, unanswered(3, inTurn(a1, get("a", 0), b2, lost, put("a", 4))), []uint64{4}, true},
		"stale, and expired later":      {ttls, inTurn(a1, a2, get("a", 1)), nil, true},
		"stale, and replaced later":     {short, inTurn(a1, a2, get("a", 1), a3, a4), []uint64{3, 4}, true},
		"stale, and deleted later":      {ttls, inTurn(a1, a2, a3, get("a", 2), deletion), []uint64{1, 2}, true},
		"too many purged after a gap":   {records: unanswered(1, inTurn(a1, lost, a3, purged(4))), wrong: true},
		"too few purged after a gap":    {records: unanswered(0, inTurn(lost, a2, a3, purged(1))), wrong: true},
		"a trimmed message is read":     {ttls, inTurn(a1, b2, history.Record{Kind: history.Purge, Keep: 1, Messages: 1}, getFirst), nil, true},
		"a key is stale":                {expiring, inTurn(a1, a2, get("a", 1)), nil, true},
		"too many keys are counted":     {expiring, inTurn(a1, b2, info(1, 2, 3)), []uint64{1, 2}, true},
	} {
		if found := check.Check(c.records, readBack(c.records, c.left...), &c.rules); (len(found) > 0) != c.wrong {
			t.Errorf("%s: violations: %v", name, details(found))
		}
		c.rules.Complete = true
		if len(check.Check(c.records, readBack(c.records, c.left...), &c.rules)) == 0 {
			t.Errorf("%s: passes as a complete history", name)
		}
	}
}

func TestALimitStillHoldsAfterManyMessagesThatMayHaveExpired(t *testing.T) {
	const last = 300
	var records []history.Record
	for seq := uint64(1); seq <= last; seq++ {
		records = append(records, put("a", seq))
	}
	records = inTurn(records...)

	for _, rules := range []*check.Rules{{Vanishes: true, MaxMsgsPerSubject: 2}, {Vanishes: true, MaxMsgs: 2}} {
		if found := check.Check(records, readBack(records, last-2, last), rules); len(found) > 0 {
			t.Errorf("%+v: a TTL may have made room: %v", rules, details(found))
		}
		if len(check.Check(records, readBack(records, last-2, last-1, last), rules)) == 0 {
			t.Errorf("%+v: three messages pass", rules)
		}
	}
}

func TestTheViolationAfterAnOmissionIsNamed(t *testing.T) {
	records := unanswered(1, inTurn(put("a", 2), put("c", 0), info(2, 2, 9)))
	found := check.Check(records, readBack(records, 2), &check.Rules{})
	if len(found) != 1 || !strings.Contains(found[0].Detail, "#3 info") {
		t.Error(details(found))
	}
}

func TestSearchOrderIgnoresTheSubjectOfAGetBySequence(t *testing.T) {
	records := inTurn(put("a", 1), history.Record{Kind: history.GetSeq, Subject: "b", At: 1, Seq: 1})
	if found := check.SearchOrder(records, readBack(records, 1), &check.Rules{}, check.StepsMax); len(found) > 0 {
		t.Error(details(found))
	}
}
