package session

import (
	"fmt"
	"strings"

	"weir/node/internal/violations"
)

// logWordings translates the start of an error for a client into the words of nats-server's log, which operators search for.
var logWordings = [...]struct{ told, logged string }{
	{"Permissions Violation for Publish to ", "Publish Violation - Subject "},
	{"Permissions Violation for Publish with Reply of ", "Publish Violation - Reply "},
	{"Permissions Violation for Subscription to ", "Subscription Violation - Subject "},
}

// reportViolation sends the client the error for a permission violation, and reports the violation to the operator. detail is only
// for the log, and may be "".
func (s *Session) reportViolation(text, detail string) {
	s.sendErr(text)
	s.step.Violated(uint64(s.params.ID), func() string {
		line := fmt.Sprintf("%s - %.512s", violations.Client(s.Describe()), logWording(text))
		if detail != "" {
			line += " - " + detail
		}
		return line
	})
}

func logWording(text string) string {
	for _, wording := range logWordings {
		if rest, found := strings.CutPrefix(text, wording.told); found {
			return wording.logged + rest
		}
	}
	return text
}
