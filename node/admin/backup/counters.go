package backup

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"slices"

	"weir/model/archive"
	"weir/model/header"
)

// The total of a counter is in its last message. A counter that is changed after a purge begins at 0, and older messages that return do not
// correct it: 25 before the purge and 5 after it would stay 5. So the command refuses unless each counter goes on from its old total.

// counters finds the counters of a stream whose totals the returning messages would leave wrong.
type counters struct {
	enabled bool
	// pointEnd is the last sequence in the selected point, and resumed has for each subject the first known message after it.
	pointEnd uint64
	resumed  map[string]resumption
	// broken has the subjects whose last message in the point is missing, and has another total than the one that they have resumed from.
	broken map[string]bool
}

// resumption is an increment, and the total to which it was added. from is nil if the message does not tell.
type resumption struct {
	seq  uint64
	from *big.Int
}

func newCounters(u *undoing) *counters {
	return &counters{
		enabled: u.result.config.AllowMsgCounter, pointEnd: u.before.head.State.LastSeq,
		resumed: map[string]resumption{}, broken: map[string]bool{},
	}
}

// noteLater reads a message of the stream or of the next point.
func (c *counters) noteLater(m *archive.Message) {
	if !c.enabled || m.Seq <= c.pointEnd {
		return
	}
	if first, known := c.resumed[string(m.Subject)]; known && first.seq <= m.Seq {
		return
	}

	first := resumption{seq: m.Seq}
	increment, valid := new(big.Int).SetString(string(header.Get(m.Header, header.Incr)), 10)
	if total := totalOf(m); valid && total != nil {
		first.from = total.Sub(total, increment)
	}
	c.resumed[string(m.Subject)] = first
}

// noteEarlier reads the messages of the selected point in their order, after all calls of noteLater.
func (c *counters) noteEarlier(m *archive.Message, purged bool) {
	first, changed := c.resumed[string(m.Subject)]
	if !changed {
		return
	}
	delete(c.broken, string(m.Subject))
	if total := totalOf(m); purged && total != nil && (first.from == nil || first.from.Cmp(total) != 0) {
		c.broken[string(m.Subject)] = true
	}
}

// check refuses if a counter is broken.
func (c *counters) check() error {
	if len(c.broken) == 0 {
		return nil
	}
	subjects := slices.Sorted(maps.Keys(c.broken))
	return fmt.Errorf("%d counters, such as %q, have been changed since the restore point and may have begun at 0, which older messages "+
		"cannot correct; restore the stream with --as instead, and add to each purged counter its total in that copy",
		len(subjects), subjects[:min(len(subjects), listedSubjects)])
}

// totalOf returns the total in the message of a counter, or nil.
func totalOf(m *archive.Message) *big.Int {
	var payload struct{ Val string }
	if json.Unmarshal(m.Payload, &payload) != nil {
		return nil
	}
	total, _ := new(big.Int).SetString(payload.Val, 10)
	return total
}
