package jsapi

// The metadata keys that turn on Weir's own consumer options. Clients pass metadata through, so they need no support for them.
const (
	// ExtensionPrefix begins all of the keys. Unknown keys with this prefix are rejected.
	ExtensionPrefix = "weir."
	// MetadataDeadLetter names the subject under which the stream stores messages that reached max_deliver or were terminated.
	MetadataDeadLetter = ExtensionPrefix + "dead_letter_subject"
	// MetadataSubjectOrder, if "true", limits the consumer to one message in flight per subject.
	MetadataSubjectOrder = ExtensionPrefix + "order_per_subject"
	// MetadataNakBackOff, if "true", delays the redelivery after a plain NAK by the consumer's back-off.
	MetadataNakBackOff = ExtensionPrefix + "nak_backoff"
)

// DeadLetterSubject returns the dead-letter subject of the consumer, or "" if it has none.
func (c *ConsumerConfig) DeadLetterSubject() string { return c.Metadata[MetadataDeadLetter] }

// OrdersPerSubject reports whether at most one message per subject may be in flight.
func (c *ConsumerConfig) OrdersPerSubject() bool { return c.Metadata[MetadataSubjectOrder] == "true" }

// NakBacksOff reports whether a NAK without a delay follows the back-off.
func (c *ConsumerConfig) NakBacksOff() bool { return c.Metadata[MetadataNakBackOff] == "true" }
