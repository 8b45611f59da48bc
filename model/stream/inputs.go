package stream

import (
	"encoding/binary"

	"weir/model/fields"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream/internal/admit"
	"weir/model/stream/internal/digest"
	"weir/model/stream/internal/index"
)

// "Nats-Rollup: all" replaces everything in the stream to which it was published. A second stream that gets a copy of that message may also
// hold messages from elsewhere, which the publisher has neither seen nor any right to remove. So the copy empties the second stream only if
// its origin is that stream's only input. Otherwise it replaces only the messages of its own subject.

// isOnlySource reports whether the source with an index name is the only way into a stream.
func isOnlySource(config *jsapi.StreamConfig, source []byte) bool {
	return len(config.Subjects) == 0 && len(config.Sources) == 1 && config.Sources[0].IndexName() == string(source)
}

// captureRun is the latest unbroken range of sequences that a stream has captured from one other stream. The configuration cannot tell
// whether that stream is the only input, because anybody may publish to the subjects. The zero value is no range.
type captureRun struct {
	// origin is the number in the mark of the messages. It is 0 only in the zero value.
	origin      uint64
	first, last uint64
}

// add notes that a captured message has got a sequence. An origin of 0 may be any stream, so such a message belongs to no range.
func (r *captureRun) add(origin, seq uint64) {
	switch {
	case origin == 0:
	case origin == r.origin && seq == r.last+1:
		r.last = seq
	default:
		*r = captureRun{origin: origin, first: seq, last: seq}
	}
}

// addMarker keeps the stream's own delete marker from breaking the range.
func (r *captureRun) addMarker(seq uint64) {
	if seq == r.last+1 {
		r.add(r.origin, seq)
	}
}

// isOnlyInput reports whether a stream has no sources, and holds no message but those that it has captured from origin.
func (r *captureRun) isOnlyInput(origin uint64, config *jsapi.StreamConfig, x *index.Index) bool {
	if origin == 0 || len(config.Sources) > 0 {
		return false
	}
	return x.Len() == 0 || origin == r.origin && r.first <= x.First() && r.last == x.Last()
}

// unmark turns a captured message, whose header is still marked, into the message to check, and returns the origin in the mark.
func (r *captureRun) unmark(p *admit.Message, checker *admit.Checker, config *jsapi.StreamConfig, x *index.Index) (origin uint64) {
	hdr, origin := header.CutCaptured(p.Header)
	checker.AdaptCaptured(p, hdr)
	if p.RollsUpAll() && !r.isOnlyInput(origin, config, x) {
		p.NarrowRollup()
	}
	return origin
}

// isCaptured reports whether a Publish with this header is the output of another stream.
func isCaptured(hdr []byte, version rules.Version) bool {
	return header.IsCaptured(hdr) && version.Has(rules.CapturesMarked)
}

func (r *captureRun) append(dst []byte) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint(dst, r.origin), r.first), r.last)
}

func readCaptureRun(r *fields.Reader) captureRun {
	return captureRun{origin: r.Uvarint(), first: r.Uvarint(), last: r.Uvarint()}
}

func (r *captureRun) digest(h uint64) uint64 {
	if *r == (captureRun{}) {
		return h
	}
	return digest.Mix(digest.Mix(h, r.origin), digest.Mix(r.first, r.last))
}
