package msgget

import (
	"slices"

	"weir/disk/msgstore"
	"weir/model/cost"
	"weir/model/jsapi"
	"weir/model/stream/query"
	"weir/model/subject"
)

// SearchBudget is the number of subjects that a search looks at in one step: about a millisecond of work.
const SearchBudget = 8192

// ScaledBudget returns the budget for one step of a scan of subjects, at the scale of the stream.
func ScaledBudget(s Stream, budget int) int {
	const least = 2 // a step spends one unit to find its place, so with less it would never get on
	return max(s.Scale().Of(budget), least)
}

// multi is a direct get of the last message of each of many subjects. The response reflects a single state of the stream, no older than the
// request: if a message is replaced before it is read, the search is repeated. Messages already read are kept and new ones are usually in
// memory, so two searches suffice unless the disk is far behind.
type multi struct {
	*batch
	read   map[uint64]msgstore.Msg
	search *query.LastSearch
	budget int  // of the next step of the search
	gone   bool // a message vanished while the others were read
}

// directMulti answers with the last message of each of many subjects.
func (g *Get) directMulti(s Stream, r *jsapi.MsgGetRequest) {
	if !g.admitPatterns(r.MultiLast...) {
		return
	}
	for _, pattern := range r.MultiLast {
		switch {
		case !subject.Valid(pattern):
			g.status(jsapi.StatusNoResults) // it matches nothing
			return
		case !jsapi.ValidPattern(pattern):
			g.status(jsapi.StatusBadRequest) // the search would index hundreds of thousands of tokens in one step
			return
		}
	}
	m := &multi{batch: g.newBatch(r), read: map[uint64]msgstore.Msg{}}
	m.begin(s)
}

// begin starts a search on the present state.
func (m *multi) begin(s Stream) {
	upTo := m.request.UpToSeq
	if m.request.UpToTime != nil {
		upTo = s.SeqAtTime(int64(*m.request.UpToTime))
		if upTo <= s.State().FirstSeq {
			m.get.status(jsapi.StatusNoResults)
			return
		}
		upTo--
	}
	m.upTo = upTo
	m.search = query.NewLastSearch(m.request.MultiLast, upTo, jsapi.MultiLastSubjectsMax)
	if !m.guarded(func() { m.budget = ScaledBudget(s, SearchBudget) }) {
		return
	}
	m.look(s)
}

// look continues the search and, once it is complete, reads the results.
func (m *multi) look(s Stream) {
	found := false
	if !m.guarded(func() { found = s.SearchLast(m.search, m.budget) }) {
		return
	}
	if !found {
		// A scaled budget has to grow, or the search would never catch up with a publisher.
		m.budget = min(m.budget+m.budget/4+1, SearchBudget)
		m.charge(cost.Of(SearchBudget, cost.Visit))
		m.get.later(m.look)
		return
	}
	seqs, ok := m.search.Result()
	m.charge(cost.Of(max(len(seqs), len(m.request.MultiLast)), cost.Visit))
	if !ok {
		m.charge(cost.Of(jsapi.MultiLastSubjectsMax, cost.Visit))
		m.get.status(jsapi.StatusTooManyResults)
		return
	}
	seqs = slices.DeleteFunc(seqs, func(seq uint64) bool { return seq < m.request.Seq })
	if len(seqs) == 0 {
		m.get.status(jsapi.StatusNoResults)
		return
	}
	if m.upTo == 0 {
		m.upTo = s.State().LastSeq
	}
	m.pending = uint64(len(seqs))
	m.fetch(s, seqs)
}

// fetch reads the messages that fit into the answer, and sends them when all are there.
func (m *multi) fetch(s Stream, seqs []uint64) {
	m.window, m.gone, m.broken = m.window[:0], false, false
	for bytes := 0; len(m.window) < min(len(seqs), m.countLeft) && bytes < m.bytesLeft; {
		known, ok := s.Get(seqs[len(m.window)])
		if !ok {
			m.gone = true // only a bug can make the search return a stale sequence
			break
		}
		m.window = append(m.window, slot{known: known})
		bytes += len(known.Subject) + known.Size
	}
	kept := make(map[uint64]msgstore.Msg, len(m.window))
	m.waiting = len(m.window) + 1
	for i := range m.window {
		seq := m.window[i].known.Seq
		if msg, ok := m.read[seq]; ok {
			kept[seq] = msg
			m.waiting--
			continue
		}
		m.get.Node.Fetch(m.get.Entry.Group, seq, func(msg *msgstore.Msg, err error) {
			switch {
			case err != nil:
				m.broken = true
			case msg == nil:
				m.gone = true
			default:
				kept[seq] = *msg
			}
			m.arrived()
		})
	}
	m.read = kept
	m.arrived()
}

// arrived records a completed read. After the last one it sends the response or repeats the search.
func (m *multi) arrived() {
	m.waiting--
	if m.waiting > 0 {
		return
	}
	s, ok := m.get.stream()
	switch {
	case !ok:
	case m.broken, m.gone && !m.get.again():
		m.get.status(statusUnreadable)
	case m.gone:
		m.begin(s)
	default:
		for i := range m.window {
			m.window[i].msg = m.read[m.window[i].known.Seq]
		}
		m.at, m.complete = 0, true
		m.get.inTurn(m.run)
	}
}
