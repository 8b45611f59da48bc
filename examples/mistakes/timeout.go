package mistakes

import (
	"context"

	"github.com/nats-io/nats.go/jetstream"
)

// Outcome is what a shop tells its customer about a payment.
type Outcome string

// The outcomes of a payment.
const (
	Accepted Outcome = "accepted"
	Declined Outcome = "declined"
	Unknown  Outcome = "unknown"
)

// PayOrDecline is wrong. A publish that timed out may have been stored, and then the customer is charged for a declined payment.
func PayOrDecline(ctx context.Context, js jetstream.JetStream, payment string) Outcome {
	if _, err := js.Publish(ctx, "PAYMENTS", []byte(payment), jetstream.WithMsgID(payment)); err != nil {
		return Declined
	}
	return Accepted
}

// Pay repeats the publish until it has an answer. If the context ends first, it says that the outcome is unknown.
func Pay(ctx context.Context, js jetstream.JetStream, payment string) Outcome {
	if err := Send(ctx, js, "PAYMENTS", payment); err != nil {
		return Unknown
	}
	return Accepted
}
