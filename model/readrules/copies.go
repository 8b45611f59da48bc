package readrules

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"weir/model/jsapi"
	"weir/model/subject"
)

// A user who may configure streams could have the server copy messages to subjects that the user may read. So what a configuration newly
// copies, renames or republishes is held to the user's rules. What the stream does already is not, because applications declare their
// streams at each start.

// CheckConfig returns why the user may not give a stream a normalized configuration, or "". old is nil for a new stream.
func (s *Subscriber) CheckConfig(config, old *jsapi.StreamConfig, origins Origins) (refusal string) {
	if old == nil {
		old = &jsapi.StreamConfig{}
	} else if rules := s.Scope(old, origins).Rules(nil); rules != nil && !keepsInputs(config, old) {
		// The messages stay, so the configuration must still show that the rules concern them.
		if after := s.Scope(config, origins).Rules(nil); after == nil || !after.within(rules) {
			return rules.obstacle(">") + ", and this update would lift that restriction; keep the stream's subjects, sources and transform, " +
				"or update it as a user who may read all of it"
		}
	}

	for _, source := range config.Copied() {
		if !hasSource(old, source) {
			refusal = cmp.Or(refusal, s.checkSource(source, origins))
		}
	}

	gainsInput := !containsAll(old.Subjects, config.Subjects) ||
		slices.ContainsFunc(config.Copied(), func(source *jsapi.StreamSource) bool { return !hasSource(old, source) })
	if transform := config.SubjectTransform; transform != nil && (gainsInput || !reflect.DeepEqual(transform, old.SubjectTransform)) {
		t := s.tracer(origins)
		t.traced[config.Name] = nil
		refusal = cmp.Or(refusal, t.checkCopy(t.inputs(config), transform.Source, renames(*transform)))
	}

	republish := config.Republish
	if republish == nil || !gainsInput && reflect.DeepEqual(republish, old.Republish) {
		return refusal
	}
	if republish.NamesRequest() && (s.DeniesData() || !s.allowsAll()) && !reflect.DeepEqual(republish, old.Republish) {
		// The server would make those requests without the user's rules.
		return fmt.Sprintf("%s: a user with subscribe rules may not republish to the request %.256q", Violation, republish.Destination)
	}
	t := s.tracer(origins)
	return cmp.Or(refusal, t.checkCopy(t.stored(config), republish.Source, true))
}

// checkSource is CheckConfig for a new mirror or source.
func (s *Subscriber) checkSource(source *jsapi.StreamSource, origins Origins) string {
	for _, transform := range transformsOf(source) {
		t := s.tracer(origins)
		if refusal := t.checkCopy(t.origin(source), transform.Source, renames(transform)); refusal != "" {
			return refusal
		}
		// The origin may hold subjects that it no longer captures, and this server cannot look at its messages.
		if origin := origins(source); origin != nil {
			if rules := s.Scope(origin, origins).Rules(nil); rules != nil && !rules.Covers(transform.Source) {
				return rules.Refusal(transform.Source)
			}
		}
		deniesData := func(entry string) bool { return isData(entry) && subject.Overlaps(transform.Source, entry) }
		if renames(transform) && slices.ContainsFunc(s.deny, deniesData) {
			return t.rules.Refusal(transform.Source)
		}
	}
	return ""
}

// checkCopy ends the trace of some parts, and returns why the user may not have those copied that a filter selects, or "". hidesNames is
// set if the copies get other subjects, so that the rules cannot be applied when the copies are read.
func (t *tracer) checkCopy(parts []part, filter string, hidesNames bool) string {
	filter = cmp.Or(filter, ">")
	selected := t.selected(parts, filter)
	scope := t.scope(parts)
	for _, p := range selected {
		var binds bool
		switch {
		case p.opaque:
			// Nothing shows what would arrive, and a consumer that is created before it does would deliver it unchecked.
			binds = t.subscriber.DeniesData() || hidesNames && !t.subscriber.allowsAll()
		case scope.opaque:
			binds = scope.mentioned
		default:
			binds = scope.restricted
		}
		if !binds || scope.rules.Covers(p.pattern) {
			continue
		}
		if p.opaque {
			return scope.rules.obstacle(p.pattern) + ", and this server cannot see the subjects of the origin; give the mirror or source a filter"
		}
		return scope.rules.Refusal(p.pattern)
	}
	return ""
}

// within reports whether r allows nothing that other rules do not allow, and denies all that they deny.
func (r *Rules) within(other *Rules) bool {
	return containsAll(other.allow, r.allow) && containsAll(r.deny, other.deny)
}

// keepsInputs reports whether a configuration still describes all that a stream has stored under an old one.
func keepsInputs(config, old *jsapi.StreamConfig) bool {
	dropped := func(source *jsapi.StreamSource) bool { return !hasSource(config, source) }
	return containsAll(config.Subjects, old.Subjects) && !slices.ContainsFunc(old.Copied(), dropped) &&
		reflect.DeepEqual(config.SubjectTransform, old.SubjectTransform)
}

// containsAll reports whether each of the patterns is contained in one of the wider ones.
func containsAll(wider, patterns []string) bool {
	// A stream can have many thousands of subjects, and an update leaves most of them as they are.
	sorted := slices.Sorted(slices.Values(wider))
	wildcards := slices.DeleteFunc(slices.Clone(wider), func(pattern string) bool { return !subject.HasWildcard(pattern) })
	return !slices.ContainsFunc(patterns, func(pattern string) bool {
		_, same := slices.BinarySearch(sorted, pattern)
		return !same && !slices.ContainsFunc(wildcards, func(other string) bool { return subject.Subset(pattern, other) })
	})
}

// hasSource reports whether a stream copies the same messages as source does, under the same subjects.
func hasSource(config *jsapi.StreamConfig, source *jsapi.StreamSource) bool {
	return slices.ContainsFunc(config.Copied(), func(other *jsapi.StreamSource) bool {
		return other.Name == source.Name && other.FilterSubject == source.FilterSubject &&
			slices.Equal(other.SubjectTransforms, source.SubjectTransforms) &&
			reflect.DeepEqual(other.External, source.External) && reflect.DeepEqual(other.Consumer, source.Consumer)
	})
}
