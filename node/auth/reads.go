package auth

import (
	"errors"
	"fmt"
	"slices"

	"weir/model/readrules"
	"weir/model/subject"
)

// UncheckedReads, as an entry of the denied subscriptions, has the effect of PermissionsConfig.CheckReads. A JWT has no field for that. A
// tag would not do, because the holder of a scoped signing key could leave it out.
const UncheckedReads = "$WEIR.UNCHECKED_READS"

// ErrCheckReads is wrapped by the errors for permissions under which reads cannot be checked.
var ErrCheckReads = errors.New("check_reads")

// serverTraffic are the subjects on which requests, advisories and the copies between servers show other users' messages.
var serverTraffic = []string{"$JS.>", "$JSC.>", "$MQTT.>", "_R_.>"}

// Reads returns the rules for reading stored messages, or nil if the user's reads are not checked. p may be nil.
func (p *Permissions) Reads() *readrules.Rules {
	if p == nil {
		return nil
	}
	return p.reads
}

// checkReads derives the rules for reading from the rules for subscribing, and denies subscriptions to serverTraffic.
func (p *Permissions) checkReads() error {
	var allow, deny []string
	for _, r := range p.subscribeAllow.entries {
		if coversAllInboxes(r.pattern) {
			return fmt.Errorf("%w: a subscription to %q would receive what other users read; allow an inbox prefix of this user's own "+
				`instead, such as "_INBOX_alice.>", and set that prefix in its client (--inbox-prefix)`, ErrCheckReads, r.pattern)
		}
		ofServers := slices.ContainsFunc(serverTraffic, func(traffic string) bool { return subject.Subset(r.pattern, traffic) })
		if r.queue == "" && !ofServers {
			allow = append(allow, r.pattern)
		}
	}
	if len(allow) == 0 {
		return fmt.Errorf("%w: list the subjects that the user may subscribe to, including an inbox prefix of its own", ErrCheckReads)
	}
	for _, r := range p.subscribeDeny.entries {
		if r.pattern != UncheckedReads {
			deny = append(deny, r.pattern)
		}
	}

	reads, err := readrules.New(allow, deny)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrCheckReads, err)
	}
	p.reads = reads
	for _, pattern := range serverTraffic {
		// Each deny rule costs time at every delivery, so there is none for subjects that are not allowed anyway.
		if p.MaySubscribeAny(pattern) {
			p.denySubscribing(rule{pattern: pattern, implied: true})
		}
	}
	return nil
}

// coversAllInboxes reports whether a pattern allows every second token under _INBOX. That token is what tells clients' inboxes apart.
func coversAllInboxes(pattern string) bool {
	inboxes, overlaps := subject.Intersection(pattern, "_INBOX.>")
	return overlaps && subject.HasWildcard(subject.Token(inboxes, 1))
}

// loginError returns the reason for refusing a JWT whose permissions are invalid. Only the errors of check_reads name a remedy.
func loginError(invalid error) error {
	if errors.Is(invalid, ErrCheckReads) {
		return fmt.Errorf("%w: %w", errJWT, invalid)
	}
	return errJWT
}
