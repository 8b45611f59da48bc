package consumerset

import (
	"time"

	"weir/model/deadline"
	"weir/model/jsapi"
)

// This file forecasts whether a limit will remove a message. Only the leader asks, and replicas may differ. Times are Unix nanoseconds.

const (
	// extrapolation is the largest factor by which an inflow is scaled up. One quick batch has an enormous rate, which would otherwise
	// seem to fill a stream that is far from its limits.
	extrapolation = 4
	// sizeSamples is the number of messages from which the size of a part of the stream is estimated.
	sizeSamples = 16
)

// Inflow is what a stream has gained during a span of time. Messages that had gone again when it was measured, such as the finished jobs
// of a work queue, are left out, because they displace nothing. The zero value predicts no messages.
type Inflow struct {
	msgs, bytes uint64
	during      time.Duration
}

// over returns the inflow that is expected during another span of time.
func (f Inflow) over(span time.Duration) Inflow {
	percent := uint64(min(span/max(f.during/100, 1), 100*extrapolation))
	return Inflow{msgs: f.msgs * percent / 100, bytes: f.bytes * percent / 100, during: span}
}

// Outlook says how far a forecast looks ahead, and which publishes it goes by.
type Outlook struct {
	// Span is the time from now that the forecast covers.
	Span time.Duration
	// The forecast takes the higher of two rates: that of the span Recent, which ends now, and that of Earlier.
	Recent  time.Duration
	Earlier Inflow
}

// LatestInflow measures the span of time that ends with the last publish, so that neither an outage nor the pause between two batches
// hides a producer.
func (s *Set) LatestInflow(now int64, span time.Duration) Inflow {
	x := s.index
	first := x.SeqAtTime(x.EffectiveLastTime() - int64(span))
	if !x.Live().Contains(first) {
		return Inflow{}
	}

	inflow := Inflow{during: min(time.Duration(now-x.EffectiveTime(first)), span)}
	inflow.msgs, inflow.bytes = s.sizeFrom(first)
	return inflow
}

// Expires reports whether max_age or a TTL will remove a message within a span of time from now.
func (s *Set) Expires(seq uint64, now int64, span time.Duration) bool {
	if !s.index.Live().Contains(seq) {
		return false
	}

	expiresAt := s.index.ExpiresAt(seq, int64(s.config.MaxAge), s.config.AllowMsgTTL)
	return expiresAt != 0 && expiresAt <= deadline.After(now, int64(span))
}

// Displaces reports whether max_msgs or max_bytes is expected to remove the messages up to a sequence.
func (s *Set) Displaces(seq uint64, now int64, o Outlook) bool {
	if !s.discardsOld() {
		return false
	}

	recent := Inflow{during: o.Recent}
	recent.msgs, recent.bytes = s.sizeFrom(s.index.SeqAtTime(now - int64(o.Recent)))
	recent, earlier := recent.over(o.Span), o.Earlier.over(o.Span)

	c := s.config
	msgs, bytes := s.sizeFrom(seq)
	tooMany := c.MaxMsgs > 0 && msgs+max(recent.msgs, earlier.msgs) > uint64(c.MaxMsgs)
	tooLarge := c.MaxBytes > 0 && bytes+max(recent.bytes, earlier.bytes) > uint64(c.MaxBytes)
	return tooMany || tooLarge
}

// discardsOld reports whether new messages can push the oldest out of the stream.
func (s *Set) discardsOld() bool {
	c := s.config
	return c.Discard == jsapi.DiscardOld && (c.MaxMsgs > 0 || c.MaxBytes > 0)
}

// sizeFrom counts the messages at or after a sequence, and estimates their bytes.
func (s *Set) sizeFrom(first uint64) (msgs, bytes uint64) {
	x := s.index
	msgs = x.Live().CountRange(first, x.Last())
	if msgs == 0 {
		return 0, 0
	}

	var sampled uint64
	for i := range uint64(sizeSamples) {
		if seq, found := x.Live().Next(first + (x.Last()-first+1)*i/sizeSamples); found {
			sampled += x.Accounted(len(x.Subject(seq)), x.Size(seq))
		}
	}
	// The samples can miss a few large messages, and the stream's average hides that its messages have become larger.
	each := max(sampled/sizeSamples, x.Bytes()/x.Len())
	return msgs, min(msgs*each, x.Bytes())
}
