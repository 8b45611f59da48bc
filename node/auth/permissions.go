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

// The server repeats the births of Sparkplug B, which are among sparkplugSubjects, with certificatePrefix before their subjects.
const (
	sparkplugSubjects = "spBv1//0.>"
	certificatePrefix = "$sparkplug.certificates."
)

// Permissions are a client's compiled publish and subscribe rules. They are immutable.
type Permissions struct {
	config                        PermissionsConfig
	publishAllow, publishDeny     ruleList
	subscribeAllow, subscribeDeny ruleList
	publishesAll, subscribesAll   bool
	reads                         *readrules.Rules
	stored                        storedReads
	// ordinaryDeny has the entries of subscribeDeny that do not begin with "$".
	ordinaryDeny ruleList
	// checksum and digest are computed once, because an MQTT session stores them with each subscription.
	checksum uint32
	digest   uint64
	// hidesLogins is set in the account of a callout service, for everybody but that service.
	hidesLogins bool
}

// NewPermissions checks the entries and returns the permissions.
func NewPermissions(config PermissionsConfig) (*Permissions, error) {
	p := &Permissions{config: config}
	for _, list := range []struct {
		entries []string
		queues  bool
		add     func(...rule)
	}{
		{config.Publish.Allow, false, p.publishAllow.add}, {config.Publish.Deny, false, p.publishDeny.add},
		{config.Subscribe.Allow, true, p.subscribeAllow.add}, {config.Subscribe.Deny, true, p.denySubscribing},
	} {
		for _, entry := range list.entries {
			r, err := parseRule(entry, list.queues)
			if err != nil {
				return nil, err
			}
			list.add(r)
		}
	}
	p.sumSubscribeRules()
	p.stored = newStoredReads(p.publishAllow.entries, p.subscribeAllow.entries, p.subscribeDeny.entries)
	p.publishesAll = len(p.publishAllow.entries) == 0 && config.Responses == nil
	p.subscribesAll = len(p.subscribeAllow.entries) == 0
	p.denySubscribing(deniedCertificates(p.subscribeDeny.entries)...)
	if config.CheckReads || slices.Contains(p.subscribeDeny.entries, rule{pattern: UncheckedReads}) {
		if err := p.checkReads(); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// denySubscribing adds entries to subscribeDeny.
func (p *Permissions) denySubscribing(entries ...rule) {
	p.subscribeDeny.add(entries...)
	for _, r := range entries {
		if r.pattern[0] != '$' {
			p.ordinaryDeny.add(r)
		}
	}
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
	return !p.Denies(to) && (p.publishesAll || p.publishAllow.matches(to))
}

// Denies reports whether a publish deny rule matches the subject.
func (p *Permissions) Denies(to []byte) bool {
	return p.HidesLogin(to) || p.publishDeny.matches(to)
}

// MayPublishAll reports whether messages may be published to every subject that matches the pattern.
func (p *Permissions) MayPublishAll(pattern []byte) bool {
	if !subject.HasWildcard(pattern) {
		return p.MayPublish(pattern)
	}
	if p.publishDeny.search(overlapping, pattern, nil).any() {
		return false
	}
	return p.publishesAll || p.publishAllow.search(covering, pattern, nil).any()
}

// MaySubscribe reports whether the pattern may be subscribed to, in the queue group when queue is not empty. An allowed
// entry has to cover the whole pattern. Once entries for this pattern name groups, they decide about groups.
func (p *Permissions) MaySubscribe(pattern, queue []byte) bool {
	found := p.subscribeAllow.search(covering, pattern, queue)
	allowed := found.plain || p.subscribesAll
	if len(queue) > 0 && found.named {
		allowed = found.group
	}
	return allowed && !p.subscribeDeny.search(covering, pattern, queue).bindGroup()
}

// AllowsGroupsByName reports whether an allow entry names a queue group, and so closes its subjects to other groups.
func (p *Permissions) AllowsGroupsByName() bool {
	return slices.ContainsFunc(p.subscribeAllow.entries, func(r rule) bool { return r.queue != "" })
}

// Filters reports whether deliveries to a subscription with this pattern have to be checked by MayDeliver one by one.
func (p *Permissions) Filters(pattern []byte) bool {
	return p.subscribeDeny.search(overlapping, pattern, nil).any()
}

// FiltersOrdinary is Filters for the subjects that do not begin with "$".
func (p *Permissions) FiltersOrdinary(pattern string) bool {
	return p.ordinaryDeny.search(overlapping, []byte(pattern), nil).any()
}

// MayDeliver reports whether a message with this subject may be delivered to a subscription that was allowed.
func (p *Permissions) MayDeliver(to []byte, queue string) bool {
	return !p.subscribeDeny.search(matching, to, []byte(queue)).bindGroup()
}

// MayPublishAny reports whether publishing may be allowed for some subject that matches the pattern. It errs on the side of true.
func (p *Permissions) MayPublishAny(pattern string) bool {
	return p.config.Responses != nil || allowsAny(&p.publishAllow, &p.publishDeny, []byte(pattern))
}

// MaySubscribeAny reports whether receiving may be allowed for some subject that matches the pattern. It errs on the side of true.
func (p *Permissions) MaySubscribeAny(pattern string) bool {
	return allowsAny(&p.subscribeAllow, &p.subscribeDeny, []byte(pattern))
}

func allowsAny(allow, deny *ruleList, pattern []byte) bool {
	if deny.search(covering, pattern, nil).plain {
		return false
	}
	return len(allow.entries) == 0 || allow.search(overlapping, pattern, nil).any()
}

// SameRules reports whether p and o allow and deny the same entries. Either may be nil.
func (p *Permissions) SameRules(o *Permissions) bool {
	if p == nil || o == nil {
		return p == o
	}
	if (p.reads == nil) != (o.reads == nil) {
		return false
	}
	same := func(a, b ruleList) bool { return slices.Equal(a.entries, b.entries) }
	return same(p.publishAllow, o.publishAllow) && same(p.publishDeny, o.publishDeny) && p.publishesAll == o.publishesAll &&
		same(p.subscribeAllow, o.subscribeAllow) && same(p.subscribeDeny, o.subscribeDeny)
}

// SubscribeChecksum identifies the rules for subscribing, in any order; it is 0 without any. MQTT sessions store it, so it must never change.
// p may be nil.
func (p *Permissions) SubscribeChecksum() uint32 {
	if p == nil {
		return 0
	}
	return p.checksum
}

// SubscribeDigest is like SubscribeChecksum, but made of a cryptographic hash.
func (p *Permissions) SubscribeDigest() uint64 {
	if p == nil {
		return 0
	}
	return p.digest
}

// Digest returns the first 64 bits of the SHA-256 hash of a text.
func Digest(text []byte) uint64 {
	hash := sha256.Sum256(text)
	return binary.BigEndian.Uint64(hash[:])
}

// sumSubscribeRules sets checksum and digest. It must run before any implied rule is added, because only the configured ones count.
func (p *Permissions) sumSubscribeRules() {
	var text []byte
	add := func(verdict string, entries []rule) {
		for _, r := range entries {
			text = fmt.Appendf(text[:0], "%s %s %s", verdict, r.pattern, r.queue)
			p.checksum += crc32.ChecksumIEEE(text)
			p.digest += Digest(text)
		}
	}
	add("allow", p.subscribeAllow.entries)
	add("deny", p.subscribeDeny.entries)
}
