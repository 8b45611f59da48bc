package readrules

import (
	"cmp"
	"slices"
	"strings"

	"weir/model/jsapi"
	"weir/model/subject"
)

// A client's allow list binds by subject, in every stream. Each bucket is a space, and all other subjects together are one. In each space
// in which the list has an entry, the client reads only what it may subscribe to. Entries for inboxes and for the API belong to no space.
//
// For example, a client with the entries "_INBOX.>", "orders.eu.>" and "$KV.prefs.alice.>" reads neither "orders.us.1" nor "stock.socks"
// nor "$KV.prefs.bob.theme". It reads all of the bucket "flags".
//
// The rule needs no knowledge of the stream, so the client's own server can apply it to a delivery from anywhere. It holds in addition to
// the rules of a Scope. It does not hold for the user of a leaf link, whose list often has only a deliver prefix.

// listing is the allow list of a client that has an entry in some space. It is immutable.
type listing struct {
	// inboxes are the client's entries for inboxes, and allow has all of its entries.
	inboxes []string
	allow   patterns
	// buckets has a pattern for all keys of each bucket with an entry. ordinary is set if the list has an entry outside of buckets.
	buckets  patterns
	ordinary bool
}

var allKeys = []string{"$KV.*.>", "$O.*.>"}

// newListing returns nil if the allow list binds in no space.
func (s *Subscriber) newListing(inboxes []string) *listing {
	if s.allowsAll {
		return nil
	}

	l := &listing{}
	var buckets []string
	for entry := range union(s.allow(), s.merged).all() {
		l.ordinary = l.ordinary || isData(entry) && !isKey(entry) && !IsResponse(entry)
		for _, keys := range allKeys {
			if common, overlaps := subject.Intersection(entry, keys); overlaps && (s.coarse || !isGeneric(entry)) {
				buckets = append(buckets, spaceOf(common))
			}
		}
	}
	if !l.ordinary && len(buckets) == 0 {
		return nil
	}

	if l.ordinary { // otherwise no inbox needs an entry
		l.inboxes = inboxes
	}
	l.allow, l.buckets = union(s.allow(), newPatterns(l.inboxes)), newPatterns(distinct(buckets))
	return l
}

// OfClient returns the same rules for a client, which may also subscribe to some inboxes. s may be nil.
func (s *Subscriber) OfClient(inboxes []string) *Subscriber {
	if s == nil {
		return nil
	}
	client := *s
	if client.listing = s.newListing(inboxes); client.listing == nil {
		return s
	}
	return client.encodedAt(0)
}

// spaceOf returns the pattern for all keys of the bucket that a pattern belongs to, or ">".
func spaceOf(pattern string) string {
	if !isKey(pattern) {
		return ">"
	}
	if bucket := subject.Token(pattern, 1); bucket != ">" {
		return subject.Token(pattern, 0) + "." + bucket + ".>"
	}
	return pattern
}

// bindsIn reports whether the list has an entry in the space of a valid pattern.
func (l *listing) bindsIn(pattern string) bool {
	if isKey(pattern) {
		return l.buckets.overlap(spaceOf(pattern))
	}
	return l.ordinary
}

// Listed says which subjects a client's allow list lets it read in one stream. The zero value allows everything.
type Listed struct {
	listing *listing
	allow   patterns
}

// ListedIn returns what the allow list and the grants of a client allow in the stream with a name.
func (s *Subscriber) ListedIn(stream string) Listed {
	if s.listing == nil {
		return Listed{}
	}
	var granted []string
	for _, grant := range s.grants {
		if grant.isFor(stream) && singlesOut(grant.Pattern, spaceOf(grant.Pattern)) {
			granted = append(granted, grant.Pattern)
		}
	}
	return Listed{listing: s.listing, allow: union(s.listing.allow, newPatterns(granted))}
}

// Lacks reports whether the list binds in the space of a stored subject, and has no entry for that subject.
func Lacks[T subject.Text](l Listed, stored T) bool {
	if l.listing == nil || matches(l.allow, stored) {
		return false
	}
	if isKey(stored) {
		return matches(l.listing.buckets, stored)
	}
	return l.listing.ordinary
}

// lacksSome reports whether the list binds in the space of a valid pattern, and does not allow all that the pattern selects.
func (l Listed) lacksSome(pattern string) bool {
	return l.listing != nil && l.listing.bindsIn(pattern) && !l.allow.contain(pattern)
}

// partialBuckets returns the patterns of the buckets of which the list allows only some keys.
func (l Listed) partialBuckets() patterns {
	return newPatterns(slices.DeleteFunc(slices.Collect(l.listing.buckets.all()), l.allow.contain))
}

// unlistedKeys returns what a valid pattern selects in a bucket whose entries do not allow all of that, or "" if there is no such bucket.
func (l Listed) unlistedKeys(pattern string) string {
	for bucket := range l.listing.buckets.overlapping(pattern) {
		if keys, _ := subject.Intersection(pattern, bucket); !l.allow.contain(keys) {
			return keys
		}
	}
	return ""
}

// rules returns what the list allows in a stream with these parts, or nil if it binds nowhere. The result has closed patterns only if a
// configuration shows that the stream can hold an unlisted subject.
func (l Listed) rules(parts []part, coarse bool) *Rules {
	if l.listing == nil {
		return nil
	}

	var open, closed []string
	if len(l.listing.buckets) == 0 {
		open = slices.Clone(allKeys)
	}
	for _, p := range parts {
		switch binds := l.listing.bindsIn(p.pattern); {
		case !binds && !l.listing.buckets.overlap(p.pattern): // a part such as ">" would open the buckets too
			open = append(open, p.pattern)
		case binds && !p.opaque && !l.allow.contain(p.pattern):
			closed = append(closed, p.pattern)
		}
	}
	return &Rules{allow: union(l.allow, newPatterns(open)), closed: newPatterns(closed), coarse: coarse, explains: true}
}

// naming returns rules whose refusals name the entry that a stored subject needs. They show only its first token, or its bucket.
func (r *Rules) naming(stored string) *Rules {
	entry := spaceOf(stored)
	if root, _, isLonger := strings.Cut(stored, "."); !isLonger {
		entry = root
	} else if !isKey(stored) {
		entry = root + ".>"
	}

	named := *r
	if subject.Valid(entry) {
		named.closed = newPatterns([]string{entry})
	}
	return &named
}

// OnTrial returns rules that allow everything, and call report with each subject or pattern that r would refuse. r must be the rules of
// an allow list, from Survey.Listed, and may be nil.
func (r *Rules) OnTrial(report func(needed string)) *Rules {
	if r == nil {
		return nil
	}
	return &Rules{allow: everything, explains: true, trial: func(pattern string) {
		if subject.Valid(pattern) && !r.allow.contain(pattern) {
			report(r.needed(pattern))
		}
	}}
}

// CheckListed is CheckConfig for the allow list of a client. It returns the entry that the list lacks, and the refusal, or two empty
// strings. A message that keeps its subject stays bound by the list, so the client may copy an origin whose subjects are not known here.
// It may not have such an origin renamed or republished.
func (s *Subscriber) CheckListed(config, old *jsapi.StreamConfig, cluster Cluster) (needed, refusal string) {
	if s.listing == nil {
		return "", ""
	}
	old = cmp.Or(old, &jsapi.StreamConfig{})
	t := s.tracer(cluster)

	check := func(stream string, parts []part, filter string, renamed bool) {
		listed := s.ListedIn(stream)
		for _, p := range t.selected(parts, cmp.Or(filter, ">")) {
			// An origin whose subjects are not known here can hold the keys of any bucket.
			if renamed && (p.opaque || p.filtered) && !listed.lacksSome(p.pattern) {
				p.pattern = cmp.Or(listed.unlistedKeys(p.pattern), p.pattern)
			}
			if needed == "" && (renamed || !p.opaque) && listed.lacksSome(p.pattern) {
				rules := listed.rules(nil, s.coarse)
				needed, refusal = p.pattern, rules.refusal(p.pattern)
				if p.opaque {
					refusal = rules.obstacle(p.pattern) + unseenOrigin
				}
			}
		}
	}

	for _, source := range config.Copied() {
		if hasSource(old, source) {
			continue
		}
		parts := t.origin(source)
		for _, transform := range transformsOf(source) {
			check(source.Name, parts, transform.Source, renames(transform))
		}
	}

	t = s.tracer(cluster)
	if newlyTransforms(config, old) {
		t.traced[config.Name] = nil
		check(config.Name, t.inputs(config), config.SubjectTransform.Source, true)
		t = s.tracer(cluster)
	}
	if newlyRepublishes(config, old) {
		check(config.Name, t.stored(config), config.Republish.Source, true)
	}
	return needed, refusal
}
