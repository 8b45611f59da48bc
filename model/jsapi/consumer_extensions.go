package jsapi

import "weir/model/rules"

// The metadata keys that turn on Weir's own consumer options. Clients pass metadata through, so they need no support for them.
const (
	// ExtensionPrefix begins all of the keys. Unknown keys with this prefix are rejected.
	ExtensionPrefix = "weir."
	// MetadataDeadLetter names the subject under which the stream stores messages that reached max_deliver or were terminated.
	// The empty string turns that off.
	MetadataDeadLetter = ExtensionPrefix + "dead_letter_subject"
	// MetadataSubjectOrder, if "true", limits the consumer to one message in flight per subject.
	MetadataSubjectOrder = ExtensionPrefix + "order_per_subject"
	// MetadataNakBackOff, if "true", delays the redelivery after a plain NAK by the consumer's back-off.
	MetadataNakBackOff = ExtensionPrefix + "nak_backoff"
)

// ConsumerExtension describes one of Weir's own consumer options. All of them require the ack policy explicit.
type ConsumerExtension struct {
	// Key is the key in the metadata.
	Key string
	// Since is the change that has introduced the option. The key is refused until that change is in force in the cluster.
	Since rules.Change
	// Switch is set if the value is "true" or "false". The generators of tests draw such an option without being told of it.
	Switch bool
	// Problem says why a consumer of a stream cannot have the option, or returns "". A switch must not depend on the stream.
	Problem func(*ConsumerConfig, *StreamConfig) string
}

// ConsumerExtensions lists all of these options. CONTRIBUTING.md says how to add one.
var ConsumerExtensions = []ConsumerExtension{
	{Key: MetadataDeadLetter, Since: rules.Change(rules.V2), Problem: deadLetterProblem},
	{Key: MetadataSubjectOrder, Since: rules.Change(rules.V2), Switch: true, Problem: subjectOrderProblem},
	{Key: MetadataNakBackOff, Since: rules.Change(rules.V2), Switch: true, Problem: nakBackOffProblem},
}

// DeadLetterSubject returns the dead-letter subject of the consumer, or "" if it has none.
func (c *ConsumerConfig) DeadLetterSubject() string { return c.Metadata[MetadataDeadLetter] }

// OrdersPerSubject reports whether at most one message per subject may be in flight.
func (c *ConsumerConfig) OrdersPerSubject() bool { return c.Metadata[MetadataSubjectOrder] == "true" }

// NakBacksOff reports whether a NAK without a delay follows the back-off.
func (c *ConsumerConfig) NakBacksOff() bool { return c.Metadata[MetadataNakBackOff] == "true" }
