package oracle

import (
	"fmt"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/rules"
)

// FastBatch is an open fast batch.
type FastBatch struct {
	ID    string
	GapOK bool
	// Flow is the number of messages that one acknowledgement stands for, at most Limit.
	Flow, Limit int
	// Last is the position up to which messages were dealt with, Acked that of the last acknowledgement.
	Last, Acked uint64
	// Seq is the stream sequence of the last stored message, 0 for none.
	Seq uint64
	// Until is when the batch is closed.
	Until int64

	idle int64
}

// PublishFast handles a message of a fast batch and returns the replies to the publisher, in order.
func (s *Stream) PublishFast(now int64, place command.Fast, d Draft) []string {
	t := &fastTalk{stream: s}
	b := s.fastBatch(string(place.ID))
	switch {
	case s.Config.Sealed:
		return t.refuse(jsapi.CodeStreamSealed.Err())
	case s.Config.MaxMsgSize >= 0 && len(d.Header)+len(d.Payload) > int(s.Config.MaxMsgSize):
		return t.refuse(jsapi.CodeStreamMessageExceedsMaximum.Err())
	case !s.Config.AllowBatched:
		return t.refuse(jsapi.CodeBatchPublishDisabled.Err())
	case b == nil && (place.Seq != 1 || place.Op == command.FastPing):
		return t.refuse(jsapi.CodeBatchPublishUnknownBatchID.Err())
	case b == nil:
		b = &FastBatch{ID: string(place.ID), GapOK: place.GapOK, Flow: min(500, int(place.Flow)), Limit: int(place.Flow), idle: place.IdleNanos}
		if len(s.Fast) > 0 {
			b.Flow = 1
		}
		s.Fast = append(s.Fast, b)
	}
	b.Until = now + b.idle
	t.batch = b
	if place.Op == command.FastPing {
		return t.ping(place)
	}
	if next := b.Last + 1; place.Seq != next {
		t.say("gap: %d came, expected %d", place.Seq, next)
		if !b.GapOK || place.Seq < next {
			return t.end()
		}
		b.Last = place.Seq - 1
	}
	if place.Op == command.FastEnd {
		return t.end()
	}
	if place.Seq == 1 && place.Op != command.FastCommit {
		t.flow()
	}
	b.Last = place.Seq
	return t.message(now, d, place.Op == command.FastCommit)
}

// fastTalk collects the replies to one message of a fast batch.
type fastTalk struct {
	stream *Stream
	batch  *FastBatch
	told   []string
}

func (t *fastTalk) say(format string, args ...any) {
	t.told = append(t.told, fmt.Sprintf(format, args...))
}

func (t *fastTalk) refuse(err *jsapi.Error) []string {
	t.say("error %d %q", err.ErrCode, err.Description)
	return t.told
}

// end closes the batch with an acknowledgement of what it has stored.
func (t *fastTalk) end() []string {
	t.say("seq %d batch %s count %d", t.batch.Seq, t.batch.ID, t.batch.Last)
	t.stream.closeFast(t.batch)
	return t.told
}

func (t *fastTalk) flow() { t.say("ack %d every %d", t.batch.Acked, t.batch.Flow) }

// check sends an ack if enough messages have arrived since the last one, and then adjusts the ack interval.
func (t *fastTalk) check() bool {
	b := t.batch
	if b.Last-b.Acked < uint64(b.Flow) {
		return false
	}
	for b.Last-b.Acked >= uint64(b.Flow) {
		b.Acked += uint64(b.Flow)
	}
	share := min(b.Limit, max(1, 500/len(t.stream.Fast)))
	if b.Flow < share {
		b.Flow = min(2*b.Flow, share)
	} else if b.Flow > share {
		b.Flow = max(b.Flow/2, share)
	}
	t.flow()
	return true
}

// ping repeats the last ack, or reports a gap.
func (t *fastTalk) ping(place command.Fast) []string {
	b := t.batch
	if place.Seq > b.Last {
		t.say("gap: %d came, expected %d", place.Seq+1, b.Last+1)
		if !b.GapOK {
			return t.end()
		}
		b.Last = place.Seq
		if t.check() {
			return t.told
		}
	}
	t.flow()
	return t.told
}

// message stores the next message, unless it is a duplicate or refused.
func (t *fastTalk) message(now int64, d Draft, commits bool) []string {
	s, b := t.stream, t.batch
	header, fields := s.receive(d.Header)
	m := Message{Seq: s.next(), Time: now, Subject: s.rename(d.Subject), Header: header, Payload: d.Payload}
	s.inherit(&m, fields)
	alone := !b.GapOK && b.Last == 1
	err := s.checkMemberForm(m, fields)
	if _, namesInput := fields[onceField]; namesInput && s.Version.Has(rules.InputsActOnce) {
		err = errInvalidInput()
	}
	if seq := s.original(now, Identity{ID: fields["Nats-Msg-Id"], Payload: d.Payload}); seq != 0 && err == nil {
		t.check()
		switch {
		case !commits:
			return t.told
		case alone:
			t.say("duplicate of %d batch %s count %d", seq, b.ID, b.Last)
			s.closeFast(b)
			return t.told
		}
		return t.end()
	}
	if want := fields["Nats-Expected-Last-Msg-Id"]; err == nil && want != "" && want != s.lastID {
		err = s.wrongLastID(fields)
	}
	if err == nil {
		err = s.checkMember(now, &m, fields, nil)
	}
	switch {
	case err != nil && alone:
		s.closeFast(b)
		return t.refuse(err)
	case err != nil:
		t.say("message %d: error %d %q", b.Last, err.ErrCode, err.Description)
		if b.GapOK && !commits {
			t.check()
			return t.told
		}
		b.Last--
		return t.end()
	}
	s.keepMember(now, m, d.Payload)
	b.Seq = s.Last
	if commits {
		return t.end()
	}
	t.check()
	return t.told
}

func (s *Stream) fastBatch(id string) *FastBatch {
	for _, b := range s.Fast {
		if b.ID == id {
			return b
		}
	}
	return nil
}

func (s *Stream) closeFast(ended *FastBatch) {
	var open []*FastBatch
	for _, b := range s.Fast {
		if b != ended {
			open = append(open, b)
		}
	}
	s.Fast = open
}
