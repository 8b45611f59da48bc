// Package access owns the permissions of a connection, whether that is a NATS client, an MQTT client or a leaf node.
//
// A message can do more than reach the subscribers of its subject. Its reply subject, its header and the body of an API request can each
// make the server publish, read or remove something. [Policy.Admit] is the one list of the rules for a publish, and [Policy.Shows] is the
// one list of the rules for a delivery. A new rule belongs in one of them, and then holds for every protocol. Where a protocol differs, a
// branch on [Protocol] gives the reason. Package session only words the refusals. Messages between local clients can bypass both lists, so
// [Policy.AdmitsUnchanged] and [Policy.ShowsAll] must report false wherever a new rule could apply.
//
// A Policy is made of five parts, each in a file of its own:
//
//   - user says which subjects the configured rules allow.
//   - responder has the rights that allow_responses grants.
//   - replyGuard keeps responses out of the streams beyond a leaf connection.
//   - reader keeps stored messages from a user whose subscribe rules forbid them.
//   - checkedReader does the same for a user with check_reads, in every stream.
package access

import (
	"weir/model/consumer"
	"weir/model/readrules"
	"weir/node/auth"
	"weir/node/broker/subs"
	"weir/node/internal/step"
	"weir/spec/ident"
)

//go:generate go tool stringer -type=Protocol,Reason,replyVerdict -output=enum_string.go

// Host is what a Policy needs to know of an account beyond its subscriptions.
type Host interface {
	// Maps reports whether a subject mapping of an account matches a subject.
	Maps(account string, to []byte) bool
	// ReadRules returns what a user's subscribe rules allow in a stream, or nil if they do not restrict it or this server does not know it.
	// The result holds until CatalogIndex changes.
	ReadRules(account, stream string, subscriber *readrules.Subscriber) *readrules.Rules
	CatalogIndex() uint64
	// RulesScale returns the argument of readrules.Subscriber.AtScale, which is 0 outside of simulations.
	RulesScale() consumer.Scale
	// AllowListsBind reports whether rules.AllowListsBindBySubject is in force in this cluster. It always is if no server has JetStream.
	AllowListsBind() bool
	// CannotCheckReads returns why the leaders of an account's streams might ignore the rules of a checked user, or "".
	CannotCheckReads(account string) string
}

// Client is implemented by the receivers of the subscriptions of NATS and MQTT clients.
type Client interface {
	// ClientUser returns the name of the client's user.
	ClientUser() string
}

// Protocol is what the other side of a connection speaks.
type Protocol uint8

// The protocols.
const (
	NATSClient Protocol = iota
	// LeafNode is a server, which makes requests for its own clients.
	LeafNode
	MQTTClient
)

// Connection describes the connection of a Policy.
type Connection struct {
	Step *step.Context
	Host Host
	ID   ident.Conn
	// Identity must stay valid as long as the Policy. It may change within its account.
	Identity *auth.Identity
	// Table has the subscriptions of the account.
	Table    *subs.Table
	Protocol Protocol
	// System is set in the system account.
	System bool
}
