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

// MetadataHidden lists the patterns that a consumer leaves out, with spaces between them. The server sets it. It is not an option for
// users, so an update that does not name the key removes it.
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
	if len(patterns) == 0 {
		return
	}
	hidden := slices.Concat(c.Hidden(), patterns)
	slices.Sort(hidden)

	metadata := map[string]string{}
	maps.Copy(metadata, c.Metadata)
	metadata[MetadataHidden] = strings.Join(slices.Compact(hidden), " ")
	c.Metadata = metadata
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
