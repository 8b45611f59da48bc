// Package jetstream is the JetStream half of a server. It takes publishes, acks and API requests from the broker, proposes them to the Raft
// groups of package multiraft, and carries out the effects of applied entries: PubAcks, responses, deliveries, copies and advisories.
package jetstream
