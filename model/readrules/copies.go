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
func (s *Subscriber) CheckConfig(config, old *jsapi.StreamConfig, cluster Cluster) (refusal string) {
	if old == nil {
		old = &jsapi.StreamConfig{}
	} else if rules := s.Scope(old, cluster).Rules(); rules != nil && (!keepsInputs(config, old) || len(s.grants) > 0) {
		// The messages stay, so the configuration must still show that the rules concern them. A further subject could turn a publish rule
		// for all of the stream into a grant.
		if after := s.Scope(config, cluster).Rules(); after == nil || !after.within(rules) {
			return rules.obstacle(">") + ", and this update would lift that restriction; keep the stream's subjects, sources and transform, " +
				"or update it as a user who may read all of it"
		}
	}

	refusal = s.checkInboxes(config, old)
	for _, source := range config.Copied() {
		if !hasSource(old, source) {
			refusal = cmp.Or(refusal, s.checkSource(source, cluster))
		}
	}

	if newlyTransforms(config, old) {
		t := s.tracer(cluster)
		t.traced[config.Name] = nil
		refusal = cmp.Or(refusal, t.checkCopy(t.inputs(config), config.SubjectTransform.Source))
	}

	republish := config.Republish
	if !newlyRepublishes(config, old) {
		return refusal
	}
	if republish.NamesRequest() && (s.DeniesData() || !s.allowsAll) && !reflect.DeepEqual(republish, old.Republish) {
		// The server would make those requests without the user's rules.
		return fmt.Sprintf("%s: a user with subscribe rules may not republish to the request %.256q", Violation, republish.Destination)
	}
	t := s.tracer(cluster)
	parts := t.stored(config)
	return cmp.Or(refusal, t.checkCopy(parts, republish.Source), t.checkOverheard(parts, republish))
}

// newlyTransforms reports whether a stream has a subject transform that is new, or that gets new inputs.
func newlyTransforms(config, old *jsapi.StreamConfig) bool {
	return config.SubjectTransform != nil && !(hasInputs(old, config) && reflect.DeepEqual(config.SubjectTransform, old.SubjectTransform))
}

// newlyRepublishes is newlyTransforms for republish.
func newlyRepublishes(config, old *jsapi.StreamConfig) bool {
	return config.Republish != nil && !(hasInputs(old, config) && reflect.DeepEqual(config.Republish, old.Republish))
}

// checkOverheard returns why the user may not have an origin that is elsewhere republished to subjects that the user may subscribe to, or
// "". Unlike a stored copy, a republished message is never held to the allow list.
func (t *tracer) checkOverheard(parts []part, republish *jsapi.Republish) string {
	s := t.subscriber
	if s.allowsAll || !s.namesData || !s.allow().overlap(subject.DestinationPattern(republish.Destination)) {
		return ""
	}

	allowed := t.scope(parts).rules
	for _, p := range t.selected(parts, cmp.Or(republish.Source, ">")) {
		if p.opaque && !allowed.Covers(p.pattern) {
			return allowed.obstacle(p.pattern) + unseenOrigin
		}
	}
	return ""
}

// unseenOrigin ends the refusal of a copy whose origin is in another domain or account.
const unseenOrigin = ", and this server cannot see the subjects of the origin; give the mirror or source a filter"

// HiddenIn returns the patterns that a configuration which has passed CheckConfig needs in jsapi.MetadataHidden. CheckConfig sees only the
// subjects that configurations show, but a stream also stores the deliveries that it captures, and whatever its origins have captured. Any
// subject can be a deliver subject, so refusing the streams that could rename a denied delivery would refuse ordinary ones.
func (s *Subscriber) HiddenIn(config, old *jsapi.StreamConfig, cluster Cluster) []string {
	if !s.deniesData {
		return nil
	}
	old = cmp.Or(old, &jsapi.StreamConfig{})
	hidden := old.Hidden() // the user may not remove any
	sameRenames := reflect.DeepEqual(config.SubjectTransform, old.SubjectTransform) && reflect.DeepEqual(config.Republish, old.Republish)
	if sameRenames && hasInputs(old, config) {
		return hidden
	}

	var sources []string
	if transform := config.SubjectTransform; transform != nil {
		sources = append(sources, cmp.Or(transform.Source, ">"))
	}
	if config.Republish != nil {
		sources = append(sources, config.Republish.Source)
	}

	before, after := s.renamedParts(old, cluster), s.renamedParts(config, cluster)
	for _, entry := range s.deny().overlappingAny(sources) {
		// If the stream is seen to rename denied subjects already, somebody who may read them has set that up, and relies on it.
		overlaps := func(p part) bool { return p.overlaps(entry) }
		intended := slices.ContainsFunc(before, overlaps) && slices.ContainsFunc(after, overlaps)
		if isData(entry) && !intended {
			hidden = append(hidden, entry)
		}
	}
	return hidden
}

// renamedParts returns what the configurations show that a stream's subject transform and republish select.
func (s *Subscriber) renamedParts(config *jsapi.StreamConfig, cluster Cluster) (parts []part) {
	if transform := config.SubjectTransform; transform != nil {
		t := s.tracer(cluster)
		t.traced[config.Name] = nil
		parts = t.selected(t.inputs(config), cmp.Or(transform.Source, ">"))
	}
	if config.Republish != nil {
		t := s.tracer(cluster)
		parts = append(parts, t.selected(t.stored(config), cmp.Or(config.Republish.Source, ">"))...)
	}
	return parts
}

// checkSource is CheckConfig for a new mirror or source.
func (s *Subscriber) checkSource(source *jsapi.StreamSource, cluster Cluster) string {
	for _, transform := range transformsOf(source) {
		t := s.tracer(cluster)
		if refusal := t.checkCopy(t.origin(source), transform.Source); refusal != "" {
			return refusal
		}
		// The origin may hold subjects that it no longer captures, and this server cannot look at its messages.
		if origin := cluster.Origins(source); origin != nil {
			if rules := s.Scope(origin, cluster).Rules(); rules != nil && !rules.Covers(transform.Source) {
				return rules.Refusal(transform.Source)
			}
		}
		if renames(transform) && s.deny().find(transform.Source, isData) != "" {
			return t.scope(nil).rules.Refusal(transform.Source)
		}
	}
	return ""
}

// checkCopy ends the trace of some parts, and returns why the user may not have those copied that a filter selects, or "".
func (t *tracer) checkCopy(parts []part, filter string) string {
	selected := t.selected(parts, cmp.Or(filter, ">"))
	scope := t.scope(parts)
	binding := scope.Rules()
	if scope.opaque && scope.mentioned {
		binding = scope.rules
	}

	for _, p := range selected {
		switch {
		case !p.opaque && binding != nil && !binding.Covers(p.pattern):
			return binding.Refusal(p.pattern)
		case p.opaque && t.subscriber.deniesData && !scope.rules.Covers(p.pattern):
			// Nothing shows what would arrive, and a consumer that is created before it does would deliver it unchecked. An allow list is
			// no such reason, because most lists mention none of the origin's subjects.
			return scope.rules.obstacle(p.pattern) + unseenOrigin
		}
	}
	return ""
}

// within reports whether r allows nothing that other rules do not allow, and denies all that they deny.
func (r *Rules) within(other *Rules) bool {
	return other.allow.containEach(r.allow) && r.deny.containEach(other.deny)
}

// keepsInputs reports whether a configuration still describes all that a stream has stored under an old one.
func keepsInputs(config, old *jsapi.StreamConfig) bool {
	return hasInputs(config, old) && reflect.DeepEqual(config.SubjectTransform, old.SubjectTransform)
}

// hasInputs reports whether a configuration has all subjects and sources of another.
func hasInputs(config, other *jsapi.StreamConfig) bool {
	lacks := func(source *jsapi.StreamSource) bool { return !hasSource(config, source) }
	return containsAll(config.Subjects, other.Subjects) && !slices.ContainsFunc(other.Copied(), lacks)
}

// containsAll reports whether each of the patterns is contained in one of the wider ones.
func containsAll(wider, patterns []string) bool {
	return newPatterns(wider).containEach(newPatterns(patterns))
}

// hasSource reports whether a stream copies the same messages as source does, under the same subjects.
func hasSource(config *jsapi.StreamConfig, source *jsapi.StreamSource) bool {
	return slices.ContainsFunc(config.Copied(), func(other *jsapi.StreamSource) bool {
		return other.Name == source.Name && other.FilterSubject == source.FilterSubject &&
			slices.Equal(other.SubjectTransforms, source.SubjectTransforms) &&
			reflect.DeepEqual(other.External, source.External) && reflect.DeepEqual(other.Consumer, source.Consumer)
	})
}
