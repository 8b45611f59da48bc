// Package mistakes shows seven common mistakes of JetStream applications. Each file has a wrong function beside its corrected form, and
// properties_test.go has the properties that tell the two apart.
//
//   - retry.go: A publisher retries without a message ID. Give all attempts the same ID.
//   - timeout.go: A timeout is taken to mean "not stored". Retry, or report an unknown outcome.
//   - redelivery.go: A worker applies a redelivered message again. Store the message's ID together with its effect.
//   - ack.go: A worker acks before it stores its result. Send the ack last.
//   - outbox.go: An outbox marks an event as sent before it publishes the event. Publish first, with an ID from the database.
//   - lease.go: The holder of a lease writes after it has expired. Check a fencing token in each write.
//   - reconnect.go: A client gives up reconnecting during an outage. Set nats.MaxReconnects(-1).
//
// To see a property fail, with its shrunk counterexample, pass the flag -show:
//
//	go test ./examples/mistakes -run TestRedelivery/wrong -show
package mistakes
