package auth

import (
	"slices"
	"strings"

	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/model/subject"
)

// storedReads is what the permissions of a user without check_reads say about stored messages.
type storedReads struct {
	// subscriber is nil if the subscribe rules restrict no stream. client has the same rules for a connection that is no leaf link.
	subscriber, client *readrules.Subscriber
	// consumers are those that the publish rules name.
	consumers []namedConsumer
	// grantsInboxes is set if an allowed entry spells out that the user may subscribe to the inboxes of all clients.
	grantsInboxes bool
}

// namedConsumer is a consumer whose name is a literal token of a publish rule. stream may be "*".
type namedConsumer struct {
	stream, name string
	// infoOnly is set if the rule allows only the consumer's information, which grants no message.
	infoOnly bool
}

func (c namedConsumer) is(stream, name []byte) bool {
	return c.name == string(name) && (c.stream == "*" || c.stream == string(stream))
}

// newStoredReads must get the configured rules only. The implied ones are not the operator's word about a stream.
func newStoredReads(publishAllow, subscribeAllow, subscribeDeny []rule) (s storedReads) {
	var allow, deny, inboxes []string
	for _, r := range subscribeAllow {
		// Every reader needs an inbox, so that entry says nothing about what the user may read.
		if strings.HasPrefix(r.pattern, "_INBOX") {
			s.grantsInboxes = s.grantsInboxes || coversAllInboxes(r.pattern)
			inboxes = append(inboxes, r.pattern)
		} else {
			allow = append(allow, r.pattern)
		}
	}
	for _, r := range subscribeDeny {
		if r.queue == "" {
			deny = append(deny, r.pattern)
		}
	}
	s.subscriber = readrules.NewSubscriber(allow, deny, grantsIn(publishAllow))
	if s.subscriber == nil {
		return s
	}

	s.client = s.subscriber.OfClient(inboxes)
	for _, r := range publishAllow {
		s.consumers = append(s.consumers, consumersIn(r.pattern)...)
	}
	return s
}

const consumerInfo = "$JS.API.CONSUMER.INFO.*.*"

// consumerSubjects are the subjects with which a worker declares or uses a consumer. at is the index of the token with the stream's name,
// which the consumer's name follows.
var consumerSubjects = [...]struct {
	pattern string
	at      int
}{
	{consumerInfo, 4},
	{"$JS.API.CONSUMER.MSG.NEXT.*.*", 5},
	{"$JS.API.CONSUMER.CREATE.*.*", 4},
	{"$JS.API.CONSUMER.CREATE.*.*.>", 4},
	{"$JS.API.CONSUMER.DURABLE.CREATE.*.*", 5},
	{"$JS.ACK.*.*.*.*.*.*.*", 2},
	{"$JS.ACK.*.*.*.*.*.*.*.*.>", 4},
}

// consumersIn returns the consumers that a publish rule names.
func consumersIn(pattern string) (named []namedConsumer) {
	if call := jsapi.ParseCall([]byte(pattern)); call.HasDomain() {
		pattern = string(call.AppendLocal(nil))
	}
	tokens := subject.Tokenize(pattern)
	for _, form := range consumerSubjects {
		if len(tokens) < form.at+2 || !subject.Overlaps(pattern, form.pattern) || subject.HasWildcard(tokens[form.at+1]) {
			continue
		}
		// In a rule such as "$JS.API.*.*.*.ORDERS", the last token is the name of a stream, although it has the place of a consumer's.
		ambiguous := tokens[form.at] == "*" && (tokens[1] == "ACK" || slices.Contains(tokens[:form.at], "*"))
		if !ambiguous {
			named = append(named, namedConsumer{stream: tokens[form.at], name: tokens[form.at+1], infoOnly: form.pattern == consumerInfo})
		}
	}
	return named
}

// Subscriber returns the rules that restrict the streams whose subjects they mention. It returns nil if there are none, or if Reads
// restricts all streams. p may be nil.
func (p *Permissions) Subscriber() *readrules.Subscriber {
	if p == nil || p.reads != nil {
		return nil
	}
	return p.stored.subscriber
}

// ClientSubscriber is Subscriber for a connection that is no leaf link, whose allow list also binds by subject.
func (p *Permissions) ClientSubscriber() *readrules.Subscriber {
	if p.Subscriber() == nil {
		return nil
	}
	return p.stored.client
}

// NamesConsumer reports whether a publish rule of a user with a Subscriber grants a consumer by its name.
func (p *Permissions) NamesConsumer(stream, name []byte) bool {
	return slices.ContainsFunc(p.stored.consumers, func(c namedConsumer) bool { return !c.infoOnly && c.is(stream, name) })
}

// ShowsConsumer is NamesConsumer for the consumer's information, which a client needs in order to bind to a push consumer.
func (p *Permissions) ShowsConsumer(stream, name []byte) bool {
	return slices.ContainsFunc(p.stored.consumers, func(c namedConsumer) bool { return c.is(stream, name) })
}

// Overhears reports whether a subscription would show a user who is denied data what other clients read, although no rule says that it may.
func (p *Permissions) Overhears(pattern string) bool {
	if !p.Subscriber().DeniesData() || p.stored.grantsInboxes {
		return false
	}
	// The responses to the clients of an importing account pass through _R_.
	return coversAllInboxes(pattern) || strings.HasPrefix(pattern, "_R_.") && subject.HasWildcard(pattern)
}
