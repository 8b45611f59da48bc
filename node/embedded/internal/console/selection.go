package console

import (
	"cmp"
	"encoding/json"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"weir/node/monitor"
)

// view is a kind of page.
type view string

const (
	overview        view = ""
	streamsView     view = "streams"
	consumersView   view = "consumers"
	accountsView    view = "accounts"
	connectionsView view = "connections"
	leafsView       view = "leafs"
	sessionsView    view = "sessions"
	flowView        view = "flow"
	serverView      view = "server"
	accountView     view = "account"
	streamView      view = "stream"
	consumerView    view = "consumer"
	// newestView is no page. It asks only for the last value of each plot of the server, and for its console's URL.
	newestView view = "newest"
	// leadersView is no page either. It asks only for the leaders of the doubted streams.
	leadersView view = "leaders"
)

// rowsMax bounds the rows of a list on one page, and textBytesMax a filter or a text that a client has chosen.
const (
	rowsMax      = 100
	textBytesMax = 256
)

// selection says what a page needs. Servers of different releases exchange it, so fields are only ever added.
type selection struct {
	View view `json:"view,omitempty"`
	// These name the object of the page, or restrict a list. Account is the id.
	Server   string `json:"server,omitempty"`
	Account  string `json:"account,omitempty"`
	Stream   string `json:"stream,omitempty"`
	Consumer string `json:"consumer,omitempty"`
	// Filter is a part of the names, in lower case.
	Filter string `json:"filter"`
	// Order is "name" or the field of a column. With any other, rows in trouble come first, and then large ones.
	Order string `json:"order"`
	// After is the last row of the previous page.
	After *rank `json:"after,omitempty"`
	// Beyond names a server to which the request is to be passed on.
	Beyond string `json:"beyond,omitempty"`
	// Doubted has the sorted checksums of streams, for leadersView.
	Doubted []uint32 `json:"doubted,omitempty"`

	rows int
	// silent names the servers that sent no Report. The catalog stands in for the streams that they lead.
	silent []string
	// deadLetter is Consumer.DeadLetter of the consumer whose page this is, once its row is known.
	deadLetter string
}

func parseSelection(query url.Values) *selection {
	filter := strings.TrimSuffix(clip(query.Get("filter")), "…")
	s := &selection{
		View: view(query.Get("view")), Server: query.Get("server"), Account: query.Get("account"), Stream: query.Get("stream"),
		Consumer: query.Get("consumer"), Filter: strings.ToLower(filter), Order: query.Get("order"), rows: rowsMax,
	}
	if json.Unmarshal([]byte(query.Get("after")), &s.After) != nil {
		s.After = nil
	}
	return s
}

func (s *selection) matches(names ...string) bool {
	return s.Filter == "" || slices.ContainsFunc(names, func(name string) bool { return strings.Contains(strings.ToLower(name), s.Filter) })
}

// within reports whether a name passes a restriction, which may be empty.
func within(restriction, name string) bool { return restriction == "" || restriction == name }

// rank is the place of a row in a list. Every server computes it alike, so the first rows of all are among the first rows of each.
type rank struct {
	First bool    `json:"first,omitempty"`
	Size  float64 `json:"size,omitempty"`
	// Name identifies the row.
	Name [3]string `json:"name"`
}

func (a rank) compare(b rank) int {
	if order := cmp.Or(trueFirst(a.First, b.First), cmp.Compare(b.Size, a.Size)); order != 0 {
		return order
	}
	return slices.Compare(a.Name[:], b.Name[:])
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// row is a pointer to a row of a list.
type row[T any] interface {
	*T
	selectedBy(*selection) bool
	rank(*selection) rank
}

// page returns copies of the selected rows that are on the page, the number on all pages, and where the next page begins if this one is full.
func page[T any, R row[T]](all []T, s *selection) (rows []T, total int, next *rank) {
	type candidate struct {
		rank
		row *T
	}
	candidates := make([]candidate, 0, len(all))
	for i := range all {
		r := R(&all[i])
		if !r.selectedBy(s) {
			continue
		}
		total++
		if place := r.rank(s); s.After == nil || place.compare(*s.After) > 0 {
			candidates = append(candidates, candidate{place, &all[i]})
		}
	}

	for _, c := range monitor.Page(candidates, 0, s.rows, func(a, b candidate) int { return a.compare(b.rank) }) {
		rows = append(rows, *c.row)
		if len(rows) == s.rows {
			next = new(c.rank)
		}
	}
	return rows, total, next
}

// asJSON returns a name as it comes back from a browser: JSON replaces each byte that is not UTF-8.
func asJSON(name string) string {
	if utf8.ValidString(name) {
		return name
	}
	return string([]rune(name))
}

// clip shortens a text to about textBytesMax, visibly.
func clip(text string) string {
	if len(text) <= textBytesMax {
		return text
	}
	return strings.ToValidUTF8(text[:textBytesMax], "") + "…"
}

// listedMax bounds the subjects in a row, and the consumers of one stream in a picture.
const listedMax = 8

// clipAll shortens a list of subjects, visibly.
func clipAll(texts []string) (clipped []string) {
	for i, text := range texts {
		if i == listedMax {
			return append(clipped, "…")
		}
		clipped = append(clipped, clip(text))
	}
	return clipped
}
