package batch

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/node/broker/bridge"
	"weir/spec/ident"
)

// take gives the stage a message of a batch of stream 1. commit is "" for none.
func take(s *Stage, now int64, id string, seq int, commit string) Outcome {
	hdr := fmt.Sprintf("NATS/1.0\r\nNats-Batch-Id: %s\r\nNats-Batch-Sequence: %d\r\n", id, seq)
	if commit != "" {
		hdr += "Nats-Batch-Commit: " + commit + "\r\n"
	}
	return s.Take(now, Owner{Stream: 1}, []byte(id), &bridge.Message{Subject: []byte("s"), Header: []byte(hdr + "\r\n"), Payload: fmt.Append(nil, seq)})
}

func wantRefused(t *testing.T, got Outcome, code jsapi.Code, reason string) {
	t.Helper()
	if got.Refused == nil || got.Refused.ErrCode != code || got.Abandoned != reason || got.Members != nil {
		t.Fatalf("refused %v, abandoned %q, %d bytes; want error %d, %q", got.Refused, got.Abandoned, len(got.Members), code, reason)
	}
}

func wantTaken(t *testing.T, got Outcome) {
	t.Helper()
	if got.Refused != nil || got.Members != nil {
		t.Fatalf("refused %v, %d bytes to commit; want a message that waits", got.Refused, len(got.Members))
	}
}

func payloads(members []byte) (all []string, lastHeader string) {
	c := command.Command{Atomic: command.Atomic{Members: members}}
	r := c.Members()
	for _, hdr, payload, ok := r.Next(); ok; _, hdr, payload, ok = r.Next() {
		all, lastHeader = append(all, string(payload)), string(hdr)
	}
	return all, lastHeader
}

func TestBatchIsHandedOutWholeByItsCommit(t *testing.T) {
	for _, commit := range []string{"1", "eob"} {
		s := NewStage(Limits{})
		wantTaken(t, take(s, 0, "a", 1, ""))
		wantTaken(t, take(s, 0, "b", 1, ""))
		wantTaken(t, take(s, 0, "a", 2, ""))
		got, last := payloads(take(s, 0, "a", 3, commit).Members)
		want := "1 2 3"
		if commit == "eob" {
			want = "1 2"
		}
		if strings.Join(got, " ") != want || !strings.HasSuffix(last, "Nats-Batch-Commit: 1\r\n\r\n") {
			t.Errorf("commit %q: messages %v, the last has %q", commit, got, last)
		}
		wantRefused(t, take(s, 0, "a", 4, "1"), jsapi.CodeAtomicPublishIncompleteBatch, "")
		s.Drop(1)
		if len(s.batches) != 0 || s.bytes != 0 || s.oldest != nil || len(s.perStream) != 0 || len(s.shares) != 0 {
			t.Errorf("an empty stage keeps %+v", s)
		}
	}
}

func TestBatchEndsAtItsFirstMistake(t *testing.T) {
	for name, c := range map[string]struct { // order-free: the cases are independent
		seq    int
		commit string
		code   jsapi.Code
		reason string
	}{
		"gap":                {3, "", jsapi.CodeAtomicPublishIncompleteBatch, Incomplete},
		"repeated message":   {1, "", jsapi.CodeAtomicPublishIncompleteBatch, Incomplete},
		"unknown commit":     {2, "yes", jsapi.CodeAtomicPublishInvalidBatchCommit, ""},
		"gap in front of it": {3, "1", jsapi.CodeAtomicPublishIncompleteBatch, Incomplete},
	} {
		s := NewStage(Limits{})
		wantTaken(t, take(s, 0, "a", 1, ""))
		t.Log(name)
		wantRefused(t, take(s, 0, "a", c.seq, c.commit), c.code, c.reason)
		wantRefused(t, take(s, 0, "a", 2, "1"), jsapi.CodeAtomicPublishIncompleteBatch, "")
	}
}

func TestLimitsOfBatches(t *testing.T) {
	s := NewStage(Limits{PerStream: 2, Messages: 2, IdleNanos: 10})
	wantTaken(t, take(s, 0, "a", 1, ""))
	wantTaken(t, take(s, 1, "b", 1, ""))
	wantRefused(t, take(s, 1, "c", 1, ""), jsapi.CodeAtomicPublishTooManyInflight, "")
	wantTaken(t, take(s, 5, "a", 2, ""))
	wantRefused(t, take(s, 5, "a", 3, ""), jsapi.CodeAtomicPublishTooLargeBatch, Large)
	wantTaken(t, take(s, 6, "a", 1, ""))
	wantTaken(t, take(s, 6, "a", 2, ""))
	if got, _ := payloads(take(s, 6, "a", 3, "eob").Members); len(got) != 2 {
		t.Errorf("the mere end of a batch counts as a message: %v", got)
	}
	wantRefused(t, take(s, 6, "d", 9, ""), jsapi.CodeAtomicPublishTooLargeBatch, "")
	wantRefused(t, take(s, 6, strings.Repeat("x", 65), 1, ""), jsapi.CodeAtomicPublishInvalidBatchID, "")
	if s.Deadline() != 11 {
		t.Errorf("deadline %d, want that of b", s.Deadline())
	}
	var idle []string
	s.Expire(11, func(stream ident.Group, id string) { idle = append(idle, id) })
	if len(idle) != 1 || idle[0] != "b" || s.Deadline() != 0 {
		t.Errorf("abandoned %v, then deadline %d", idle, s.Deadline())
	}
}

func TestRepliesOfFastBatches(t *testing.T) {
	good := map[string]command.Fast{
		"_INBOX.x.id.100.ok.1.0.$FI":          {ID: []byte("id"), Seq: 1, Flow: 100, Op: command.FastStart, GapOK: true},
		"a.id.0.fail.7.1.$FI":                 {ID: []byte("id"), Seq: 7, Flow: 10, Op: command.FastAppend},
		"a.b.c.99999999.fail.1.2.$FI":         {ID: []byte("c"), Seq: 1, Flow: 65535, Op: command.FastCommit},
		"a.c.x.ok.2.3.$FI":                    {ID: []byte("c"), Seq: 2, Flow: 10, Op: command.FastEnd, GapOK: true},
		"a.c.5.ok.18446744073709551614.4.$FI": {ID: []byte("c"), Seq: 1<<64 - 2, Flow: 5, Op: command.FastPing, GapOK: true},
	}
	for reply, want := range good { // order-free: the cases are independent
		got, err := ParseFast([]byte(reply))
		if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s: %v, error %v; want %v", reply, got, err, want)
		}
	}
	for _, reply := range []string{
		"x.$FI", "a.id.10.ok.1.$FI", "id.10.ok.1.0.$FI", "a.id.10.maybe.1.0.$FI", "a.id.10.ok.0.0.$FI", "a.id.10.ok.2.0.$FI", "a.id.10.ok.1.1.$FI",
		"a.id.10.ok.1.3.$FI", "a.id.10.ok.1.5.$FI", "a.id.10.ok.18446744073709551615.1.$FI", "a.id.10.ok.x.1.$FI",
	} {
		if _, err := ParseFast([]byte(reply)); err == nil || err.ErrCode != jsapi.CodeBatchPublishInvalidPattern {
			t.Errorf("%s: error %v", reply, err)
		}
	}
	if _, err := ParseFast([]byte("a." + strings.Repeat("x", 65) + ".1.ok.1.0.$FI")); err == nil || err.ErrCode != jsapi.CodeBatchPublishInvalidBatchID {
		t.Errorf("long id: error %v", err)
	}
}

// TestOpenBatchesTakeBoundedMemory grows batches that were small when they were opened.
func TestOpenBatchesTakeBoundedMemory(t *testing.T) {
	const most, batches = 10_000, 20
	s := NewStage(Limits{Bytes: most})
	for b := range batches {
		wantTaken(t, take(s, 0, fmt.Sprint(b), 1, ""))
	}
	refused := 0
	for seq := 2; seq <= 20; seq++ {
		for b := range batches {
			if got := take(s, 0, fmt.Sprint(b), seq, ""); got.Abandoned != "" {
				wantRefused(t, got, jsapi.CodeAtomicPublishTooManyInflight, Large)
				refused++
			}
			if s.bytes > most+most/10 {
				t.Fatalf("open batches take %d bytes, the limit is %d", s.bytes, most)
			}
		}
	}
	if refused == 0 || refused == batches {
		t.Errorf("%d of %d batches made room for others", refused, batches)
	}
}

func TestBatchIDsAroundTheirBound(t *testing.T) {
	s := NewStage(Limits{})
	wantTaken(t, take(s, 0, strings.Repeat("i", idBytesMax-1), 1, ""))
	wantTaken(t, take(s, 0, strings.Repeat("i", idBytesMax), 1, ""))
	wantRefused(t, take(s, 0, strings.Repeat("i", idBytesMax+1), 1, ""), jsapi.CodeAtomicPublishInvalidBatchID, "")
}
