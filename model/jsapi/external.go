package jsapi

import (
	"strings"

	"weir/model/subject"
)

// A mirror or source reads an origin in another account or domain through a push consumer there. Users write exports and the permissions
// of leaf connections for the subjects of that exchange, so these subjects are the ones that nats-server uses:
//
//	to the origin    API.CONSUMER.CREATE.STREAM, followed by the consumer's name and filter if it has exactly one filter
//	                 $JS.FC.>, the answers to flow control
//	from the origin  $JSC.R.TOKEN, the responses
//	                 $JS.M.TOKEN or $JS.S.TOKEN, the messages for a mirror or a source; a deliver prefix takes the place of $JS

// ExternalReplyPrefix precedes a token in the subjects on which an external origin responds.
const ExternalReplyPrefix = "$JSC.R."

// ExternalDeliverPrefix returns what precedes a token in the subjects on which an external origin delivers to a mirror or else a source.
// configured is ExternalStream.DeliverPrefix, and may be empty.
func ExternalDeliverPrefix(configured string, mirror bool) string {
	prefix := strings.TrimSuffix(configured, ".")
	if prefix == "" {
		prefix = "$JS"
	}
	if mirror {
		return prefix + ".M."
	}
	return prefix + ".S."
}

// IsExternalDelivery reports whether a subject is one on which an external origin delivers to a mirror or source without a deliver prefix.
func IsExternalDelivery(to []byte) bool {
	return (hasPrefix(to, "$JS.M.") || hasPrefix(to, "$JS.S.")) && subject.ValidLiteral(to) && subject.TokenCount(to) == 3
}

// ConsumerAPI returns the subject of a consumer request to an external origin, such as "$JS.hub.API.CONSUMER.DELETE.ORDERS.name".
func (s *StreamSource) ConsumerAPI(verb string, more ...string) string {
	tokens := []string{strings.TrimSuffix(s.External.APIPrefix, "."), "CONSUMER", verb, s.Name}
	return strings.Join(append(tokens, more...), ".")
}

// CreateSubject returns the subject of the request that creates a consumer at an external origin.
func (s *StreamSource) CreateSubject(consumer *ConsumerConfig) string {
	if consumer.FilterSubject == "" {
		return s.ConsumerAPI("CREATE")
	}
	return s.ConsumerAPI("CREATE", consumer.Name, consumer.FilterSubject)
}

// ExternalSubjects are the subjects without which nothing can be copied from an external origin.
type ExternalSubjects struct {
	// Request asks the origin for a consumer.
	Request string
	// Response and Deliveries are patterns for what the origin sends back.
	Response, Deliveries string
}

// ExternalSubjects returns them for one of the stream's external origins. namesakes is as in ConsumerAmong.
func (c *Copier) ExternalSubjects(origin *StreamSource, namesakes int) ExternalSubjects {
	subjects := ExternalSubjects{Response: ExternalReplyPrefix + "*", Deliveries: origin.Deliveries(c.Config.Mirror != nil)}
	if origin.Consumer != nil {
		subjects.Request = origin.ConsumerAPI("RESET", origin.Consumer.Name)
		return subjects
	}

	consumer := ConsumerConfig{Name: c.ConsumerAmong(origin, namesakes).Name}
	if filters := origin.Filters(); len(filters) == 1 {
		consumer.FilterSubject = filters[0]
	}
	subjects.Request = origin.CreateSubject(&consumer)
	return subjects
}

// Deliveries returns a pattern for the subjects on which an external origin delivers to a mirror or else a source.
func (s *StreamSource) Deliveries(mirror bool) string {
	if s.Consumer != nil {
		return s.Consumer.DeliverSubject
	}
	return ExternalDeliverPrefix(s.External.DeliverPrefix, mirror) + "*"
}
