package question

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// ExpectationMissed is the class of the finding for a figure that is worse than its client expects. It shows no bug of the servers.
const ExpectationMissed = "expectation-missed"

const expectKey = "expect"

// figuresOf has the figures that each kind of client can have. The first counts its successes.
var figuresOf = map[string][]string{
	Publish: {Acknowledged, UsualLatency, LongestStall, Errors, Duplicates, Lost, GivenUp, StoredDespiteError, RemovedByLimit, DroppedUnwanted},
	Put:     {Acknowledged, UsualLatency, LongestStall, Errors, Duplicates, Lost, GivenUp, StoredDespiteError, Overwritten},
	Get:     {Answered, UsualLatency, LongestStall, Errors, StaleReads, GivenUp},
	Consume: {Received, SlowestMessage, LongestStall, Errors, Duplicates, Lost, OutOfOrder, MissedByLimit, MissedByMaxDeliver, StillWaiting},
}

func figureKey(figure string) string { return strings.ReplaceAll(figure, " ", "_") }

// expectations is the value of the key "expect".
func (c *Client) expectations() value {
	var bounds []setting
	for _, figure := range figuresOf[c.Kind] {
		bounds = append(bounds, setting{figureKey(figure), "", c.bound(figure)})
	}
	get := func() string {
		if len(c.Expect) == 0 {
			return ""
		}
		return "{" + strings.Join(changed(bounds), ", ") + "}"
	}
	return value{get: get, nested: bounds}
}

// bound reads and writes the entry of a figure in Expect.
func (c *Client) bound(figure string) value {
	limit, expected := c.Expect[figure]
	if !expected {
		limit = -1
	}
	v := ranged(wholeNumbers, &limit, 0, many, nil)
	if slices.Contains([]string{UsualLatency, LongestStall, SlowestMessage}, figure) {
		v = ranged(times, &limit, 0, int64(year), nil)
	}

	set := func(text string) error {
		err := v.set(text)
		if c.Expect == nil {
			c.Expect = map[string]int64{}
		}
		c.Expect[figure] = limit
		return err
	}
	return value{set: set, get: v.get}
}

// Miss is an expectation that a run has not met.
type Miss struct {
	// Expectation names the client and its bound, alike in all runs. Detail is a sentence with the value of this run.
	Expectation, Detail string
}

// Misses compares the figures of the i-th entry of Clients with what it expects.
func (q *Question) Misses(i int, figures []Figure) (misses []Miss) {
	expect, name := q.Clients[i].Expect, q.ClientName(i)
	miss := func(wanted, got string) {
		expectation := name + " expects " + wanted
		misses = append(misses, Miss{expectation, expectation + ", but has " + got})
	}

	for _, f := range figures {
		limit, expected := expect[f.Name]
		text := wholeNumbers.format
		if f.Time {
			text = func(nanos int64) string { return time.Duration(nanos).Round(time.Microsecond).String() }
		}

		switch {
		case f.Work && f.Value == 0 && len(expect) > 0:
			// A client that achieves nothing would meet most upper bounds.
			miss("at least one success", "none")
		case !expected:
		case f.Work && f.Value < limit:
			miss(fmt.Sprintf("%s to be at least %s", figureKey(f.Name), text(limit)), text(f.Value))
		case !f.Work && f.Value > limit:
			miss(fmt.Sprintf("%s to be at most %s", figureKey(f.Name), text(limit)), text(f.Value))
		}
	}
	return misses
}
