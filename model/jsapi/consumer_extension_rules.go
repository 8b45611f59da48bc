package jsapi

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"weir/model/rules"
	"weir/model/subject"
)

// deadLetterSubjectMax bounds the bytes of a dead-letter subject.
const deadLetterSubjectMax = 1024

// checkExtensions validates the options that a consumer has in its metadata.
func (c *ConsumerConfig) checkExtensions(stream *StreamConfig, _ *Limits) *Error {
	for _, key := range slices.Sorted(maps.Keys(c.Metadata)) {
		if !strings.HasPrefix(key, ExtensionPrefix) {
			continue
		}
		if problem := extensionProblem(c, stream, key); problem != "" {
			return invalidConsumer("metadata %.64q %s", key, problem)
		}
	}
	return nil
}

// extensionProblem says what is wrong with one option, or returns "".
func extensionProblem(c *ConsumerConfig, stream *StreamConfig, key string) string {
	if key == MetadataHidden {
		return c.hiddenProblem()
	}
	extension := consumerExtension(key)
	if extension == nil {
		var known []string
		for _, e := range ConsumerExtensions {
			known = append(known, e.Key)
		}
		return "is unknown; the options are " + strings.Join(known, ", ")
	}

	switch value := c.Metadata[key]; {
	case value == extension.off():
		return ""
	case c.AckPolicy != AckExplicit:
		return "requires ack policy explicit"
	case extension.Switch && value != "true":
		return `must be "true" or "false"`
	}
	if problem := extension.Problem(c, stream); problem != "" {
		return fmt.Sprintf("%s; the value %q turns the option off", problem, extension.off())
	}
	return ""
}

// consumerExtension returns the option with a key, or nil.
func consumerExtension(key string) *ConsumerExtension {
	i := slices.IndexFunc(ConsumerExtensions, func(e ConsumerExtension) bool { return e.Key == key })
	if i < 0 {
		return nil
	}
	return &ConsumerExtensions[i]
}

// off returns the value that turns the option off.
func (e *ConsumerExtension) off() string {
	if e.Switch {
		return "false"
	}
	return ""
}

// RequireExtensions calls require for each option in the metadata, and returns the first error. A switch counts even if it is off, because
// an older server rejects the keys that it does not know.
func (c *ConsumerConfig) RequireExtensions(require func(change rules.Change, what string) *Error) *Error {
	for _, e := range ConsumerExtensions {
		if _, named := c.Metadata[e.Key]; !named {
			continue
		}
		if err := require(e.Since, "the metadata "+e.Key); err != nil {
			return err
		}
	}
	return nil
}

// PossibleSwitches returns the keys of the switches that the consumer could turn on under a version of the rules.
func (c *ConsumerConfig) PossibleSwitches(v rules.Version) (keys []string) {
	for _, e := range ConsumerExtensions {
		if e.Switch && v.Has(e.Since) && c.AckPolicy == AckExplicit && e.Problem(c, nil) == "" {
			keys = append(keys, e.Key)
		}
	}
	return keys
}

func subjectOrderProblem(c *ConsumerConfig, _ *StreamConfig) string {
	if c.Push() {
		// Held messages leave gaps in the consumer sequence, which push clients take for lost messages.
		return "requires a pull consumer"
	}
	return ""
}

func nakBackOffProblem(c *ConsumerConfig, _ *StreamConfig) string {
	if len(c.BackOff) == 0 {
		return "requires backoff"
	}
	return ""
}

func deadLetterProblem(c *ConsumerConfig, stream *StreamConfig) string {
	to := c.DeadLetterSubject()
	selects := func(pattern string) bool { return subject.Matches(to, pattern) }
	switch filters := c.Filters(); {
	case len(to) > deadLetterSubjectMax || !ValidPattern(to) || !subject.ValidLiteral(to):
		return "must be a valid subject without wildcards"
	case stream.AllowMsgCounter:
		return "can not be used in a stream of counters"
	case !slices.ContainsFunc(stream.Subjects, selects):
		return "must be one of the subjects of the stream, which stores the dead letters"
	case len(filters) == 0 || slices.ContainsFunc(filters, selects):
		return "would be delivered to this consumer again; set a filter that does not select it"
	}
	return ""
}
