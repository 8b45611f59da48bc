package forward

import (
	"encoding/binary"
	"slices"

	"weir/model/consumer"
	"weir/model/fields"
)

// If a consumer has workers on several servers, the last delivery of one server does not tell a new leader which of the earlier messages
// that server's workers hold. So an outlet also remembers the ranges of deliveries that their leader may not have recorded yet. A range
// that is forgotten leaves its messages in doubt, which can repeat them but loses none.

const (
	// rangesMax bounds the room for the ranges of all consumers, to 8 MiB.
	rangesMax = 1 << 18
	// answerRangesMax bounds the ranges in one answer, where each takes about four bytes.
	answerRangesMax = 1 << 15
)

// advance makes a delivery the last one of its consumer.
func (p *passedOn) advance(last *lastPassed, at consumer.Position) {
	room := cap(last.Ranges)
	last.Last = at
	last.Ranges = extendRanges(last.Ranges, at)

	p.rangesRoom += cap(last.Ranges) - room
	if p.rangesRoom > rangesMax {
		p.forgetRanges()
	}
}

// extendRanges adds a delivery to the ranges, and may drop those that must have been recorded before it.
func extendRanges(ranges []consumer.Range, at consumer.Position) []consumer.Range {
	if n := len(ranges); n > 0 {
		newest := &ranges[n-1]
		switch {
		case at.Consumer <= newest.LastConsumer || at.Stream <= newest.LastStream:
			// A reset or a redelivery has gone through the log, behind the record of all earlier deliveries.
			ranges = ranges[:0]
		case at.Consumer == newest.LastConsumer+1:
			newest.LastConsumer = at.Consumer
			newest.LastStream = at.Stream
			return ranges
		case n == cap(ranges) && at.Consumer-ranges[n/4].LastConsumer >= consumer.CreditMax:
			// No leader is further ahead of its log than its credit. Dropping a quarter at once keeps the cost of a delivery constant.
			ranges = slices.Delete(ranges, 0, n/4+1)
		}
	}
	return append(ranges, consumer.Range{FirstConsumer: at.Consumer, LastConsumer: at.Consumer, FirstStream: at.Stream, LastStream: at.Stream})
}

// forgetRanges frees the ranges of all consumers. Only those of a leader's last sync matter, so one sync later nothing is missing.
func (p *passedOn) forgetRanges() {
	for _, generation := range [...]map[consumerName]*lastPassed{p.recent, p.older} {
		for _, last := range generation { // order-free: all are treated alike
			last.Ranges = nil
		}
	}
	p.rangesRoom = 0
}

// rangesShare returns how many ranges of each consumer fit into one answer.
func rangesShare(all []consumer.Passed) int {
	for share := answerRangesMax; ; share /= 2 {
		total := 0
		for _, passed := range all {
			total += min(len(passed.Ranges), share)
		}
		if total <= answerRangesMax {
			return share
		}
	}
}

// appendRanges encodes the number of ranges and their bounds as uvarints. Each bound is relative to the previous one of its kind.
func appendRanges(dst []byte, ranges []consumer.Range) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(ranges)))
	var previous consumer.Range
	for _, r := range ranges {
		dst = binary.AppendUvarint(dst, r.FirstConsumer-previous.LastConsumer)
		dst = binary.AppendUvarint(dst, r.LastConsumer-r.FirstConsumer)
		dst = binary.AppendUvarint(dst, r.FirstStream-previous.LastStream)
		dst = binary.AppendUvarint(dst, r.LastStream-r.FirstStream)
		previous = r
	}
	return dst
}

// readRanges decodes what appendRanges has written. It returns nil if that is missing or cut short.
func readRanges(from *fields.Reader) (ranges []consumer.Range) {
	var r consumer.Range
	for range from.Uvarint() {
		r.FirstConsumer = r.LastConsumer + from.Uvarint()
		r.LastConsumer = r.FirstConsumer + from.Uvarint()
		r.FirstStream = r.LastStream + from.Uvarint()
		r.LastStream = r.FirstStream + from.Uvarint()
		if from.Failed() {
			return nil
		}
		ranges = append(ranges, r)
	}
	return ranges
}
