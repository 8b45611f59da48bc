package subs

import (
	"bytes"
	"math"
	"slices"
	"strings"

	"weir/model/subject"
)

// A responder publishes with its own permissions, so a requester must not name a reply subject that a stream captures unless it may publish
// there itself. Its server knows the streams of its own cluster. But the interest of a leaf connection does not show whether a stream or a
// mere listener is behind it, and refusing a request for a listener would break services beside a debugging subscriber.
//
// So Weir servers tell each other. Beside its interest in "refunds.>", a server with such a stream announces "$STORED.refunds.>". That is
// ordinary interest, which spreads over routes and further links, and ends with its link. Nothing is ever published to it.
//
// The other server does not know the mappings of this one. So if "till.>" is mapped to "refunds.>", "$STORED.till.>" is announced as well.

// StoredPrefix precedes a pattern that a stream or an imported service beyond a leaf connection takes.
const StoredPrefix = "$STORED."

// serverSpaces begin the subjects that need no such announcement: those of buckets are known by their names, and no response to the others
// is stored.
var serverSpaces = [...]string{"$JS.", "$JSC.", "$SYS.", "$MQTT.", "$KV.", "$O.", "$OBJ.", ReturnPrefix}

// MayBeStored reports whether a reply subject or a pattern is one for which only the servers beyond a link know if they store it.
func MayBeStored[T subject.Text](s T) bool {
	if len(s) == 0 || subject.IsInbox(s) {
		return false
	}
	for _, space := range serverSpaces {
		if len(s) >= len(space) && string(s[:len(space)]) == space {
			return false
		}
	}
	return true
}

// StoredBeyondLink reports whether a leaf connection of any server leads to a stream or an imported service that takes a subject. The links
// with the given origin do not count.
func (x *index) StoredBeyondLink(to []byte, exceptOrigin string) bool {
	x.mark = append(append(x.mark[:0], StoredPrefix...), to...)
	matched := x.matchSome(x.mark, math.MaxInt)

	// Deny rules can keep a part of a stream's subjects from a hub. Each server of a spoke has its own link, whose rules stand for those of
	// the others. The servers of a hub have no such link, and must not answer differently.
	keptFrom := func(hub string) bool {
		return slices.ContainsFunc(matched, func(s *Sub) bool {
			link, isLink := s.Receiver.(Carrier)
			return isLink && s.Upstream && !s.gone() && s.Origin == hub && !link.Carries(to)
		})
	}
	return slices.ContainsFunc(matched, func(s *Sub) bool {
		return !s.gone() && s.AnnouncesStream() && s.Origin != exceptOrigin && !keptFrom(s.Origin)
	})
}

// Carrier is implemented by the receivers of the subscriptions of leaf connections.
type Carrier interface {
	// Carries reports whether the link's deny list, and the permissions that the other server has granted, let a subject be sent to it.
	Carries(to []byte) bool
}

// AnnouncesStream reports whether the subscription is a link's announcement with StoredPrefix. A client can subscribe to the same pattern,
// but has no origin.
func (s *Sub) AnnouncesStream() bool {
	return s.Origin != "" && strings.HasPrefix(s.Pattern, StoredPrefix)
}

// CutStored returns the pattern that an announcement with StoredPrefix is about.
func CutStored(announced []byte) (pattern []byte, found bool) {
	return bytes.CutPrefix(announced, []byte(StoredPrefix))
}

// Aliases returns the patterns of the subjects that the mappings of an account can turn into those of a pattern. Its result depends on
// nothing but that pattern.
type Aliases func(pattern string) []string

// SetAliases replaces the aliases under which streams are announced too, without a gap for those that stay. nil stands for no mappings.
// Once Start has been called, its cost is proportional to the size of the table.
func (li *LeafInterest) SetAliases(next Aliases) {
	former := li.aliases
	li.aliases = next
	if !li.started || former == nil && next == nil {
		return
	}

	for _, s := range li.index.subs.All() {
		li.changeAliases(next, s, s.weight())
	}
	for _, s := range li.index.subs.All() {
		li.changeAliases(former, s, -s.weight())
	}
}

// changeStored counts the announcement for a Home subscription. Each server of a spoke makes it.
func (li *LeafInterest) changeStored(s *Sub, by int) {
	// A hub's interest in an importing account is a Home subscription too, although only a listener may be behind it.
	if !s.Upstream {
		li.countStored(s.Pattern, "", by, true)
	}
}

// changeAliases counts the announcements for the aliases of a subscription, if that stands for a stream here or beyond a link.
func (li *LeafInterest) changeAliases(aliases Aliases, s *Sub, by int) {
	if aliases == nil || s.Unannounced || s.Queue == HubGroup {
		return
	}

	switch {
	case s.AnnouncesStream():
		for _, alias := range aliases(strings.TrimPrefix(s.Pattern, StoredPrefix)) {
			li.countStored(alias, s.Origin, by, s.concernsHubs())
		}
	case s.announcedAsHome() && !s.Upstream:
		for _, alias := range aliases(s.Pattern) {
			li.countStored(alias, "", by, true)
		}
	}
}

func (li *LeafInterest) countStored(pattern, origin string, by int, own bool) {
	if MayBeStored(pattern) && subject.TokenCount(pattern) < subject.TokensMax {
		li.count(originKey{interestKey{pattern: StoredPrefix + pattern}, origin}, by, own)
	}
}
