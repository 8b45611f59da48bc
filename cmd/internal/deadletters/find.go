package deadletters

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/dustin/go-humanize/english"

	"weir/model/jsapi"
	"weir/model/subject"
	"weir/node/admin/terminal"
)

// readsAhead is how many messages of unknown size are requested at once. Their responses wait in the server's buffer for the connection.
const readsAhead = 16

// ErrNoSubject is the error of Find for a stream in which it does not know where to look.
var ErrNoSubject = errors.New("no consumer of the stream has a dead-letter subject")

// Selection says which dead letters of a stream are wanted. The zero value selects all.
type Selection struct {
	// StoredOn is a pattern for the subjects that hold the dead letters. Empty means the dead-letter subjects of the stream's consumers.
	StoredOn string
	// Subject, unless it is empty, is a pattern for the subjects of the originals, or exactly the subject that holds their dead letters.
	Subject string
}

// Find returns the selected dead letters of a stream in the order of their sequences. It leaves out those that are stored after it has
// begun, so that a retry ends even if its messages fail again.
func (c *Client) Find(name string, wanted Selection) ([]Letter, error) {
	s, err := c.stream(name)
	if err != nil {
		return nil, err
	}
	patterns := s.deadLetterSubjects()
	if wanted.StoredOn != "" {
		patterns = []string{wanted.StoredOn}
	}
	if len(patterns) == 0 {
		return nil, ErrNoSubject
	}

	info, err := c.info(name)
	if err != nil {
		return nil, err
	}
	var spans []span
	var total uint64
	for _, pattern := range patterns {
		counts, err := c.count(name, []string{pattern})
		if err != nil {
			return nil, err
		}
		if counts[0] > 0 {
			spans = append(spans, span{pattern: pattern, first: max(info.State.FirstSeq, 1), last: info.State.LastSeq})
			total += counts[0]
		}
	}

	var letters []Letter
	read, others := 0, 0
	progress := c.beginProgress(name, "reading", total)
	err = c.walk(name, spans, func(m *jsapi.StoredMsg) {
		read++
		progress.report(read)
		switch l, ok := parseLetter(name, m); {
		case !ok:
			others++
		case wanted.Subject == "" || wanted.Subject == l.StoredOn || subject.Matches(l.Subject, wanted.Subject):
			letters = append(letters, l)
		}
	})
	if err != nil {
		return nil, err
	}
	if others > 0 {
		fmt.Fprintf(c.progress, "%s: ignoring %s without the headers of a dead letter\n", terminal.Line(name), english.Plural(others, "message", ""))
	}
	slices.SortFunc(letters, func(a, b Letter) int { return cmp.Compare(a.Seq, b.Seq) })
	return letters, nil
}

// Get returns the dead letters with the given sequences, each once and in the order of the stream. It fails if one does not exist.
func (c *Client) Get(name string, seqs []uint64) (letters []Letter, err error) {
	if _, err := c.stream(name); err != nil {
		return nil, err
	}

	seqs = slices.Compact(slices.Sorted(slices.Values(seqs)))
	progress := c.beginProgress(name, "reading", uint64(len(seqs)))
	for part := range slices.Chunk(seqs, readsAhead) {
		wanted := make([]jsapi.MsgGetRequest, len(part))
		for i, seq := range part {
			wanted[i].Seq = seq
		}
		messages, err := c.get(name, wanted)
		if err != nil {
			return nil, err
		}

		for i, m := range messages {
			l, ok := Letter{}, false
			if m != nil {
				l, ok = parseLetter(name, m)
			}
			if !ok {
				return nil, fmt.Errorf("%s has no dead letter with the sequence %d; weir dead-letters list shows the sequences", name, part[i])
			}
			letters = append(letters, l)
		}
		progress.report(len(letters))
	}
	return letters, nil
}

// span is a range of sequences in which the messages that match a pattern are still to be read.
type span struct {
	pattern     string
	first, last uint64
}

// walk visits the matching messages of all spans once, in no particular order.
//
// A request can only ask for the next match, so reading one span takes a round trip for each message. Spans are therefore halved until
// readsAhead of them are read side by side. Each costs one read in vain, at its end.
func (c *Client) walk(stream string, spans []span, visit func(*jsapi.StoredMsg)) error {
	for len(spans) > 0 {
		reading := spans[:min(len(spans), readsAhead)]
		wanted := make([]jsapi.MsgGetRequest, len(reading))
		for i, s := range reading {
			wanted[i] = jsapi.MsgGetRequest{Seq: s.first, NextFor: s.pattern}
		}
		messages, err := c.get(stream, wanted)
		if err != nil {
			return err
		}

		spans = spans[len(reading):]
		for i, m := range messages {
			s := reading[i]
			if m == nil || m.Seq > s.last {
				continue
			}
			visit(m)
			if s.first = m.Seq + 1; s.first <= s.last {
				spans = append(spans, s)
			}
		}
		spans = halve(spans)
	}
	return nil
}

// halve splits spans, each at most once, as long as there are fewer than readsAhead.
func halve(spans []span) []span {
	for i := range len(spans) {
		if s := spans[i]; len(spans) < readsAhead && s.first < s.last {
			middle := s.first + (s.last-s.first)/2
			spans[i].last = middle
			spans = append(spans, span{pattern: s.pattern, first: middle + 1, last: s.last})
		}
	}
	return spans
}
