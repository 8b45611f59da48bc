package readrules

import (
	"cmp"
	"slices"
	"strings"

	"weir/model/jsapi"
	"weir/model/mqtt"
	"weir/model/subject"
)

// PartsMax bounds the patterns that are traced for one stream, because each level of transforms can multiply them. A stream beyond that
// counts as one that can hold any subject.
const PartsMax = 1 << 18

// part is a pattern under which a stream stores messages.
type part struct {
	pattern string
	// opaque is set if the pattern is only an upper bound, because the origin is unknown.
	opaque bool
	// filtered is set if the pattern is no subject of a configuration, but what a filter selects of an unknown origin.
	filtered bool
	// granted is set if the user may read all of these messages under the subjects that they had before a transform.
	granted bool
	// numbered is set if the first token of these subjects is a number, although the pattern has a wildcard there.
	numbered bool
}

// overlaps reports whether an entry of the rules can match one of the part's subjects.
func (p part) overlaps(entry string) bool {
	beginsWithWord := !hasAnyRoot(entry) && strings.Trim(subject.Token(entry, 0), "0123456789") != ""
	return subject.Overlaps(p.pattern, entry) && !(p.numbered && beginsWithWord)
}

// tracer follows subjects from the streams that capture them, through mirrors, sources and transforms.
type tracer struct {
	subscriber *Subscriber
	cluster    Cluster
	// allow has the allowed entries. closingDeny gains a pattern for each new name of a denied subject, and renamedHidden for each new name
	// of a hidden key. renamedAllow has the new names of the allowed subjects of an origin that is elsewhere.
	entries
	allow, renamedHidden, renamedAllow patterns
	// derived has the patterns that these sets have gained.
	derived   map[derivedPattern]bool
	mentioned bool
	// traced has the result of stored for each stream. It is empty while that call is running, which ends cycles.
	traced map[string][]part
}

type derivedPattern struct {
	set     *patterns
	pattern string
}

func (s *Subscriber) tracer(cluster Cluster) *tracer {
	t := &tracer{subscriber: s, cluster: cluster, allow: s.allow(), derived: map[derivedPattern]bool{}, traced: map[string][]part{}}
	t.entries = entries{closingDeny: s.namedDeny, mentioning: union(s.namedAllow, s.merged), genericDeny: s.genericDeny, genericAllow: s.genericAllow}
	return t
}

// scope ends the trace of a stream with these parts.
func (t *tracer) scope(parts []part) *Scope {
	hidden := union(t.genericDeny, t.renamedHidden)
	c := &Scope{entries: t.entries, verdicts: verdicts{allowsAll: t.subscriber.allowsAll, mentioned: t.mentioned, onlyKeys: len(parts) > 0}}

	var unreadable []string
	for _, p := range parts {
		c.opaque = c.opaque || p.opaque
		c.onlyKeys = c.onlyKeys && isKey(p.pattern)
		c.hides = c.hides || isKey(p.pattern) && t.genericDeny.overlap(p.pattern) || t.renamedHidden.overlap(p.pattern)
		if !p.opaque && !t.readable(p) {
			unreadable = append(unreadable, p.pattern)
		}
	}
	closed := newPatterns(unreadable)
	c.restricted = c.mentioned && len(closed) > 0

	// Another input may store messages under the same new names.
	renamed := slices.Collect(t.renamedAllow.all())
	for _, p := range parts {
		if p.granted && !c.opaque {
			renamed = append(renamed, p.pattern)
		}
	}
	renamed = slices.DeleteFunc(renamed, closed.overlap)

	c.mentioning = union(c.mentioning, t.renamedAllow)
	c.rules = &Rules{
		allow: union(t.allow, newPatterns(renamed)), deny: union(t.closingDeny, hidden), closed: closed, coarse: t.subscriber.coarse, explains: true,
	}
	c.hiding = &Rules{allow: everything, deny: hidden, explains: true}
	return c
}

// readable reports whether the user may read all of a part, apart from hidden keys.
func (t *tracer) readable(p part) bool {
	deny := t.closingDeny
	if !isKey(p.pattern) {
		deny = union(deny, t.genericDeny)
	}
	// A transform that puts a wildcard or a partition first yields a pattern that overlaps entries such as "$SYS.>" only by accident.
	denies := func(entry string) bool {
		return p.overlaps(entry) && (isData(entry) || !hasAnyRoot(p.pattern))
	}
	return p.granted && deny.find(p.pattern, denies) == "" || t.allow.contain(p.pattern) && !deny.overlap(p.pattern)
}

// hasAnyRoot reports whether the first token of a pattern is a wildcard.
func hasAnyRoot(pattern string) bool { return subject.HasWildcard(subject.Token(pattern, 0)) }

// known returns the part for a pattern that a configuration shows.
func (t *tracer) known(pattern string) part {
	p := part{pattern: pattern}
	t.noteMention(p)
	return p
}

func (t *tracer) noteMention(p part) {
	if t.mentioned {
		return
	}
	entries := union(t.mentioning, t.subscriber.namedDeny)
	if !isKey(p.pattern) {
		entries = union(entries, t.subscriber.genericAllow, t.subscriber.genericDeny)
	}
	t.mentioned = entries.find(p.pattern, p.overlaps) != ""
}

// stored returns the parts of a stream.
func (t *tracer) stored(config *jsapi.StreamConfig) []part {
	if parts, seen := t.traced[config.Name]; seen {
		return parts
	}
	t.traced[config.Name] = nil

	parts := t.inputs(config)
	if transform := config.SubjectTransform; transform != nil {
		from := cmp.Or(transform.Source, ">")
		renamed := t.rename(t.selected(parts, from), *transform)
		parts = append(slices.DeleteFunc(parts, func(p part) bool { return subject.Subset(p.pattern, from) }), renamed...)
	}
	t.traced[config.Name] = parts
	return parts
}

// inputs returns the parts of a stream before its own subject transform.
func (t *tracer) inputs(config *jsapi.StreamConfig) (parts []part) {
	for _, pattern := range config.Subjects {
		if config.Name == mqtt.StreamName && t.subscriber.namesData {
			// The MQTT sessions store messages of any subject, behind a prefix.
			parts = append(parts, t.rename([]part{t.known(">")}, jsapi.SubjectTransform{Source: ">", Destination: pattern})...)
		} else {
			parts = append(parts, t.known(pattern))
		}
	}

	seen := map[part]bool{}
	for _, source := range config.Copied() {
		origin := t.origin(source)
		for _, transform := range transformsOf(source) {
			for _, p := range t.rename(t.selected(origin, transform.Source), transform) {
				if !seen[p] {
					seen[p] = true
					parts = append(parts, p)
				}
			}
		}
		if len(seen) > t.cluster.Scale.Of(PartsMax) {
			return []part{t.known(">")}
		}
	}
	return parts
}

// origin returns the parts of the stream that a mirror or source copies.
func (t *tracer) origin(source *jsapi.StreamSource) []part {
	if config := t.cluster.Origins(source); config != nil {
		return t.stored(config)
	}
	if bucket, isBucket := strings.CutPrefix(source.Name, "KV_"); isBucket && subject.ValidLiteral(bucket) {
		return []part{t.known("$KV." + bucket + ".>")}
	}
	if store, isStore := strings.CutPrefix(source.Name, "OBJ_"); isStore && subject.ValidLiteral(store) {
		return []part{t.known("$O." + store + ".C.>"), t.known("$O." + store + ".M.>")}
	}
	return []part{{pattern: ">", opaque: true}}
}

// transformsOf returns what a mirror or source selects, and how it renames that. No Source of the result is empty.
func transformsOf(source *jsapi.StreamSource) []jsapi.SubjectTransform {
	transforms := slices.Clone(source.SubjectTransforms)
	if len(transforms) == 0 {
		transforms = append(transforms, jsapi.SubjectTransform{Source: source.FilterSubject})
	}
	for i := range transforms {
		transforms[i].Source = cmp.Or(transforms[i].Source, ">")
	}
	if source.Consumer != nil {
		transforms = append(transforms, jsapi.SubjectTransform{Source: ">"}) // the consumer's own filters decide what arrives
	}
	return transforms
}

// selected returns what a filter selects of some parts.
func (t *tracer) selected(parts []part, filter string) (result []part) {
	for _, p := range parts {
		common, overlaps := subject.Intersection(p.pattern, filter)
		switch {
		case !overlaps:
		case p.opaque && hasAnyRoot(common) && t.subscriber.allowsAll && !t.subscriber.DeniesData():
			// A filter such as "*.orders" is no more likely than ">" to select "$SYS.>", so the stored subjects decide.
			result = append(result, part{pattern: common, opaque: true})
		case p.opaque && common != p.pattern:
			narrowed := t.known(common)
			narrowed.filtered = true
			result = append(result, narrowed)
		default:
			p.pattern = common
			result = append(result, p)
		}
	}
	return result
}

func renames(transform jsapi.SubjectTransform) bool {
	return transform.Destination != "" && transform.Destination != cmp.Or(transform.Source, ">")
}

// rename returns the parts that a transform makes of parts within its source. What is denied stays denied under its new name.
func (t *tracer) rename(parts []part, transform jsapi.SubjectTransform) (result []part) {
	mapping, err := subject.NewMapping(transform.Source, transform.Destination)
	if !renames(transform) || err != nil {
		return parts
	}
	mapped := func(pattern string) string {
		// A hash or a split of a wildcard would say nothing about the subjects that the wildcard stands for.
		if to, ok := mapping.AppendWithWildcards(nil, []byte(pattern), 0); ok && mapping.OnlyRenames() {
			return string(to)
		}
		return subject.DestinationPattern(transform.Destination)
	}

	// The sets grow only at the end, because a transform does not rename its own results.
	gains := map[*patterns][]string{}
	derive := func(set *patterns, from patterns, p part) {
		for entry := range from.overlapping(p.pattern) {
			common, _ := subject.Intersection(p.pattern, entry)
			if gain := (derivedPattern{set, mapped(common)}); (isData(entry) || !p.opaque) && !t.derived[gain] {
				t.derived[gain] = true
				gains[set] = append(gains[set], gain.pattern)
			}
		}
	}

	s := t.subscriber
	for _, p := range parts {
		renamed := part{pattern: mapped(p.pattern), opaque: p.opaque, granted: !p.opaque && t.readable(p), numbered: mapping.BeginsWithNumber()}
		result = append(result, renamed)
		if !p.opaque {
			t.noteMention(renamed)
		}
		// An operator who allows the new subjects by name has meant the user to read them.
		if !s.allowsAll && t.allow.contain(renamed.pattern) {
			continue
		}

		derive(&t.closingDeny, t.closingDeny, p)
		derive(&t.renamedHidden, t.renamedHidden, p)
		if isKey(p.pattern) {
			derive(&t.renamedHidden, t.genericDeny, p)
		} else {
			derive(&t.closingDeny, t.genericDeny, p)
		}
		// Only the stored subjects can show whether the allow list mentions an origin that is elsewhere, and they have the new names.
		if p.opaque && !s.allowsAll && !s.coarse && mapping.OnlyRenames() {
			derive(&t.renamedAllow, union(s.namedAllow, t.renamedAllow), p)
		}
	}
	for _, set := range [...]*patterns{&t.closingDeny, &t.renamedHidden, &t.renamedAllow} {
		*set = union(*set, newPatterns(gains[set]))
	}
	return result
}
