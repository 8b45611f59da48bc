package session

import (
	"fmt"
	"strings"

	"weir/node/auth"
	"weir/node/event"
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

// vetPermissions warns of a misspelled entry in permissions that come from a JWT. Those of the configuration are vetted when it is loaded.
func (s *Session) vetPermissions() {
	identity := &s.identity
	signed := identity.Issuer != "" || identity.Delegated
	if !signed || identity.Permissions == nil {
		return
	}
	config := identity.Permissions.Config()
	warning := auth.UnknownEntry(config.Publish, config.Subscribe)
	if warning != "" && s.step.PermissionWarnings.Due(s.step.Mono, identity.Account, identity.User) {
		s.step.Log(event.Warn, violations.Client(s.Describe())+" - "+warning)
	}
}
