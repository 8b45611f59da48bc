package search_test

import (
	"slices"

	"pgregory.net/rapid"

	"weir/linearizability/history"
	"weir/linearizability/models"
)

// server is a correct stream that shares nothing with the model. Unlike the model, it removes messages when their time comes.
type server struct {
	limits   models.Limits
	last     uint64
	messages []history.Record
	ids      map[string]uint64
	// expiredBeforeOlder says that a message has expired before an older one of its subject.
	expiredBeforeOlder bool
}

// drawHistory returns a history that is short enough for a search without pruning.
func drawHistory(t *rapid.T) (*server, []history.Record) {
	return drawHistoryOf(t, rapid.SampledFrom([]int{12, 10, 6, 3}).Draw(t, "operations"))
}

// drawHistoryOf runs operations one after the other, draws an interval around each, and loses some requests and answers.
func drawHistoryOf(t *rapid.T, operations int) (*server, []history.Record) {
	pick := func(name string, values ...int) int { return rapid.SampledFrom(values).Draw(t, name) }
	s := &server{ids: map[string]uint64{}, limits: models.Limits{
		MaxMsgs: pick("max_msgs", 0, 0, 1, 3), MaxMsgsPerSubject: pick("per subject", 0, 1, 2),
		MaxAge: int64(pick("max_age", 0, 0, 25, 60)), MaxBytes: int64(pick("max_bytes", 0, 0, 0, 5, 2)), FirstRecorded: true,
	}}
	s.limits.ExpiresOutOfOrder = s.limits.MaxAge > 0 && pick("out of order", 0, 0, 1) == 1

	records := make([]history.Record, operations)
	for i := range records {
		now := int64(100 + 10*i)
		for k := 0; k < len(s.messages) && s.limits.MaxAge > 0; {
			if s.messages[k].Time+s.limits.MaxAge <= now && rapid.Bool().Draw(t, "expires") {
				if slices.ContainsFunc(s.messages[:k], func(m history.Record) bool { return m.Subject == s.messages[k].Subject }) {
					s.expiredBeforeOlder = true
				}
				s.messages = slices.Delete(s.messages, k, k+1)
			} else if k++; !s.limits.ExpiresOutOfOrder {
				break
			}
		}

		r := drawRequest(t, s.last)
		r.ID, r.Call, r.Return = uint64(i+1), now-int64(pick("before", 0, 5, 10, 35)), history.Never
		records[i] = r
		const answered, answerLost, requestLost = 0, 1, 2
		fate := pick("fate", answered, answerLost, answered, answered, requestLost)
		if fate != requestLost {
			r.Outcome, r.Time, r.Return = history.OK, now, now+int64(pick("after", 0, 5, 10, 35))
			s.serve(&r)
		}
		if fate == answered {
			records[i] = r
		}
	}
	return s, records
}

func drawRequest(t *rapid.T, last uint64) (r history.Record) {
	text := func(values ...string) string { return rapid.SampledFrom(values).Draw(t, "text") }
	seq := func() uint64 { return last - rapid.Uint64Range(0, last).Draw(t, "sequence") }

	switch text("publish", "publish", "get-last", "publish", "info", "get-seq", "purge", "delete") {
	case "publish":
		r = history.Record{Kind: history.Publish, Subject: text("a", "b"), Bytes: rapid.Int64Range(1, 3).Draw(t, "bytes")}
		switch text("plain", "subject", "id", "last", "rollup") {
		case "subject":
			r.ExpectSubject = history.Expected{Set: true, Seq: seq()}
		case "last":
			r.ExpectLast = history.Expected{Set: true, Seq: seq()}
		case "id":
			r.MsgID = text("x", "y")
		case "rollup":
			r.Rollup = true
		}
	case "get-last":
		r = history.Record{Kind: history.GetLast, Subject: text("a", "b", "*")}
	case "get-seq":
		r = history.Record{Kind: history.GetSeq, At: seq() + 1}
	case "info":
		r.Kind = history.Info
	case "purge":
		r = history.Record{Kind: history.Purge, Subject: text("", "a", "*"), Keep: rapid.Uint64Range(0, 2).Draw(t, "keep")}
		if r.Keep == 0 && r.Subject != "" {
			r.At = seq()
		}
	case "delete":
		r = history.Record{Kind: history.DeleteMsg, At: max(seq(), 1)}
	}
	return r
}

// serve fills in the answer.
func (s *server) serve(r *history.Record) {
	onSubject := func(m history.Record) bool { return r.Subject == "" || r.Subject == "*" || r.Subject == m.Subject }
	atSeq := func(m history.Record) bool { return m.Seq == r.At }

	switch r.Kind {
	case history.Publish:
		s.publish(r, onSubject)
	case history.GetLast:
		r.Seq, r.Value = s.newest(onSubject)
	case history.GetSeq:
		r.Seq, r.Value = s.newest(atSeq)
	case history.Info:
		r.Seq, r.First, r.Messages = s.last, s.last+1, uint64(len(s.messages))
		if r.Messages > 0 {
			r.First = s.messages[0].Seq
		}
	case history.Purge:
		r.Messages = s.trim(int(r.Keep), func(m history.Record) bool { return onSubject(m) && (r.At == 0 || m.Seq < r.At) })
	case history.DeleteMsg:
		if s.trim(0, atSeq) == 0 {
			r.Outcome, r.Code = history.Rejected, 10057
		}
	}
}

func (s *server) publish(r *history.Record, onSubject func(history.Record) bool) {
	if r.Seq, r.Duplicate = s.ids[r.MsgID]; r.Duplicate {
		return
	}
	expected, actual := r.ExpectLast, s.last
	if r.ExpectSubject.Set {
		expected = r.ExpectSubject
		actual, _ = s.newest(onSubject)
	}
	if expected.Set && expected.Seq != actual {
		r.Outcome, r.Seq, r.Observed = history.Rejected, actual, true
		return
	}

	s.last++
	r.Seq = s.last
	s.messages = append(s.messages, *r)
	if r.MsgID != "" {
		s.ids[r.MsgID] = r.Seq
	}

	if r.Rollup {
		s.trim(1, onSubject)
	}
	if s.limits.MaxMsgsPerSubject > 0 {
		s.trim(s.limits.MaxMsgsPerSubject, onSubject)
	}
	if s.limits.MaxMsgs > 0 {
		s.trim(s.limits.MaxMsgs, func(history.Record) bool { return true })
	}
	bytes := int64(0)
	s.trim(0, func(m history.Record) bool {
		bytes += m.Bytes
		return s.limits.MaxBytes > 0 && bytes > s.limits.MaxBytes
	})
}

func (s *server) newest(matches func(history.Record) bool) (seq, value uint64) {
	for _, m := range slices.Backward(s.messages) {
		if matches(m) {
			return m.Seq, m.ID
		}
	}
	return 0, 0
}

// trim removes all but the last keep of the matching messages. It visits the newest first.
func (s *server) trim(keep int, matches func(history.Record) bool) (removed uint64) {
	for i := len(s.messages) - 1; i >= 0; i-- {
		if !matches(s.messages[i]) {
			continue
		}
		if keep--; keep < 0 {
			s.messages = slices.Delete(s.messages, i, i+1)
			removed++
		}
	}
	return removed
}
