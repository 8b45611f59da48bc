package search

import (
	"bytes"
	"fmt"
	"html"
	"slices"

	"github.com/anishathalye/porcupine"

	"weir/linearizability/history"
	"weir/linearizability/models"
)

// How many operations a picture shows: of an order that was found, and before and after the point where a search got stuck.
const (
	drawnOfOrder = 300
	drawnBefore  = 30
	drawnAfter   = 10
)

// scrollToStuck opens a picture at its annotation, if it has one.
const scrollToStuck = `<script>
const stuck = document.querySelector('.client-annotation-rect')?.getBoundingClientRect()
if (stuck) scrollBy((stuck.left + stuck.right - innerWidth) / 2, 0)
</script>`

// Picture returns Porcupine's web page of the end of the order that got furthest, with the operations that could not follow.
func (s *Search) Picture() []byte {
	order := s.drawnOrder()
	drawn := s.drawnUnplaced()
	for _, f := range order {
		drawn = append(drawn, f.placed)
	}
	slices.Sort(drawn)

	// Porcupine draws only what it has searched itself, so it gets a model that allows this one order. A state is a position in it.
	replay := porcupine.Model{
		Init: func() any { return 0 },
		Step: func(state, input, _ any) (bool, any) {
			n := state.(int)
			return n < len(order) && order[n].placed == input, n + 1
		},
		// The page inserts operations as text, but states as HTML.
		DescribeOperation: func(input, _ any) string { return models.Describe(s.Records[input.(int)]) },
		DescribeState: func(state any) string {
			f := order[state.(int)-1]
			return html.EscapeString(f.state.DescribeFor(s.Records[f.placed]))
		},
	}
	_, info := porcupine.CheckOperationsVerbose(replay, s.inRows(drawn), 0)
	if !s.Found {
		r, state := s.Stuck()
		info.AddAnnotations([]porcupine.Annotation{{
			Tag: "stuck", Start: r.Call, End: r.Return, Description: "the stream has " + state.DescribeFor(r), BackgroundColor: "#fcc",
			Details: "The search found no order that explains " + models.Describe(r),
		}})
	}

	var page bytes.Buffer
	_ = porcupine.Visualize(replay, info, &page) // Only the writer could fail.
	return bytes.Replace(page.Bytes(), []byte("</body>"), []byte(scrollToStuck+"</body>"), 1)
}

// CloseUp returns Porcupine's web page of an operation that does not fit a state, and of the last writes that have led to that state.
// Each operation has a row, and the one in question has the last.
func (s *Search) CloseUp(stuck *history.Record, state *models.State) []byte {
	drawn := append(s.lastWrites(state, stuck.Subject), stuck)
	replay := porcupine.Model{
		Init: func() any { return 0 },
		Step: func(state, input, _ any) (bool, any) {
			n := state.(int)
			return input == n && n < len(drawn)-1, n + 1
		},
		DescribeOperation: func(input, _ any) string {
			r := drawn[input.(int)]
			if r.ID == 0 {
				return models.Describe(r)
			}
			return fmt.Sprintf("client %d: %s", r.Client, models.Describe(r))
		},
	}
	var ops []porcupine.Operation
	for i, r := range drawn {
		ops = append(ops, porcupine.Operation{ClientId: i, Input: i, Call: r.Call, Return: r.Return})
	}

	if stuck.ID == 0 {
		// A part of the read-back may have no times, and comes after everything else.
		ops[len(ops)-1].Call, ops[len(ops)-1].Return = history.Never-1, history.Never
	}

	_, info := porcupine.CheckOperationsVerbose(replay, ops, 0)
	var page bytes.Buffer
	_ = porcupine.Visualize(replay, info, &page) // Only the writer could fail.
	return page.Bytes()
}

// lastWrites returns the last two writes before a state of the furthest order. If neither is on the subject, the last that is comes first.
func (s *Search) lastWrites(state *models.State, subject string) (writes []*history.Record) {
	reached, subjectShown := false, subject == ""
	for f := s.furthest; f.parent != nil; f = f.parent {
		r := s.Records[f.placed]
		reached = reached || f.state == state
		if !reached || r.ID == 0 || r.Reads() || r.Delivers() || r.Outcome == history.Rejected {
			continue
		}
		if len(writes) < 2 || !subjectShown && r.Subject == subject {
			writes = append(writes, r)
			subjectShown = subjectShown || r.Subject == subject
		}
	}
	slices.Reverse(writes)
	return writes
}

// drawnOrder returns the last steps of the furthest order. It leaves out the read-back, which would fill the picture.
func (s *Search) drawnOrder() (order []*frontier) {
	limit := drawnBefore
	if s.Found {
		limit = drawnOfOrder
	}
	for f := s.furthest; f.parent != nil && len(order) < limit; f = f.parent {
		if s.Records[f.placed].ID != 0 {
			order = append(order, f)
		}
	}
	slices.Reverse(order)
	return order
}

func (s *Search) drawnUnplaced() (drawn []int) {
	for _, i := range s.byReturn[s.furthest.due:] {
		if len(drawn) == 0 || len(drawn) <= drawnAfter && s.furthest.awaits(i) && s.Records[i].ID != 0 {
			drawn = append(drawn, i)
		}
	}
	return drawn
}

// inRows gives each operation a row in which it overlaps no other. That is the row of its client, if the clients have small numbers.
func (s *Search) inRows(drawn []int) (ops []porcupine.Operation) {
	const rowsOfClients = 7
	byClient := !slices.ContainsFunc(drawn, func(i int) bool { return uint(s.Records[i].Client) >= rowsOfClients })

	latest := map[int]*history.Record{}
	for _, i := range drawn {
		r, row := s.Records[i], 0
		if byClient {
			row = r.Client
		}
		for latest[row] != nil && latest[row].Return > r.Call {
			row++
		}
		latest[row] = r
		// The label of a long bar may be far out of sight, so the tooltip repeats it.
		tooltip := html.EscapeString(fmt.Sprintf("client %d: %s", r.Client, models.Describe(r)))
		ops = append(ops, porcupine.Operation{ClientId: row, Input: i, Call: r.Call, Return: r.Return, Metadata: tooltip})
	}
	return ops
}
