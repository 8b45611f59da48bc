package jsapi

import (
	"encoding/json"
	"slices"
	"time"
)

// Declarative tools compare a configuration with the one that the server returns, as text, and replace a consumer if its start time differs.
// A Time has neither an offset nor the range of RFC 3339. So a configuration also keeps the spelling of each time for which that matters, and
// AppendJSON writes it. A spelling decides nothing else: configurations that differ only in spelling are equal.
//
// The spellings are read by KeepSpelling, in a second pass that only a configuration with a time pays for. An UnmarshalJSON method would slow
// down all of them, and could not know whether unknown fields are an error.

// spelling is a time as nats-server would return it. It is empty if that is also how a Time is written.
type spelling string

// UnmarshalJSON implements json.Unmarshaler. A value that is no time, or that cannot be written again, has no spelling.
func (s *spelling) UnmarshalJSON(data []byte) error {
	*s = ""
	var declared time.Time
	if declared.UnmarshalJSON(data) != nil {
		return nil
	}
	if text, err := declared.MarshalText(); err == nil && string(text) != TimeFrom(declared).String() {
		*s = spelling(text)
	}
	return nil
}

// spells reports whether s is a spelling of t. It is not if the time has been removed, or set to another instant, since s was read.
func (s spelling) spells(t *Time) bool {
	if s == "" || t == nil {
		return false
	}
	var declared time.Time
	return declared.UnmarshalText([]byte(s)) == nil && TimeFrom(declared) == *t
}

// of returns the text of a time, or "" for nil.
func (s spelling) of(t *Time) string {
	switch {
	case t == nil:
		return ""
	case s.spells(t):
		return string(s)
	}
	return t.String()
}

// spellings are the times in the JSON of a consumer, a stream or a source, or of an object that has one of these as its member "config".
type spellings struct {
	Start   spelling    `json:"opt_start_time"`
	Pause   spelling    `json:"pause_until"`
	Mirror  *spellings  `json:"mirror"`
	Sources []spellings `json:"sources"`
	Config  *spellings  `json:"config"`
}

func readSpellings(document []byte) *spellings {
	var found spellings
	_ = json.Unmarshal(document, &found) // the first pass has judged the document, and a time without a spelling is still right
	if found.Config != nil {
		return found.Config
	}
	return &found
}

// KeepSpelling records how the times are written in the JSON from which c was just decoded. document is the configuration itself, or has it
// as its member "config".
func (c *ConsumerConfig) KeepSpelling(document []byte) {
	if c.OptStartTime != nil || c.PauseUntil != nil {
		found := readSpellings(document)
		c.startSpelling, c.pauseSpelling = found.Start, found.Pause
	}
}

// KeepSpelling is like ConsumerConfig.KeepSpelling. c may be nil.
func (c *StreamConfig) KeepSpelling(document []byte) {
	if c == nil || !c.HasStartTime() {
		return
	}

	found := readSpellings(document)
	if c.Mirror != nil && found.Mirror != nil {
		c.Mirror.startSpelling = found.Mirror.Start
	}
	for i, source := range c.Sources {
		if source != nil && i < len(found.Sources) {
			source.startSpelling = found.Sources[i].Start
		}
	}
}

// HasStartTime reports whether the stream copies any other from a point in time.
func (c *StreamConfig) HasStartTime() bool {
	return slices.ContainsFunc(c.Copied(), func(s *StreamSource) bool { return s != nil && s.OptStartTime != nil })
}

// WithoutSpelling returns a shallow copy whose times are written in UTC.
func (c *ConsumerConfig) WithoutSpelling() ConsumerConfig {
	plain := *c
	plain.startSpelling, plain.pauseSpelling = "", ""
	return plain
}

// WithoutSpelling returns a shallow copy whose times are written in UTC, and which has no placement instead of an empty one.
func (c *StreamConfig) WithoutSpelling() StreamConfig {
	plain := *c
	if c.Placement.Empty() {
		plain.Placement = nil
	}
	if c.HasStartTime() {
		plain.Mirror, plain.Sources = c.Mirror.withoutSpelling(), slices.Clone(c.Sources)
		for i, source := range plain.Sources {
			plain.Sources[i] = source.withoutSpelling()
		}
	}
	return plain
}

// withoutSpelling returns a shallow copy, or nil for nil.
func (s *StreamSource) withoutSpelling() *StreamSource {
	if s == nil {
		return nil
	}
	plain := *s
	plain.startSpelling = ""
	return &plain
}

// TakePause gives c the pause_until of another configuration.
func (c *ConsumerConfig) TakePause(from *ConsumerConfig) {
	c.PauseUntil, c.pauseSpelling = from.PauseUntil, from.pauseSpelling
}
