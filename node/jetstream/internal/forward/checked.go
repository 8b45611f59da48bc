package forward

import (
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/node/broker/bridge"
)

// The response to the creation of an ordered consumer is recognized by its reply subject (readers.go). A direct get with the same reply
// subject can put a stored message in its place, and the next leader would create whatever consumer that message describes. So the response
// to a checked user is held to what the user was allowed to ask for.

// checkedCreation is a checked user's request to create a consumer.
type checkedCreation struct {
	// rules is nil if the request is invalid, or too large to be followed.
	rules *readrules.Rules
	// deliverSubject has passed the checks of the user's session.
	deliverSubject string
}

// checkedCreationOf returns nil unless the request is that of a checked user.
func checkedCreationOf(m *bridge.Message) *checkedCreation {
	field := header.Get(m.Header, readrules.Field)
	if field == nil {
		return nil
	}

	var request jsapi.ConsumerCreateRequest
	rules, err := readrules.Parse(string(field))
	if err != nil || len(m.Payload) > orderedCreationBytesMax || jsapi.Decode(m.Payload, &request, false) != nil {
		return &checkedCreation{}
	}
	return &checkedCreation{rules: rules, deliverSubject: request.Config.DeliverSubject}
}

// allows reports whether the user may have a consumer with the configuration of a response. It parses that as the next leader would.
func (c *checkedCreation) allows(encoded []byte) bool {
	config, err := jsapi.ParseConsumerConfig(encoded)
	if err != nil || c.rules == nil {
		return false
	}
	return config.DeliverSubject == c.deliverSubject && c.rules.CoversAll(config.Filters())
}
