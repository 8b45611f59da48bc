package violations

import "fmt"

// Rule is a rule of access that holds whatever the permissions say. Its text is for the log, and gives the reason and the remedy.
type Rule string

// The rules.
const (
	ReplyIsRequest Rule = "a reply subject or response topic must not lead to a request, because the response would run with the rights " +
		"of the responder; let the requester use an inbox, and make that request itself"
	DestinationIsRequest Rule = "the destination of a consumer, of republish or of a snapshot must not be a request, because it would run " +
		"with the rights of the server; choose another destination"
	ForgedHeartbeat Rule = "only a consumer's heartbeat may have the header field Nats-Consumer-Stalled, because client libraries publish " +
		"to the subject in it; let the publisher use another name for its field"
	LoginIsSecret Rule = "a login that is not encrypted reaches no stream and passes no export, because it shows credentials; " +
		"set xkey for the authorization callout, or narrow the subjects of the stream or export"
	FieldsExceedImport Rule = "the rollup or schedule of a message from another account would affect subjects that its publisher may not use, " +
		"so the stream gets the message without those header fields; capture the import in a stream of its own, " +
		"or let the publisher leave these header fields out"
	AckExceedsImport Rule = "the ack +NXT does not pass an import unless its sender may pull from the exporter's consumer; " +
		"import and permit that pull request, or, if the ack is meant for another stream of the same name, narrow the import of acks"
	RequesterCouldAnswer Rule = "a user with allow_responses could answer its own request beyond a leaf connection, " +
		"and so publish to the reply subject; use an inbox that begins with _INBOX, or let the user publish to the reply subject"
	DeliveryNotAllowed Rule = "a running consumer delivers a subject that its user may not subscribe to, so the user does not get the message; " +
		"allow the subject, give the consumer a filter, or name the consumer in a publish rule"
	ReplyIsStored Rule = "the reply subject or response topic of an imported message must not lead into a stream or an imported service, " +
		"because its publisher may not publish there; let the publisher use an inbox, or export that subject back to it, as it is after any mapping"
	ReplyIsStoredBeyondLink Rule = "a reply subject or response topic must not lead into a stream or an imported service on the other side " +
		"of a leaf connection, because its requester may not publish there; let the requester use an inbox, or allow it to publish to the subject"
	ReplyIsRespelled Rule = "a reply subject must not lead into a stream only after its translation into an MQTT topic, because no " +
		"permission has been checked for the result; let the publisher use an inbox, or write the subject with dots in place of slashes"
	LoginsNeedAuthUser Rule = "only the auth_users of an authorization callout may see and answer logins; let the service log in as one of them"
)

// Withheld returns the line for a rule that has removed something from the traffic of an account.
func Withheld(rule Rule, account, subject string) string {
	return fmt.Sprintf("Access Violation - Account %.256q - Subject %.256q - %s (logged once an hour)", account, subject, rule)
}

// Unlisted returns the line for a read that succeeds only until the upgrade is finalized.
func Unlisted(account, user, stream, entry string) string {
	return fmt.Sprintf("Account %.256q - User %.256q - Stream %.256q - the user reads %.256q, which its subscribe permissions do not allow; "+
		"add an entry for that before the upgrade is finalized, or the read will be refused (logged once an hour)", account, user, stream, entry)
}
