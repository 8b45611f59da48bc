package jsapi

import (
	"maps"
	"slices"
	"strings"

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
	known := []string{MetadataDeadLetter, MetadataSubjectOrder, MetadataNakBackOff}
	switch value := c.Metadata[key]; {
	case !slices.Contains(known, key):
		return "is unknown; the options are " + strings.Join(known, ", ")
	case key != MetadataDeadLetter && value == "false":
		return ""
	case c.AckPolicy != AckExplicit:
		return "requires ack policy explicit"
	case key == MetadataDeadLetter:
		return deadLetterProblem(c, stream)
	case value != "true":
		return `must be "true" or "false"`
	case key == MetadataSubjectOrder && c.Push():
		// Held messages leave gaps in the consumer sequence, which push clients take for lost messages.
		return "requires a pull consumer"
	case key == MetadataNakBackOff && len(c.BackOff) == 0:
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
