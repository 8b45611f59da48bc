package readrules

import (
	"slices"

	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/subject"
)

// The usual application may subscribe only to its inbox, and reads streams by its permission for the API. So the rules of a Subscriber
// restrict a stream only if they mention some of its subjects, and do not allow them all. The subjects of a stream include those of the
// streams that it copies, under their old and their new names.
//
// A generic entry, such as "*.*.rpc.>", mentions no bucket, whatever keys the bucket holds. If it is denied, it only hides the keys that
// it matches, and does not bring the allow list into force.

// Cluster is what the meaning of rules depends on, besides the stream itself.
type Cluster struct {
	// Origins returns the configuration of the stream that a mirror or source copies, or nil if that stream is missing or elsewhere.
	Origins func(*jsapi.StreamSource) *jsapi.StreamConfig
	Scale   consumer.Scale
}

// Scope is what the rules of a Subscriber mean for one stream, as its configuration and those of its origins describe it. It is immutable.
type Scope struct {
	// rules has the user's entries, and what follows from them for the subjects that transforms produce. hiding denies only what the
	// generic entries deny, and allows the rest.
	rules, hiding *Rules
	// listed is the allow list of a client, and listedRules is what it allows here. listedRules is nil for any other user.
	listed      Listed
	listedRules *Rules
	entries
	verdicts
	// captured has the stream's subjects if it stores nothing else and renames nothing. Otherwise it is nil.
	captured []string
}

// entries are a user's patterns by what they mean for a stream, including those that follow from transforms.
type entries struct {
	// A stored subject restricts the stream if closingDeny matches it, and is mentioned if mentioning does.
	closingDeny, mentioning patterns
	// These are like the two above for any subject but a key.
	genericDeny, genericAllow patterns
}

// verdicts are what the configurations show about a stream.
type verdicts struct {
	// allowsAll is that of the Subscriber.
	allowsAll bool
	// mentioned is set if an entry overlaps a known subject of the stream or of an origin.
	mentioned bool
	// opaque is set if the stream also holds subjects that no configuration on this server shows. onlyKeys is set if it is a bucket.
	opaque, onlyKeys bool
	// restricted is set if the rules apply whatever the stream holds. hides is set if a generic entry denies keys that it can hold.
	restricted, hides bool
}

// Scope returns what the rules mean for a stream.
func (s *Subscriber) Scope(config *jsapi.StreamConfig, cluster Cluster) *Scope {
	t := s.tracer(cluster)
	parts := t.stored(config)
	t.allow = union(t.allow, s.granted(config.Name, parts))

	c := t.scope(parts)
	c.listed = s.ListedIn(config.Name)
	c.listedRules = c.listed.rules(parts, s.coarse)
	if isCaptured := func(p part, pattern string) bool { return p == part{pattern: pattern} }; slices.EqualFunc(parts, config.Subjects, isCaptured) {
		c.captured = config.Subjects
	}
	return c
}

// granted returns the patterns that publish rules grant in a stream with these parts.
func (s *Subscriber) granted(stream string, parts []part) patterns {
	var granted []string
	for _, grant := range s.grants {
		// A rule for all keys of a bucket is how anybody is let into the bucket, so it leaves the keys to the subscribe rules.
		namesLess := func(p part) bool { return singlesOut(grant.Pattern, p.pattern) }
		if grant.isFor(stream) && slices.ContainsFunc(parts, namesLess) {
			granted = append(granted, grant.Pattern)
		}
	}
	return newPatterns(granted)
}

// singlesOut reports whether a filter has a literal token where a pattern has another token. Within "$KV.cfg.>", for example,
// "$KV.cfg.shared.>" singles out some keys, and "$KV.cfg.*" does not.
func singlesOut(filter, pattern string) bool {
	for i, token := range subject.Tokenize(filter) {
		if !subject.HasWildcard(token) && token != subject.Token(pattern, i) {
			return true
		}
	}
	return false
}

// Rules returns the rules that restrict the stream by its configuration, or nil if there are none. Only a Survey can tell whether the
// stored subjects call for more, or whether the stream holds any key that is hidden.
func (c *Scope) Rules() *Rules {
	if c.restricted {
		return c.rules
	}
	return c.Hiding()
}

// Listed is Rules for the allow list of a client. Both results apply.
func (c *Scope) Listed() *Rules {
	if c.listedRules == nil || len(c.listedRules.closed) == 0 {
		return nil
	}
	return c.listedRules
}

// Hiding returns the rules that deny only the keys which generic entries match, or nil if the stream can hold no such key.
func (c *Scope) Hiding() *Rules {
	if c.hides {
		return c.hiding
	}
	return nil
}

// Denying returns rules for Denies that hold whatever the stream stores later, or nil if they deny nothing.
func (c *Scope) Denying() *Rules {
	if len(c.rules.deny) == 0 {
		return nil
	}
	return c.rules
}

// Equal reports whether two scopes of one Subscriber mean the same, so that a Survey of one holds for the other.
func (c *Scope) Equal(other *Scope) bool {
	if a, b := c.listedRules, other.listedRules; a != nil && !(a.allow.equal(b.allow) && a.closed.equal(b.closed)) {
		return false
	}
	return c.verdicts == other.verdicts && slices.Equal(c.captured, other.captured) &&
		c.rules.allow.equal(other.rules.allow) && c.rules.closed.equal(other.rules.closed) && c.hiding.deny.equal(other.hiding.deny) &&
		c.closingDeny.equal(other.closingDeny) && c.mentioning.equal(other.mentioning) && c.genericAllow.equal(other.genericAllow)
}
