package jsapi

import (
	"maps"
	"slices"
	"strings"

	"weir/model/subject"
)

// No list of filters can say "every key but these", yet that is what a user with a deny rule may read of a bucket. Withholding single
// deliveries would not do, because client libraries count the pending messages to find the end of a list, and take a gap for a loss. So the
// server writes the denied patterns into the consumer's metadata, and the consumer does not select the messages that they match.
//
// A stream has the same key for another purpose. It can receive subjects that no configuration shows, such as those of the deliveries that
// it captures, and a new name would take such a message out of the reach of deny rules. So the stream's subject transform and republish
// skip the messages that the patterns match, unless the subject is one of the stream's own.

// MetadataHidden lists the patterns that a consumer leaves out, or that a stream does not rename, with spaces between them. The server sets
// it. An update that does not name the key removes it from a consumer, and keeps it in a stream.
const MetadataHidden = "weir.hidden_subjects"

// Hidden returns the patterns of MetadataHidden.
func (c *ConsumerConfig) Hidden() []string {
	if list := c.Metadata[MetadataHidden]; list != "" {
		return subject.SplitList(list)
	}
	return nil
}

// Hide adds patterns to MetadataHidden. It replaces the map of the metadata instead of changing it.
func (c *ConsumerConfig) Hide(patterns []string) {
	if len(patterns) > 0 {
		c.Metadata = withHidden(c.Metadata, slices.Concat(c.Hidden(), patterns))
	}
}

// Hidden returns the valid patterns of MetadataHidden. A stored configuration can have others, because a stream accepts any metadata.
func (c *StreamConfig) Hidden() []string {
	if list := c.Metadata[MetadataHidden]; list != "" {
		return slices.DeleteFunc(subject.SplitList(list), func(pattern string) bool { return !ValidPattern(pattern) })
	}
	return nil
}

// Hiding returns a shallow copy with patterns added to MetadataHidden, or c itself if there are none.
func (c *StreamConfig) Hiding(patterns []string) *StreamConfig {
	if len(patterns) == 0 {
		return c
	}
	hiding := *c
	hiding.Metadata = withHidden(c.Metadata, slices.Concat(c.Hidden(), patterns))
	return &hiding
}

// withHidden returns a copy of some metadata in which MetadataHidden lists the patterns.
func withHidden(metadata map[string]string, patterns []string) map[string]string {
	own := map[string]string{}
	maps.Copy(own, metadata)
	own[MetadataHidden] = strings.Join(slices.Compact(slices.Sorted(slices.Values(patterns))), " ")
	return own
}

// hiddenMark precedes a hidden pattern in a selection. No subject contains it.
const hiddenMark = "\t"

// Selection returns the filters and the hidden patterns as one list, which is equal for consumers that select the same messages. Without
// hidden patterns it is Filters. The caller must not modify the slice.
func (c *ConsumerConfig) Selection() []string {
	filters, hidden := c.Filters(), c.Hidden()
	if len(hidden) == 0 {
		return filters
	}
	if len(filters) == 0 {
		filters = []string{">"}
	}
	for i := range hidden {
		hidden[i] = hiddenMark + hidden[i]
	}
	return slices.Concat(filters, hidden)
}

// SplitSelection returns the two parts of a Selection. filters shares its memory.
func SplitSelection(selection []string) (filters, hidden []string) {
	filters = selection
	for len(filters) > 0 {
		pattern, marked := strings.CutPrefix(filters[len(filters)-1], hiddenMark)
		if !marked {
			break
		}
		filters, hidden = filters[:len(filters)-1], append(hidden, pattern)
	}
	return filters, hidden
}

// hiddenProblem says what is wrong with MetadataHidden, or returns "".
func (c *ConsumerConfig) hiddenProblem() string {
	hidden := c.Hidden()
	if !patternsFit(hidden, FiltersMax, FilterTokensMax) || slices.ContainsFunc(hidden, func(p string) bool { return !ValidPattern(p) }) {
		return "must list valid patterns, within the bounds of filters, with spaces between them"
	}
	return ""
}
