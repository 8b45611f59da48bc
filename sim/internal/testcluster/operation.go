package testcluster

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"weir/model/header"
	"weir/model/jsapi"
)

// Operation names what an application does with a message, without its payload and its sequence numbers, so that the name is the same in
// every run. It is zero for a message that only a client library cares about.
type Operation struct {
	// Verb is one of these:
	//
	//	publish, reply            to a subject or an MQTT topic; a reply has the subject of its request, if that is known
	//	put, delete               a key, as BUCKET.key
	//	get                       a key, the last message on a subject, or another message of a stream
	//	receive                   from STREAM.consumer, or on a subject or topic
	//	ack, nak, term, progress  for STREAM.consumer, or for a topic
	//	call                      any other request of the JetStream API
	Verb    string
	Subject string
	// Headers has the sorted names of a write's headers, joined by "+". They tell apart the places in a program that write to one subject.
	Headers string
}

// String returns the verb and the subject.
func (o Operation) String() string { return strings.TrimSuffix(o.Verb+" "+o.Subject, " ") }

// WithHeaders is String with the headers.
func (o Operation) WithHeaders() string {
	if o.Headers == "" {
		return o.String() + " without headers"
	}
	return o.String() + " with " + o.Headers
}

// Writes reports whether the operation publishes a message or changes a key.
func (o Operation) Writes() bool { return o.Verb == "publish" || o.Verb == "put" || o.Verb == "delete" }

// Token matches a token of a subject, of an MQTT topic, or of the name of an operation.
var Token = regexp.MustCompile(`[^./ ]+`)

// Fits reports whether a value of Aim.Operation selects the operation.
func (o Operation) Fits(pattern string) bool {
	if verb, _, hasSubject := strings.Cut(pattern, " "); verb != o.Verb || !hasSubject {
		return verb == o.Verb
	}
	tokens := Token.FindAllString(o.String(), -1)
	fits := func(wanted string) bool {
		return slices.EqualFunc(Token.FindAllString(wanted, -1), tokens, func(want, token string) bool { return want == "*" || want == token })
	}
	if fits(pattern) { // an MQTT topic may have blanks, and so look as if it named headers
		return true
	}
	bare, headers := CutHeaders(pattern)
	return o.WithHeaders() == o.String()+headers && fits(bare)
}

// headerSuffix matches what WithHeaders adds to String.
var headerSuffix = regexp.MustCompile(` (with \S+|without headers)$`)

// CutHeaders splits a value of Aim.Operation into the verb with its subject, and the words that name headers. Those begin with a blank, or
// are "".
func CutHeaders(pattern string) (bare, headers string) {
	headers = headerSuffix.FindString(pattern)
	return strings.TrimSuffix(pattern, headers), headers
}

// isInbox reports whether a subject is one that a client library or a service import has made up for replies.
func isInbox(subject string) bool {
	return strings.HasPrefix(subject, "_INBOX") || strings.HasPrefix(subject, "_R_.")
}

// operationOf names what a NATS client publishes.
func operationOf(m natsMessage) Operation {
	if acked, ok := jsapi.ParseAckReply(m.subject); ok {
		verb, _, _ := strings.Cut(ackName(m.payload), " ")
		return Operation{Verb: verb, Subject: acked.Stream + "." + acked.Consumer}
	}

	subject, isAPI := cutAPI(m.subject)
	key, isKey := strings.CutPrefix(subject, "$KV.")
	target, isRead := cutRead(subject)
	switch {
	case isKey && m.field("KV-Operation") != "":
		return Operation{"delete", key, headerNames(m)}
	case isKey:
		return Operation{"put", key, headerNames(m)}
	case isAPI && isRead:
		get := parseRead(target, m.payload)
		return Operation{Verb: "get", Subject: strings.TrimPrefix(cmp.Or(get.Last, get.stream), "$KV.")}
	case isAPI && strings.HasPrefix(subject, pullPrefix), strings.HasPrefix(subject, "$JS.FC."):
		return Operation{}
	case isAPI:
		return Operation{Verb: "call", Subject: subject}
	case isInbox(subject):
		return Operation{Verb: "reply"}
	}
	return Operation{"publish", subject, headerNames(m)}
}

func headerNames(m natsMessage) string {
	var names []string
	for name := range header.Fields(m.header) {
		names = append(names, string(name))
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), "+")
}
