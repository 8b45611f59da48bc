package auth

import (
	"fmt"
	"slices"
	"strings"

	"weir/model/subject"
)

// This file finds valid permissions that leave reads unprotected, although their author has meant to protect them.

// UnknownEntry returns a warning about the first entry under $WEIR. that turns nothing on, or "".
func UnknownEntry(publish, subscribe Rules) string {
	const prefix = "$WEIR."
	for _, entries := range [...][]string{subscribe.Deny, subscribe.Allow, publish.Deny, publish.Allow} {
		for _, entry := range entries {
			reserved := len(entry) >= len(prefix) && strings.EqualFold(entry[:len(prefix)], prefix)
			// Tools can deny a subject for publishing and subscribing at once, so a second mention is no mistake.
			effective := entry == UncheckedReads && slices.Contains(subscribe.Deny, entry)
			if reserved && !effective {
				return fmt.Sprintf("the permission entry %.256q does not turn on checked reads; for that, deny subscriptions to exactly %q",
					entry, UncheckedReads)
			}
		}
	}
	return ""
}

// inbox is a pattern on which a checked user receives what it reads.
type inbox struct {
	user    *User
	pattern string
}

// SharedInboxes returns up to limit warnings about checked users whose inboxes overlap, although they may read different messages. The users
// must be of one account.
func SharedInboxes(users []User, limit int) (warnings []string) {
	inboxes := distinctInboxes(users)
	// Two patterns overlap only if the literal start of one begins with that of the other. In this order they are neighbours, which saves
	// comparing all pairs among thousands of users.
	slices.SortStableFunc(inboxes, func(a, b inbox) int { return strings.Compare(a.literalStart(), b.literalStart()) })

	for i, a := range inboxes {
		start := a.literalStart()
		for _, b := range inboxes[i+1:] {
			if !strings.HasPrefix(b.pattern, start) || len(warnings) == limit {
				break
			}
			shared, overlaps := subject.Intersection(a.pattern, b.pattern)
			if overlaps && a.user != b.user && a.user.Permissions.MaySubscribeAny(shared) && b.user.Permissions.MaySubscribeAny(shared) {
				warnings = append(warnings, fmt.Sprintf("users %q and %q have check_reads with different rules, but may share the inboxes %q, "+
					"where one would receive what the other reads; give each an inbox prefix of its own", a.user.Name, b.user.Name, shared))
			}
		}
	}
	return warnings
}

func (i inbox) literalStart() string {
	if end := strings.IndexAny(i.pattern, "*>"); end >= 0 {
		return i.pattern[:end]
	}
	return i.pattern
}

// distinctInboxes returns the inboxes of the checked users. Users with the same rules have no secrets from each other, so the first of them
// stands for all.
func distinctInboxes(users []User) (inboxes []inbox) {
	seen := map[string]bool{}
	for i := range users {
		p := users[i].Permissions
		if p.Reads() == nil {
			continue
		}
		rules := strings.Join(slices.Sorted(strings.FieldsSeq(p.reads.String())), " ")
		if seen[rules] {
			continue
		}
		seen[rules] = true
		for _, pattern := range p.inboxPatterns() {
			inboxes = append(inboxes, inbox{user: &users[i], pattern: pattern})
		}
	}
	return inboxes
}

// inboxPatterns returns the allowed subscriptions that begin with _INBOX. A client may choose any other prefix, but that can be told from
// shared data only if no other entry could be the inbox.
func (p *Permissions) inboxPatterns() []string {
	var named, possible []string
	for _, r := range p.subscribeAllow.entries {
		switch {
		case strings.HasPrefix(r.pattern, "_INBOX"):
			named = append(named, r.pattern)
		case r.pattern[0] != '$' && subject.HasWildcard(r.pattern):
			possible = append(possible, r.pattern)
		}
	}
	if len(named) == 0 && len(possible) == 1 {
		return possible
	}
	return named
}
