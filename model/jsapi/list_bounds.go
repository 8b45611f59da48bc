package jsapi

import (
	"strings"
)

// Bounds on the lists in configurations. nats-server has none. Long lists are checked and indexed in slices, but a configuration is
// decoded and encoded in one piece.
const (
	// SubjectsMax bounds the subjects of a stream, FiltersMax the filters of a consumer.
	SubjectsMax = 4096
	FiltersMax  = 8192
	// SubjectTokensMax and FilterTokensMax bound the tokens in these lists, and PatternBytesMax the size of either.
	SubjectTokensMax = 4 * SubjectsMax
	FilterTokensMax  = 4 * FiltersMax
	PatternBytesMax  = 256 << 10
	// ShortListMax bounds placement tags, backoff steps, priority groups and the keys of metadata.
	ShortListMax = 1024
)

// checkListBounds runs before the checks whose cost depends on the lists.
func (c *StreamConfig) checkListBounds(*Limits, bool) *Error {
	if c.Placement != nil && len(c.Placement.Tags) > ShortListMax {
		return invalidStream("a placement can have at most %d tags", ShortListMax)
	}
	if !metadataFits(c.Metadata) {
		return invalidStream("metadata can have at most %d keys", ShortListMax)
	}
	if !c.SubjectsFit() {
		return invalidStream("a stream can have at most %d subjects, with %d tokens and %d bytes in all; use wildcards",
			SubjectsMax, SubjectTokensMax, PatternBytesMax)
	}
	return nil
}

// checkListBounds runs before the checks whose cost depends on the lists.
func (c *ConsumerConfig) checkListBounds(*StreamConfig, *Limits) *Error {
	if max(len(c.BackOff), len(c.PriorityGroups)) > ShortListMax {
		return invalidConsumer("a consumer can have at most %d backoff steps and as many priority groups", ShortListMax)
	}
	if !metadataFits(c.Metadata) {
		return invalidConsumer("metadata can have at most %d keys", ShortListMax)
	}
	if !c.FiltersFit() {
		return invalidConsumer("a consumer can have at most %d filters, with %d tokens and %d bytes in all; use wildcards",
			FiltersMax, FilterTokensMax, PatternBytesMax)
	}
	return nil
}

// checkRestorable refuses a configuration that could not be sent back in an update or a restore. Defaults and escapes can make it much
// longer than it was in its request.
func (c *StreamConfig) checkRestorable(*Limits, bool) *Error {
	const stateBytes, stateValues = 4 << 10, 256 // room for the rest of a restore request
	if text := c.AppendJSON(nil); len(text) > RequestBytesMax-stateBytes || CountValues(text) > RequestValuesMax-stateValues {
		return invalidStream("with its defaults, a configuration can have at most %d bytes and %d values in JSON",
			RequestBytesMax-stateBytes, RequestValuesMax-stateValues)
	}
	return nil
}

// SubjectsFit reports whether the subjects are within their bounds.
func (c *StreamConfig) SubjectsFit() bool {
	return patternsFit(c.Subjects, SubjectsMax, SubjectTokensMax)
}

// FiltersFit reports whether the list of filters is within its bounds.
func (c *ConsumerConfig) FiltersFit() bool {
	return patternsFit(c.FilterSubjects, FiltersMax, FilterTokensMax)
}

// metadataFits leaves out the keys that the server adds, so that a client can send back what it was shown.
func metadataFits(metadata map[string]string) bool {
	keys := len(metadata)
	for _, own := range [...]string{MetadataRequiredLevel, MetadataServerVersion, MetadataServerLevel} {
		if _, there := metadata[own]; there {
			keys--
		}
	}
	return keys <= ShortListMax
}

func patternsFit(patterns []string, countMax, tokensMax int) bool {
	tokens, size := 0, 0
	for _, pattern := range patterns {
		tokens, size = tokens+strings.Count(pattern, ".")+1, size+len(pattern)
	}
	return len(patterns) <= countMax && tokens <= tokensMax && size <= PatternBytesMax
}
