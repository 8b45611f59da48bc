package auth

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"weir/model/readrules"
	"weir/model/subject"
)

// Rules are the patterns that allow or deny one action. Deny wins; an empty Allow allows everything that is not denied.
// Entries about subscribing may name a queue group after a space; the group may be a pattern.
type Rules struct {
	Allow, Deny []string
}

// Responses let a client publish to the reply subjects of messages that it received.
type Responses struct {
	// Max is how many messages may go to one reply subject; negative means any number.
	Max int
	// ExpiresNanos is for how long after the request; negative means for ever.
	ExpiresNanos int64
}

// DefaultResponses are the limits of a bare allow_responses.
var DefaultResponses = Responses{Max: 1, ExpiresNanos: 2 * 60 * 1e9}

// PermissionsConfig is the configured form of Permissions.
type PermissionsConfig struct {
	// Publish and Subscribe are the rules; the zero value allows everything.
	Publish, Subscribe Rules
	// Responses is nil without allow_responses. With it, and without Publish.Allow, only replies may be published.
	Responses *Responses
	// CheckReads lets the client read a stored message only if it may subscribe to the subject of that message.
	CheckReads bool
}

// rule is one entry.
type rule struct {
	pattern string
	// queue is a literal or a pattern; empty when the entry names no group.
	queue string
	// implied is set if it follows from another rule, and is not configured.
	implied bool
}

// The server repeats the births of Sparkplug B, which are among sparkplugSubjects, with certificatePrefix before their subjects.
const (
	sparkplugSubjects = "spBv1//0.>"
	certificatePrefix = "$sparkplug.certificates."
)

// Permissions are a client's compiled publish and subscribe rules. They are immutable.
type Permissions struct {
	config                        PermissionsConfig
	publishAllow, publishDeny     []rule
	subscribeAllow, subscribeDeny []rule
	publishesAll, subscribesAll   bool
	reads                         *readrules.Rules
	stored                        storedReads
	// hidesLogins is set in the account of a callout service, for everybody but that service.
	hidesLogins bool
}

// NewPermissions checks the entries and returns the permissions.
func NewPermissions(config PermissionsConfig) (*Permissions, error) {
	p := &Permissions{config: config}
	for _, list := range []struct {
		entries []string
		queues  bool
		rules   *[]rule
	}{
		{config.Publish.Allow, false, &p.publishAllow}, {config.Publish.Deny, false, &p.publishDeny},
		{config.Subscribe.Allow, true, &p.subscribeAllow}, {config.Subscribe.Deny, true, &p.subscribeDeny},
	} {
		for _, entry := range list.entries {
			r, err := parseRule(entry, list.queues)
			if err != nil {
				return nil, err
			}
			*list.rules = append(*list.rules, r)
		}
	}
	p.stored = newStoredReads(p.publishAllow, p.subscribeAllow, p.subscribeDeny)
	p.subscribeDeny = append(p.subscribeDeny, deniedCertificates(p.subscribeDeny)...)
	p.publishesAll = len(p.publishAllow) == 0 && config.Responses == nil
	p.subscribesAll = len(p.subscribeAllow) == 0
	if config.CheckReads || slices.Contains(p.subscribeDeny, rule{pattern: UncheckedReads}) {
		if err := p.checkReads(); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// deniedCertificates returns the rules that keep a client from reading in a certificate the birth that it is denied.
func deniedCertificates(deny []rule) (implied []rule) {
	for _, r := range deny {
		if births, overlaps := subject.Intersection(r.pattern, sparkplugSubjects); overlaps {
			implied = append(implied, rule{pattern: certificatePrefix + births, queue: r.queue, implied: true})
		}
	}
	return implied
}

func parseRule(entry string, queues bool) (rule, error) {
	fields := strings.Fields(entry)
	if len(fields) == 0 || len(fields) > 2 || (len(fields) == 2 && !queues) || !subject.Valid(fields[0]) {
		return rule{}, fmt.Errorf("subject %q is not a valid subject", entry)
	}
	if len(fields) == 2 {
		return rule{pattern: fields[0], queue: fields[1]}, nil
	}
	return rule{pattern: fields[0]}, nil
}

// Config returns the configured form. Its slices are read-only.
func (p *Permissions) Config() PermissionsConfig { return p.config }

// Responses returns the allow_responses limits, or nil.
func (p *Permissions) Responses() *Responses { return p.config.Responses }

// MayPublish reports whether a message may be published to the subject. A reply that Responses allow may be published
// even so.
func (p *Permissions) MayPublish(to []byte) bool {
	if p.Denies(to) {
		return false
	}
	if p.publishesAll {
		return true
	}
	for i := range p.publishAllow {
		if subject.Matches(to, p.publishAllow[i].pattern) {
			return true
		}
	}
	return false
}

// Denies reports whether a publish deny rule matches the subject.
func (p *Permissions) Denies(to []byte) bool {
	return p.HidesLogin(to) || slices.ContainsFunc(p.publishDeny, func(r rule) bool { return subject.Matches(to, r.pattern) })
}

// MayPublishAll reports whether messages may be published to every subject that matches the pattern.
func (p *Permissions) MayPublishAll(pattern []byte) bool {
	if !subject.HasWildcard(pattern) {
		return p.MayPublish(pattern)
	}
	if slices.ContainsFunc(p.publishDeny, func(r rule) bool { return subject.Overlaps(pattern, r.pattern) }) {
		return false
	}
	return p.publishesAll || slices.ContainsFunc(p.publishAllow, func(r rule) bool { return subject.Subset(pattern, r.pattern) })
}

// MaySubscribe reports whether the pattern may be subscribed to, in the queue group when queue is not empty. An allowed
// entry has to cover the whole pattern. Once entries for this pattern name groups, they decide about groups.
func (p *Permissions) MaySubscribe(pattern, queue []byte) bool {
	plain, named, group := cover(p.subscribeAllow, pattern, queue)
	allowed := plain || p.subscribesAll
	if len(queue) > 0 && named {
		allowed = group
	}
	if !allowed {
		return false
	}
	plain, _, group = cover(p.subscribeDeny, pattern, queue)
	return !plain && !(len(queue) > 0 && group)
}

// AllowsGroupsByName reports whether an allow entry names a queue group, and so closes its subjects to other groups.
func (p *Permissions) AllowsGroupsByName() bool {
	return slices.ContainsFunc(p.subscribeAllow, func(r rule) bool { return r.queue != "" })
}

// cover looks for rules whose pattern covers the whole given pattern: one without a group (plain), any that name a
// group (named), one whose group is the given one (group).
func cover(rules []rule, pattern, queue []byte) (plain, named, group bool) {
	for i := range rules {
		r := &rules[i]
		if !subject.Subset(pattern, r.pattern) {
			continue
		}
		if r.queue == "" {
			plain = true
			continue
		}
		named = true
		group = group || queueMatches(queue, r.queue)
	}
	return plain, named, group
}

// queueMatches reports whether a queue group matches the one that a rule names. Group names may themselves look like patterns.
func queueMatches(queue []byte, named string) bool {
	return string(queue) == named || (subject.Valid(named) && subject.Matches(queue, named))
}

// Filters reports whether deliveries to a subscription with this pattern have to be checked by MayDeliver one by one.
func (p *Permissions) Filters(pattern []byte) bool {
	for i := range p.subscribeDeny {
		if subject.Overlaps(pattern, p.subscribeDeny[i].pattern) {
			return true
		}
	}
	return false
}

// FiltersOrdinary is Filters for the subjects that do not begin with "$".
func (p *Permissions) FiltersOrdinary(pattern string) bool {
	return slices.ContainsFunc(p.subscribeDeny, func(r rule) bool { return r.pattern[0] != '$' && subject.Overlaps(pattern, r.pattern) })
}

// MayDeliver reports whether a message with this subject may be delivered to a subscription that was allowed.
func (p *Permissions) MayDeliver(to []byte, queue string) bool {
	for i := range p.subscribeDeny {
		r := &p.subscribeDeny[i]
		if !subject.Matches(to, r.pattern) {
			continue
		}
		if r.queue == "" || (queue != "" && queueMatches([]byte(queue), r.queue)) {
			return false
		}
	}
	return true
}

// MayPublishAny reports whether publishing may be allowed for some subject that matches the pattern. It errs on the side of true.
func (p *Permissions) MayPublishAny(pattern string) bool {
	return p.config.Responses != nil || allowsAny(p.publishAllow, p.publishDeny, pattern)
}

// MaySubscribeAny reports whether receiving may be allowed for some subject that matches the pattern. It errs on the side of true.
func (p *Permissions) MaySubscribeAny(pattern string) bool {
	return allowsAny(p.subscribeAllow, p.subscribeDeny, pattern)
}

func allowsAny(allow, deny []rule, pattern string) bool {
	if slices.ContainsFunc(deny, func(r rule) bool { return r.queue == "" && subject.Subset(pattern, r.pattern) }) {
		return false
	}
	return len(allow) == 0 || slices.ContainsFunc(allow, func(r rule) bool { return subject.Overlaps(pattern, r.pattern) })
}

// SameRules reports whether p and o allow and deny the same entries. Either may be nil.
func (p *Permissions) SameRules(o *Permissions) bool {
	if p == nil || o == nil {
		return p == o
	}
	if (p.reads == nil) != (o.reads == nil) {
		return false
	}
	return slices.Equal(p.publishAllow, o.publishAllow) && slices.Equal(p.publishDeny, o.publishDeny) && p.publishesAll == o.publishesAll &&
		slices.Equal(p.subscribeAllow, o.subscribeAllow) && slices.Equal(p.subscribeDeny, o.subscribeDeny)
}

// SubscribeChecksum identifies the rules for subscribing, in any order; it is 0 without any. MQTT sessions store it, so it must never change.
func (p *Permissions) SubscribeChecksum() (sum uint32) {
	p.eachSubscribeRule(func(rule []byte) { sum += crc32.ChecksumIEEE(rule) })
	return sum
}

// SubscribeDigest is like SubscribeChecksum, but made of a cryptographic hash.
func (p *Permissions) SubscribeDigest() (sum uint64) {
	p.eachSubscribeRule(func(rule []byte) { sum += Digest(rule) })
	return sum
}

// Digest returns the first 64 bits of the SHA-256 hash of a text.
func Digest(text []byte) uint64 {
	hash := sha256.Sum256(text)
	return binary.BigEndian.Uint64(hash[:])
}

// eachSubscribeRule passes the text of each rule for subscribing that the configuration has. p may be nil.
func (p *Permissions) eachSubscribeRule(take func(rule []byte)) {
	if p == nil {
		return
	}

	for _, r := range p.subscribeAllow {
		take([]byte("allow " + r.pattern + " " + r.queue))
	}
	for _, r := range p.subscribeDeny {
		if !r.implied {
			take([]byte("deny " + r.pattern + " " + r.queue))
		}
	}
}
