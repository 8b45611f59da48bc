package livecheck

import (
	_ "embed"
	"html/template"
	"io"
	"slices"
	"time"
)

//go:embed page.html
var pageSource string

// writePage writes a self-contained page with a picture of each example. faults are lines that say what was broken and when.
func writePage(w io.Writer, summary string, groups []Explanation, faults []string) error {
	page, err := template.New("page").Funcs(template.FuncMap{"bars": bars}).Parse(pageSource)
	if err != nil {
		return err
	}
	return page.Execute(w, map[string]any{"Summary": summary, "Groups": groups, "Faults": faults})
}

// bar is a step placed on the time axis, in percent.
type bar struct {
	Step
	Left, Width int
}

// bars spaces the calls and returns of a proof evenly. Only their order matters, and to scale a gap of microseconds would be invisible.
func bars(steps []Step) []bar {
	var times []time.Time
	for _, s := range steps {
		times = append(times, s.Call, s.Return)
	}
	slices.SortFunc(times, time.Time.Compare)
	position := func(t time.Time) int { return 100 * slices.IndexFunc(times, t.Equal) / (len(times) - 1) }
	var placed []bar
	for _, s := range steps {
		placed = append(placed, bar{s, position(s.Call), position(s.Return) - position(s.Call)})
	}
	return placed
}
