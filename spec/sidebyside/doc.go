// Package sidebyside holds tests that run the reference server and Weir next to each other in one process, in virtual time.
//
// Both get the same bytes from the same clients at the same instant; what they send is compared message by message and field by
// field. The reference server runs in a bubble of testing/synctest, so that hours pass in milliseconds and a step ends exactly when
// nothing is under way any more. Sequences of requests are random; one that fails is reduced to a short one.
//
//	SIDE_BY_SIDE=10000 go test -C spec/sidebyside -run Alike -v                # the long version
//	SIDE_BY_SIDE=1 SIDE_BY_SIDE_FROM=N go test -C spec/sidebyside -run Sequences   # sequence N alone
//
// This directory is a module of its own, because nothing else may require nats-server. It also has the comparison of the two parsers of
// configuration files, and the launcher, through which the tests of other packages run nats-server as a process.
//
// Where Weir differs on purpose is written down in differences_test.go, each with its reason and a test of its own.
//
// docs/differences.md has the differences that could break a program. These others are outside the scripts, and break none. A reload can
// change more options, and tells clients of a new max_payload. The counters of accounts are published every 10 seconds instead of 30, and
// /subsz does not list the server's own subscriptions. A trace shows a stream at the publisher's server. A restored consumer keeps its
// pending messages. MQTT accepts more characters in topics and client ids, and sets the DUP flag only on a repetition.
//
// These differences break no program either. A schedule whose time has passed fires at once, not after 250 ms. The total of a counter can
// make its stored message exceed a small max_payload, and such a message crosses no leaf connection. An account without JetStream gets
// error 10039 even while it has a leaf connection. With a callout, a client that sends no CONNECT is refused, and the service is asked even
// about a configured user whose account has no room for another connection. Streams follow a renamed cluster without a change of their
// placement. Only a server with a replica reports nointerest in a trace. MQTT sends no topic aliases.
//
// unasked_test.go and objects_test.go test the rule that lets every client library work unchanged, on one server and on three: unless a
// client asks for an extension, Weir sends only the fields, headers and statuses that the reference server knows, and calls that all
// succeed leave the same data.
package sidebyside
