package access

import (
	"strconv"

	"weir/model/rights"
)

// Reason says which kind of rule has refused a message.
type Reason uint8

// The reasons.
const (
	// ForbiddenSubject means that the user may not publish to the subject.
	ForbiddenSubject Reason = iota
	// ReservedReply means that no client may name the reply subject.
	ReservedReply
	// NamesForbiddenSubject means that the server would publish or subscribe for the user where the user may not.
	NamesForbiddenSubject
	// EvadesReadCheck means that a user with check_reads would get around the check of the stream's leader.
	EvadesReadCheck
	// LacksRight means that a header field or an ack needs a right that the user lacks.
	LacksRight
)

// Refusal says why a message is not admitted.
type Refusal struct {
	Reason Reason
	// Violation is the error for the connection, in the words of nats-server.
	Violation string
	// Rule explains a refusal that the configured permissions do not show, or is "".
	Rule string
	// Need is the missing right. It is set only with LacksRight.
	Need *rights.Need
}

// lacking returns the refusal of a message on a subject whose sender lacks a right.
func lacking(need *rights.Need, to []byte) *Refusal {
	r := &Refusal{Reason: LacksRight, Rule: need.Rule(), Need: need}
	switch need.Right {
	case rights.Read:
		r.Violation = SubscribeViolation(need.Subject)
	case rights.Write, rights.Cancel, rights.Ack:
		r.Violation = PublishViolation(need.Subject)
	default:
		r.Violation = PublishViolation(to)
	}
	return r
}

// PublishViolation returns the error for a forbidden publish.
func PublishViolation(to []byte) string {
	return "Permissions Violation for Publish to " + strconv.Quote(string(to))
}

// SubscribeViolation returns the error for a forbidden subscription.
func SubscribeViolation(pattern []byte) string {
	return "Permissions Violation for Subscription to " + strconv.Quote(string(pattern))
}

func replyViolation(reply []byte) string {
	return "Permissions Violation for Publish with Reply of " + strconv.Quote(string(reply))
}
