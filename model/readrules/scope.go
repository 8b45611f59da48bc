package readrules

import (
	"cmp"
	"slices"
	"strings"

	"weir/model/jsapi"
	"weir/model/mqtt"
	"weir/model/subject"
)

// The usual application may subscribe only to its inbox, and reads streams by its permission for the API. So the rules of a Subscriber
// restrict a stream only if they mention some of its subjects, and do not allow them all. The subjects of a stream include those of the
// streams that it copies, under their old and their new names.

// Origins returns the configuration of the stream that a mirror or source copies, or nil if that stream is missing or elsewhere.
type Origins func(*jsapi.StreamSource) *jsapi.StreamConfig

// Scope is what the rules of a Subscriber mean for one stream, as its configuration and those of its origins describe it.
type Scope struct {
	subscriber *Subscriber
	// rules has the user's entries, and what follows from them for the subjects that transforms produce.
	rules *Rules
	// mentioned is set if an entry overlaps a known subject of the stream or of an origin.
	mentioned bool
	// opaque is set if the stream also holds subjects that no configuration on this server shows.
	opaque bool
	// restricted is set if rules applies whatever the stream holds.
	restricted bool
}

// part is a pattern under which a stream stores messages.
type part struct {
	pattern string
	// opaque is set if the pattern is only an upper bound, because the origin is unknown.
	opaque bool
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

// Scope returns what the rules mean for a stream.
func (s *Subscriber) Scope(config *jsapi.StreamConfig, origins Origins) *Scope {
	t := s.tracer(origins)
	return t.scope(t.stored(config))
}

// Rules returns the rules that restrict the stream, or nil if the user may read all of it. stored may be nil if the messages are on
// another server.
func (c *Scope) Rules(stored Stored) *Rules {
	if c.restricted || stored != nil && c.restrictsStored(stored) {
		return c.rules
	}
	return nil
}

// tracer follows subjects from the streams that capture them, through mirrors, sources and transforms.
type tracer struct {
	subscriber *Subscriber
	origins    Origins
	// rules gains a denied pattern for each new name of a denied subject.
	rules     Rules
	mentioned bool
	// traced has the result of stored for each stream. It is empty while that call is running, which ends cycles.
	traced map[string][]part
}

func (s *Subscriber) tracer(origins Origins) *tracer {
	rules := Rules{allow: slices.Clip(s.allow), deny: slices.Clip(s.deny), coarse: s.coarse}
	return &tracer{subscriber: s, origins: origins, rules: rules, traced: map[string][]part{}}
}

// scope ends the trace of a stream with these parts.
func (t *tracer) scope(parts []part) *Scope {
	c := &Scope{subscriber: t.subscriber, rules: &t.rules, mentioned: t.mentioned}
	for _, p := range parts {
		c.opaque = c.opaque || p.opaque
		if !p.opaque && !t.readable(p) {
			t.rules.closed = append(t.rules.closed, p.pattern)
		}
	}
	for _, p := range parts {
		// Another input may store messages under the same names.
		if p.granted && !overlapsAny(p.pattern, t.rules.closed) && !c.opaque {
			t.rules.allow = append(t.rules.allow, p.pattern)
		}
	}
	c.restricted = c.mentioned && len(t.rules.closed) > 0
	t.rules.explains = true
	return c
}

func (t *tracer) readable(p part) bool {
	// A transform that puts a wildcard or a partition first yields a pattern that overlaps entries such as "$SYS.>" only by accident.
	denies := func(entry string) bool {
		return p.overlaps(entry) && (isData(entry) || !hasAnyRoot(p.pattern))
	}
	return p.granted && !slices.ContainsFunc(t.rules.deny, denies) || t.rules.Covers(p.pattern)
}

// hasAnyRoot reports whether the first token of a pattern is a wildcard.
func hasAnyRoot(pattern string) bool { return subject.HasWildcard(subject.Token(pattern, 0)) }

// known returns the part for a pattern that a configuration shows.
func (t *tracer) known(pattern string) part {
	p := part{pattern: pattern}
	t.noteMention(p)
	return p
}

func (t *tracer) noteMention(p part) { t.mentioned = t.mentioned || t.subscriber.mentions(p) }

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
		if config.Name == mqtt.StreamName && t.subscriber.namesData() {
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
		// Each level of transforms can multiply the parts. One part for all subjects errs on the side of refusing.
		if len(seen) > PatternsMax*EntriesMax {
			return []part{t.known(">")}
		}
	}
	return parts
}

// origin returns the parts of the stream that a mirror or source copies.
func (t *tracer) origin(source *jsapi.StreamSource) []part {
	if config := t.origins(source); config != nil {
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
		case p.opaque && hasAnyRoot(common) && t.subscriber.allowsAll() && !t.subscriber.DeniesData():
			// A filter such as "*.orders" is no more likely than ">" to select "$SYS.>", so the stored subjects decide.
			result = append(result, part{pattern: common, opaque: true})
		case p.opaque && common != p.pattern:
			result = append(result, t.known(common))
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

	var denied []string
	for _, p := range parts {
		renamed := part{pattern: mapped(p.pattern), opaque: p.opaque, granted: !p.opaque && t.readable(p), numbered: mapping.BeginsWithNumber()}
		result = append(result, renamed)
		if !p.opaque {
			t.noteMention(renamed)
		}
		// An operator who allows the new subjects by name has meant the user to read them.
		if !t.subscriber.allowsAll() && containedIn(renamed.pattern, t.subscriber.allow) {
			continue
		}
		for _, entry := range t.rules.deny {
			if common, overlaps := subject.Intersection(p.pattern, entry); overlaps && (isData(entry) || !p.opaque) {
				denied = append(denied, mapped(common))
			}
		}
	}
	t.rules.deny = distinct(slices.Concat(t.rules.deny, denied))
	return result
}
