package consumers

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"strings"

	"weir/linearizability/history"
	"weir/linearizability/models"
)

// streamIndex finds the messages that a consumer may owe, without a pass over the whole stream for each consumer.
type streamIndex struct {
	// messages are sorted by sequence, and have each sequence once.
	messages      []*Message
	removableFrom func(seq uint64) int64

	// The maps are filled when a filter first needs them. Their lists are sorted by sequence.
	bySubject  map[string][]*Message
	byToken    map[token][]*Message
	selections map[string]*selection
}

// token is a part of a subject, with its position there.
type token struct {
	position int
	text     string
}

// selection has the messages of one filter.
type selection struct {
	messages []*Message
	// sentBy and removableBy have, for each message, the latest Sent and the latest RemovableFrom up to that message. removableBy is only as
	// long as some consumer has needed it.
	sentBy, removableBy []int64
}

// Indexed returns the stream with an index, which the checks of all its consumers then share. Its fields must not change afterwards.
func (s Stream) Indexed() Stream {
	if s.index != nil {
		return s
	}
	messages := make([]*Message, len(s.Messages))
	for i := range messages {
		messages[i] = &s.Messages[i]
	}
	slices.SortStableFunc(messages, func(a, b *Message) int { return cmp.Compare(a.Seq, b.Seq) })
	messages = slices.CompactFunc(messages, func(a, b *Message) bool { return a.Seq == b.Seq })

	s.index = &streamIndex{messages: messages, removableFrom: s.RemovableFrom, selections: map[string]*selection{}}
	if s.RemovableFrom == nil {
		s.index.removableFrom = func(uint64) int64 { return history.Never }
	}
	return s
}

// at returns the message with a sequence, or nil.
func (x *streamIndex) at(seq uint64) *Message {
	if i, found := slices.BinarySearchFunc(x.messages, seq, func(m *Message, seq uint64) int { return cmp.Compare(m.Seq, seq) }); found {
		return x.messages[i]
	}
	return nil
}

// owable returns the messages of a filter up to and including a sequence. It leaves out the oldest ones, as far as they were all sent before
// owedFrom, or can all have been removed by the time firstSeen.
func (x *streamIndex) owable(filter string, through uint64, owedFrom, firstSeen int64) []*Message {
	s := x.selection(filter)
	end := sort.Search(len(s.messages), func(i int) bool { return s.messages[i].Seq > through })
	sentEarlier := sort.Search(end, func(i int) bool { return s.sentBy[i] >= owedFrom })

	latest := int64(math.MinInt64)
	if n := len(s.removableBy); n > 0 {
		latest = s.removableBy[n-1]
	}
	for len(s.removableBy) < end && latest <= firstSeen {
		latest = max(latest, x.removableFrom(s.messages[len(s.removableBy)].Seq))
		s.removableBy = append(s.removableBy, latest)
	}
	removable := sort.Search(min(end, len(s.removableBy)), func(i int) bool { return s.removableBy[i] > firstSeen })
	return s.messages[max(sentEarlier, removable):end]
}

func (x *streamIndex) selection(filter string) *selection {
	if s := x.selections[filter]; s != nil {
		return s
	}
	s, latest := &selection{}, int64(math.MinInt64)
	for _, m := range x.candidates(filter) {
		if filter == "" || models.Covers(filter, m.Subject) {
			latest = max(latest, m.Sent)
			s.messages, s.sentBy = append(s.messages, m), append(s.sentBy, latest)
		}
	}
	x.selections[filter] = s
	return s
}

// candidates returns a list that includes the messages of a filter.
func (x *streamIndex) candidates(filter string) []*Message {
	if filter != "" && !strings.ContainsAny(filter, "*>") {
		return x.onSubject(filter)
	}
	fewest := x.messages
	for position, text := range strings.Split(filter, ".") {
		if text == "" || text == "*" || text == ">" {
			continue
		}
		if having := x.withToken(token{position, text}); len(having) < len(fewest) {
			fewest = having
		}
	}
	return fewest
}

func (x *streamIndex) onSubject(subject string) []*Message {
	if x.bySubject == nil {
		x.bySubject = map[string][]*Message{}
		for _, m := range x.messages {
			x.bySubject[m.Subject] = append(x.bySubject[m.Subject], m)
		}
	}
	return x.bySubject[subject]
}

func (x *streamIndex) withToken(t token) []*Message {
	if x.byToken == nil {
		x.byToken = map[token][]*Message{}
		for _, m := range x.messages {
			for position, text := range strings.Split(m.Subject, ".") {
				x.byToken[token{position, text}] = append(x.byToken[token{position, text}], m)
			}
		}
	}
	return x.byToken[t]
}
