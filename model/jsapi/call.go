package jsapi

import "bytes"

// A client reaches the API of its own server under "$JS.API.", and that of any domain under "$JS.DOMAIN.API.". Permissions, imports and
// refusals must all agree on what such a subject addresses, because a difference between two of them is a way around a permission.

// CallKind is a kind of request. Only the kinds that some code outside the API tells apart have a name of their own.
type CallKind string

// The kinds.
const (
	// NoCall is any subject outside the API. That includes acks and flow control; see IsAck and IsFlowControl.
	NoCall CallKind = ""
	// CallBucket is a publish to a bucket of a domain, such as "$JS.hub.API.$KV.config.key". It is no request.
	CallBucket CallKind = "publish to a bucket"
	// CallOther is any other request, even one that the API does not have.
	CallOther CallKind = "other request"

	CallPull           CallKind = "pull"
	CallDirectGet      CallKind = "direct get"
	CallGet            CallKind = "get"
	CallConsumerInfo   CallKind = "consumer info"
	CallConsumerCreate CallKind = "consumer create"
	CallConsumerReset  CallKind = "consumer reset"
	CallStreamCreate   CallKind = "stream create"
	CallStreamUpdate   CallKind = "stream update"
	CallPurge          CallKind = "purge"
	CallSnapshot       CallKind = "snapshot"
	CallRestore        CallKind = "restore"
)

const apiPrefix = "$JS.API."

// callForms has the words that begin each kind, the most frequent first. The name of a stream follows them.
var callForms = [...]struct {
	words string
	kind  CallKind
	// namesConsumer is set if the token after the stream is the name of a consumer.
	namesConsumer bool
}{
	{words: "CONSUMER.MSG.NEXT.", kind: CallPull, namesConsumer: true},
	{words: "DIRECT.GET.", kind: CallDirectGet},
	{words: "STREAM.MSG.GET.", kind: CallGet},
	{words: "CONSUMER.INFO.", kind: CallConsumerInfo, namesConsumer: true},
	{words: "CONSUMER.CREATE.", kind: CallConsumerCreate, namesConsumer: true},
	{words: "CONSUMER.DURABLE.CREATE.", kind: CallConsumerCreate, namesConsumer: true},
	{words: "CONSUMER.RESET.", kind: CallConsumerReset, namesConsumer: true},
	{words: "STREAM.CREATE.", kind: CallStreamCreate},
	{words: "STREAM.UPDATE.", kind: CallStreamUpdate},
	{words: "STREAM.PURGE.", kind: CallPurge},
	{words: "STREAM.SNAPSHOT.", kind: CallSnapshot},
	{words: "STREAM.RESTORE.", kind: CallRestore},
}

// Call is what a subject of the JetStream API addresses. Its slices alias the subject, and are empty where the subject names nothing.
//
// For example, "$JS.hub.API.CONSUMER.CREATE.ORDERS.packers.orders.new" is a CallConsumerCreate with the Prefix "$JS.hub.API.", the Stream
// "ORDERS", the Consumer "packers" and the Tail "orders.new".
type Call struct {
	Kind CallKind
	// Prefix is the part of the subject that names a domain.
	Prefix []byte
	// Stream, Consumer and Tail are set only for the requests that have a kind of their own. Tail is a filter, or the subject of a direct get.
	Stream, Consumer, Tail []byte
	// rest follows "API." in the subject.
	rest []byte
}

// ParseCall takes a subject or a pattern apart, and allocates nothing. It does not check names or the number of tokens, which the API does.
//
// A domain may have any name, so a third token "API" always makes the second token a domain, even in the ack of a stream named API.
func ParseCall(subject []byte) (c Call) {
	if !hasPrefix(subject, "$JS.") {
		return c
	}

	_, afterDomain, _ := bytes.Cut(subject[len("$JS."):], []byte("."))
	switch {
	case hasPrefix(afterDomain, "API."):
		c.rest = afterDomain[len("API."):]
		c.Prefix = subject[:len(subject)-len(c.rest)]
	case hasPrefix(subject, apiPrefix):
		c.rest = afterDomain
	default:
		return c
	}

	if c.HasDomain() && (hasPrefix(c.rest, "$KV.") || hasPrefix(c.rest, "$OBJ.")) {
		c.Kind = CallBucket
		return c
	}

	c.Kind = CallOther
	for i := range callForms {
		if form := &callForms[i]; hasPrefix(c.rest, form.words) {
			c.Kind = form.kind
			c.Stream, c.Tail, _ = bytes.Cut(c.rest[len(form.words):], []byte("."))
			if form.namesConsumer {
				c.Consumer, c.Tail, _ = bytes.Cut(c.Tail, []byte("."))
			}
			break
		}
	}
	return c
}

// IsAPI reports whether the subject is a request to the API of any domain.
func (c *Call) IsAPI() bool { return c.Kind != NoCall && c.Kind != CallBucket }

// HasDomain reports whether the subject names a domain.
func (c *Call) HasDomain() bool { return len(c.Prefix) > 0 }

// AppendLocal appends the subject as it is without a domain: "$JS.hub.API.INFO" becomes "$JS.API.INFO", and "$JS.hub.API.$KV.config.key"
// becomes "$KV.config.key". For NoCall it appends nothing.
func (c *Call) AppendLocal(dst []byte) []byte {
	if c.IsAPI() {
		dst = append(dst, apiPrefix...)
	}
	return append(dst, c.rest...)
}

// ResponseType returns the type of the response to a request whose body can name subjects, and "" for any other kind.
func (k CallKind) ResponseType() string {
	switch k {
	case CallConsumerCreate:
		return TypeConsumerCreate
	case CallStreamCreate:
		return TypeStreamCreate
	case CallStreamUpdate:
		return TypeStreamUpdate
	case CallSnapshot:
		return TypeStreamSnapshot
	case CallRestore:
		return TypeStreamRestore
	default:
		return ""
	}
}

// IsJetStream reports whether a subject begins with "$JS.", as those of the API, of acks, of flow control and of advisories do.
func IsJetStream(subject []byte) bool { return hasPrefix(subject, "$JS.") }
