package stream

import (
	"slices"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/stream/consumers"
	"weir/model/subject"
)

// Creating a consumer or purging with a wildcard filter searches the stream's subjects, of which there can be millions. A replica can do
// that search ahead, in slices. This is optional and does not affect the replicated state.

// PrepareFilters starts to index the messages that the filters of a future command select. Each call of step visits about budget subjects
// and reports whether the work is complete. The caller must call release once.
func (m *Machine) PrepareFilters(filters []string) (step func(budget int) bool, release func()) {
	views := &m.consumers.Views
	v := views.Prepare(filters)
	return v.Fill, func() { views.Release(v) }
}

// preparation holds the views for the next log entry.
type preparation struct {
	views  []*consumers.View
	filled int // number of complete views
}

// prepareBudget is the number of subjects that one call of PrepareEntry visits, which takes about a millisecond.
const prepareBudget = 8192

// PrepareEntry does one slice of the searches that the next log entry needs, and reports whether none is left. Apply releases the results.
func (m *Machine) PrepareEntry(entry []byte) (ready bool) {
	p := &m.prepared
	if len(p.views) == 0 && m.index.Subjects.Len() > prepareBudget {
		r, err := command.Read(entry)
		for err == nil && r.Next(&m.cmd) {
			if filters := searchedFilters(&m.cmd); slices.ContainsFunc(filters, subject.HasWildcard[string]) {
				p.views = append(p.views, m.consumers.Views.Prepare(filters))
			}
		}
		m.cmd = command.Command{}
	}
	if p.filled < len(p.views) && p.views[p.filled].Fill(prepareBudget) {
		p.filled++
	}
	return p.filled == len(p.views)
}

// searchedFilters returns the filters whose messages a command has to find. It leaves malformed commands to Apply.
func searchedFilters(c *command.Command) (filters []string) {
	switch args := c.Args.(type) {
	case command.PurgeArgs:
		filters = []string{args.Filter}
	case command.PutConsumerArgs:
		if config, err := jsapi.ParseConsumerConfig(args.Config); err == nil {
			filters = config.Filters()
		}
	}
	if slices.ContainsFunc(filters, func(filter string) bool { return !jsapi.ValidPattern(filter) }) {
		return nil
	}
	return filters
}

func (m *Machine) releasePrepared() {
	for _, v := range m.prepared.views {
		m.consumers.Views.Release(v)
	}
	m.prepared = preparation{}
}
