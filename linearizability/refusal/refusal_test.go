package refusal_test

import (
	"testing"

	"weir/linearizability/history"
	"weir/linearizability/refusal"
)

var (
	wrongLast    = &refusal.Error{Code: 400, ErrCode: 10071, Description: "wrong last sequence: 7"}
	noMessage    = &refusal.Error{Code: 404, ErrCode: 10037}
	noStream     = &refusal.Error{Code: 404, ErrCode: 10059}
	full         = &refusal.Error{Code: 503, ErrCode: 10077}
	unavailable  = &refusal.Error{Code: 503, ErrCode: 10008, Description: "JetStream system temporarily unavailable"}
	notStored    = &refusal.Error{Code: 503, ErrCode: 10008, Description: unavailable.Description + ": the message was not stored"}
	notPermitted = &refusal.Error{Code: 500, ErrCode: 10057, Description: "message delete not permitted"}
)

func TestOutcomes(t *testing.T) {
	for _, c := range []struct {
		kind        history.Kind
		answer      *refusal.Error
		weir, other history.Outcome
	}{
		{kind: history.Publish, answer: wrongLast, weir: history.Rejected, other: history.Rejected},
		{kind: history.Publish, answer: full, weir: history.Rejected, other: history.Unknown},
		{kind: history.Publish, answer: notStored, weir: history.Rejected, other: history.Unknown},
		{kind: history.Publish, answer: refusal.NoResponders(), weir: history.Rejected, other: history.Unknown},
		{kind: history.Publish, answer: unavailable, weir: history.Unknown, other: history.Unknown},
		{kind: history.Purge, answer: refusal.NoResponders(), weir: history.Unknown, other: history.Unknown},
		{kind: history.Ack, answer: refusal.NoResponders(), weir: history.Unknown, other: history.Unknown},
		{kind: history.DeleteMsg, answer: notPermitted, weir: history.Rejected, other: history.Unknown},
		{kind: history.GetLast, answer: noMessage, weir: history.OK, other: history.OK},
		{kind: history.GetSeq, answer: noStream, weir: history.Unknown, other: history.Unknown},
	} {
		weir := c.answer.Apply(&history.Record{Kind: c.kind}, refusal.Weir)
		other := c.answer.Apply(&history.Record{Kind: c.kind}, refusal.AnyServer)
		if weir != c.weir || other != c.other {
			t.Errorf("%v with %v: %v for Weir and %v for other servers, want %v and %v", c.kind, c.answer, weir, other, c.weir, c.other)
		}
	}
}

func TestWhatARefusalReveals(t *testing.T) {
	condition := history.Expected{Set: true, Seq: 3}
	publish := history.Record{Kind: history.Publish, ExpectLast: condition}
	for _, c := range []struct {
		request, want history.Record
		answer        *refusal.Error
	}{
		{request: publish, answer: wrongLast, want: history.Record{Kind: history.Publish, ExpectLast: condition, Code: 10071, Seq: 7, Observed: true}},
		{request: publish, answer: notStored, want: history.Record{Kind: history.Publish, Code: 10008}},
		{request: publish, answer: unavailable, want: publish},
		{request: history.Record{Kind: history.DeleteMsg}, answer: notPermitted, want: history.Record{Kind: history.DeleteMsg}},
	} {
		c.answer.Apply(&c.request, refusal.Weir)
		if c.request != c.want {
			t.Errorf("%v leaves %+v, want %+v", c.answer, c.request, c.want)
		}
	}
}
