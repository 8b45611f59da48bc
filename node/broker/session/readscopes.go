package session

import (
	"bytes"

	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/node/broker/subs"
)

// The leader holds a consumer to the user's allow list only when the user creates it or pulls from it. A push consumer then runs without
// further requests, while a reload can narrow the list and the stream can gain subjects. So the session repeats the leader's decision for
// each delivery to an inbox.

// readScopesMax is the number of consumers at which readScopes starts over.
const readScopesMax = 1024

// readScopes remembers which rules restrict the consumers that deliver to one connection, so that a delivery compares no configurations.
// The zero value is empty. It must be reset when the permissions change.
type readScopes struct {
	// rules is keyed by jsapi.AckPrefix. A nil value means that the user may read all of the consumer's messages.
	rules map[string]*readrules.Rules
	// catalogIndex is the state of the catalog for which rules is valid.
	catalogIndex uint64
}

// outsideAllowList reports whether a consumer's delivery shows a subject that the user's allow list excludes from its stream.
func (p *policy) outsideAllowList(m *subs.Message) bool {
	// An allowed subject that is no inbox is the operator's grant of what is delivered there. The catalog describes neither the streams of
	// other accounts nor those beyond a leaf connection, even if they have the same name.
	if !bytes.HasPrefix(m.To, inboxPrefix) || m.Exported || len(m.Origin) > 0 || !p.subscriber.ListsAllowed() {
		return false
	}
	consumer := jsapi.AckPrefix(m.Reply)
	if consumer == nil {
		return false
	}

	scopes := &p.scopes
	if index := p.host.CatalogIndex(); scopes.rules == nil || scopes.catalogIndex != index || len(scopes.rules) >= readScopesMax {
		*scopes = readScopes{rules: map[string]*readrules.Rules{}, catalogIndex: index}
	}
	rules, known := scopes.rules[string(consumer)]
	if !known {
		ack, valid := jsapi.ParseAckReply(string(m.Reply))
		if valid && !p.permissions.ShowsConsumer([]byte(ack.Stream), []byte(ack.Consumer)) {
			rules = p.host.ReadRules(p.account, ack.Stream, p.subscriber)
		}
		scopes.rules[string(consumer)] = rules
	}
	return rules != nil && !readrules.Permits(rules, m.Subject)
}
