package jsapi

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// The reserved metadata keys (ADR-44). The first is stored, the other two exist in responses only.
const (
	MetadataRequiredLevel = "_nats.req.level"
	MetadataServerVersion = "_nats.ver"
	MetadataServerLevel   = "_nats.level"
)

const reservedPrefix = "_nats."

func metadataBytes(metadata map[string]string) int {
	total := 0
	for key, value := range metadata { // order-free: a sum
		total += len(key) + len(value)
	}
	return total
}

// storedMetadata returns a client's metadata as it is stored: without server-owned keys, and with the computed API level.
func storedMetadata(metadata map[string]string, level int) map[string]string {
	stored := make(map[string]string, len(metadata)+1)
	maps.Copy(stored, metadata)
	delete(stored, MetadataServerVersion)
	delete(stored, MetadataServerLevel)
	delete(stored, metadataRestoring)
	delete(stored, metadataHeld)
	stored[MetadataRequiredLevel] = strconv.Itoa(level)
	return stored
}

// responseMetadata returns the metadata of a response.
func responseMetadata(metadata map[string]string) map[string]string {
	shown := make(map[string]string, len(metadata)+2)
	maps.Copy(shown, metadata)
	shown[MetadataServerVersion] = Version
	shown[MetadataServerLevel] = strconv.Itoa(APILevel)
	return shown
}

func sameMetadata(a, b map[string]string) bool {
	return maps.Equal(comparedMetadata(a), comparedMetadata(b))
}

func comparedMetadata(metadata map[string]string) map[string]string {
	compared := maps.Clone(metadata)
	maps.DeleteFunc(compared, func(key, _ string) bool { return strings.HasPrefix(key, reservedPrefix) })
	return compared
}

// ForResponse returns a shallow copy for API responses, with the server's version and API level added to the metadata.
func (c *StreamConfig) ForResponse() StreamConfig {
	shown := *c.Released()
	shown.Metadata = responseMetadata(shown.Metadata)
	return shown
}

// ForResponse returns a shallow copy for API responses, with the server's version and API level added to the metadata.
func (c *ConsumerConfig) ForResponse() *ConsumerConfig {
	shown := *c
	shown.Metadata = responseMetadata(c.Metadata)
	return &shown
}

// Equal reports whether two normalized configurations are the same, reserved metadata and spelling aside.
func (c *StreamConfig) Equal(other *StreamConfig) bool {
	a, b := c.WithoutSpelling(), other.WithoutSpelling()
	a.Metadata, b.Metadata, a.Subjects, b.Subjects = nil, nil, nil, nil // these are compared faster than they are encoded
	return slices.Equal(c.Subjects, other.Subjects) && sameMetadata(c.Metadata, other.Metadata) &&
		string(a.AppendJSON(nil)) == string(b.AppendJSON(nil))
}

// BehavesLike is Equal, but ignores what only describes the stream: the description, the order of the subjects, and the metadata other
// than Weir's own options.
func (c *StreamConfig) BehavesLike(other *StreamConfig) bool {
	return c.Equal(other) || len(c.Subjects) == len(other.Subjects) && c.behaviour().Equal(other.behaviour())
}

func (c *StreamConfig) behaviour() *StreamConfig {
	b := *c
	b.Description, b.Subjects, b.Metadata = "", slices.Sorted(slices.Values(c.Subjects)), maps.Clone(c.Metadata)
	maps.DeleteFunc(b.Metadata, func(key, _ string) bool {
		return !strings.HasPrefix(key, ExtensionPrefix) && key != metadataRestoring && key != metadataHeld
	})
	return &b
}

// WithPause returns a shallow copy of a normalized configuration with pause_until replaced; nil clears it.
func (c *ConsumerConfig) WithPause(until *Time) *ConsumerConfig {
	if sameTime(c.PauseUntil, until) {
		return c
	}
	changed := *c
	changed.PauseUntil, changed.pauseSpelling = until, ""
	changed.Metadata = storedMetadata(c.Metadata, changed.requiredLevel())
	return &changed
}

// Equal reports whether two normalized configurations are the same, reserved metadata and spelling aside.
func (c *ConsumerConfig) Equal(other *ConsumerConfig) bool {
	a, b := c.WithoutSpelling(), other.WithoutSpelling()
	a.Metadata, b.Metadata, a.FilterSubjects, b.FilterSubjects = nil, nil, nil, nil
	return slices.Equal(c.FilterSubjects, other.FilterSubjects) && sameMetadata(c.Metadata, other.Metadata) &&
		string(a.AppendJSON(nil)) == string(b.AppendJSON(nil))
}
