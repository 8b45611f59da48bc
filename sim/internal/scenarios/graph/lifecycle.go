package graph

import (
	"reflect"
	"slices"
	"strings"
	"time"

	"weir/sim/internal/excuse"
	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
	"weir/sim/internal/scenarios/features"
)

// create creates a stream with a random configuration, and up to two consumers.
func (o *owner) create(r *keyed.Rand) {
	config := o.drawStream(r)
	s := &stream{period: requested(o.client.Now()), owner: o, removed: map[*message]bool{}, missed: map[*message]reading{}, clearedAt: -1}
	o.incarnations = append(o.incarnations, s)
	refusal := o.configure(s, "STREAM.CREATE.", config)
	if refusal != nil {
		s.unknown = true
		return
	}
	s.begun = o.client.Now()
	o.stream = s
	for range r.Below(consumersMax + 1) {
		o.addConsumer(r)
	}
}

// updateAny changes a few of all the fields that a configuration has.
func (o *owner) updateAny(r *keyed.Rand) {
	o.update(r, drawFields(r, streamFieldNames)...)
}

func (o *owner) update(r *keyed.Rand, fields ...string) {
	d := &draft{owner: o, r: r, config: clone(o.config)}
	d.change(streamFields(), fields)
	if reflect.DeepEqual(d.config, o.config) { // these fields do not apply to the stream
		o.publish(r)
		return
	}
	o.put(d.config)
}

// reselect changes the filter or transforms of a source while messages that it selects before and after are on their way. Steps of two
// owners seldom come that close.
func (o *owner) reselect(r *keyed.Rand) {
	sources, _ := o.config["sources"].([]object)
	if len(sources) == 0 {
		o.publish(r)
		return
	}
	at := r.Below(len(sources))
	source := clone(sources[at])
	before := convert[sourceConfig](source)

	key := keyed.Pick(r, keys...)
	delete(source, "filter_subject")
	delete(source, "subject_transforms")
	if filters := before.filters(); len(filters) > 0 {
		key = strings.Split(filters[0], ".")[1]
	} else {
		source["filter_subject"] = keyFilter(key)
	}

	o.graph.ownerOf(before.Name).upstream().inject(key)

	config := clone(o.config)
	config["sources"] = slices.Replace(slices.Clone(sources), at, at+1, source)
	o.client.Sleep(time.Duration(r.LogBetween(1000, 100_000)) * time.Microsecond)
	o.put(config)
}

// put updates the stream.
func (o *owner) put(config object) {
	if config["retention"] != o.config["retention"] {
		o.forgetFeeds()
	}
	asked, gainsInterest := o.client.Now(), config["retention"] == interest && o.config["retention"] == limits
	refusal := o.configure(o.stream, "STREAM.UPDATE.", config)
	if refusal == nil && gainsInterest {
		o.expectFeeds(asked)
	}
}

// expectFeeds follows a change to interest retention that was asked for at a time. The local copies from before then must have their
// sourcing consumers by now. Whether a copy was changing meanwhile is known only later.
func (o *owner) expectFeeds(asked int64) {
	r := o.once("CONSUMER.LIST."+o.name, nil)
	listed := r != nil && r.Error == nil && !o.stream.emptiedSince(asked)
	for _, l := range o.copies() {
		feeds := func(c listedConsumer) bool { return c.feeds(l) }
		if listed && l.config.External == nil && l.steadySince <= asked && l.unfedAt == 0 && !slices.ContainsFunc(r.Consumers, feeds) {
			l.unfedAt = o.client.Now()
		}
	}
}

// configure sends a configuration, and records it with the links that it begins and ends.
func (o *owner) configure(s *stream, api string, config object) (refusal *response.Error) {
	v := convert[streamVersion](config)
	v.period = requested(o.client.Now())
	s.unanswered = v
	refusal = o.change(api+o.name, config)
	s.unanswered = nil
	if refusal == nil {
		v.begun = o.client.Now()
		o.config = config
		s.adopt(v)
	} else if o.doubtAt != 0 && !refusesEveryAttempt(v, refusal) {
		s.doubt(v)
	}
	return refusal
}

// refusesEveryAttempt reports whether the reason lies in the stream's own configurations. A cycle depends on those of other streams.
// A seal switches on deny_delete and deny_purge, so its own repetition is refused for lacking them.
func refusesEveryAttempt(v *streamVersion, e *response.Error) bool {
	repeatsSeal := v.Sealed && strings.Contains(e.Description, "can not cancel deny")
	return e.ErrCode == streamInvalid && !repeatsSeal && !strings.Contains(e.Description, "detected cycle")
}

// doubt records a configuration that was refused for a reason which may not have held for an earlier attempt.
func (s *stream) doubt(v *streamVersion) {
	s.doubted = append(s.doubted, v)
	if len(s.configs) > 0 {
		known := s.config()
		sameLimits := v.Sealed == known.Sealed && v.Discard == known.Discard && v.DenyPurge == known.DenyPurge
		if sameLimits && v.Retention == known.Retention && reflect.DeepEqual(v.origins(), known.origins()) {
			return
		}
	}

	s.unknown = true
	s.owner.client.Excuse(excuse.UpdateInDoubt)
	for _, source := range v.origins() {
		s.addLink(source, v.period)
	}
}

// adopt records a configuration that was accepted.
func (s *stream) adopt(v *streamVersion) {
	if len(s.configs) > 0 {
		s.config().mayEnd = v.mayBegin
		s.config().ended = v.begun
	}
	s.configs = append(s.configs, v)
	added := slices.Clone(v.origins())
	for _, l := range s.links {
		if !l.current() {
			continue
		}
		at := slices.IndexFunc(added, l.config.sameSource)
		if at < 0 {
			l.mayEnd = v.mayBegin
			l.ended = v.begun
			continue
		}
		l.startSeq = max(l.startSeq, added[at].StartSeq)
		added = slices.Delete(added, at, at+1)
	}
	for _, source := range added {
		s.addLink(source, v.period)
	}
}

func (s *stream) addLink(source *sourceConfig, p period) {
	g := s.owner.graph
	origin := g.ownerOf(source.Name)
	l := &link{period: p, config: source, copy: s, origin: origin, startSeq: source.StartSeq, inheritedAt: -1, steadySince: p.begun, fedSince: never}
	for _, earlier := range g.links {
		if earlier.origin == origin && earlier.copy.owner == s.owner && earlier.mayBegin < p.mayBegin {
			if earlier.copy != s {
				l.inheritedAt = p.begun
			}
			l.inheritedAt = max(l.inheritedAt, earlier.inheritedAt)
			l.startSeq = max(l.startSeq, earlier.startSeq)
		}
	}
	s.links = append(s.links, l)
	g.links = append(g.links, l)
}

// forgetFeeds is called before a change after which the copies of the stream may have to create their sourcing consumers anew.
func (o *owner) forgetFeeds() {
	for _, l := range o.copies() {
		l.fedSince = never
	}
}

// delete reads the stream a last time and deletes it. A later step may create another one.
func (o *owner) delete(_ *keyed.Rand) {
	s := o.stream
	o.read()

	asked := o.client.Now()
	o.remove()
	for _, l := range s.links {
		if l.current() {
			l.mayEnd = asked
			l.ended = o.client.Now()
		}
	}
}

// dismantle gives the stream all the consumers that it may have, changes its subjects and its retention to interest, and deletes the
// consumers one by one. Replicas, and states that were loaded from checkpoints, have to agree on the sweeps that this starts.
func (o *owner) dismantle() {
	r := keyed.Key(o.graph.spec.Config).Rand("graph dismantling", uint64(o.index))
	for range consumersMax {
		o.addConsumer(r)
	}

	if o.stream.config().Retention == interest {
		o.update(r, "retention")
	}
	o.update(r, "subjects")
	o.update(r, "retention")

	for range consumersMax {
		o.deleteConsumer(r)
	}
	// Limits retention ends the sweeps, which would go on during the round trip.
	o.update(r, "retention")
}

// remove asks for the deletion of the stream.
func (o *owner) remove() {
	o.forgetFeeds()
	for _, l := range o.stream.links {
		l.steadySince = never
		l.fedSince = never
	}
	refusal := o.change("STREAM.DELETE."+o.name, nil)
	if refusal != nil && refusal.ErrCode != streamNotFound {
		o.graph.report(violated("delete-refused", "%s cannot be deleted: %s", o.name, refusal.Description))
	}
	o.stream = nil
}

// backUpAndDelete replaces the stream by its backup, which a later step restores.
func (o *owner) backUpAndDelete(r *keyed.Rand) {
	var archive *features.Archive
	o.client.All(
		func() { o.outrunBackup(r) },
		func() { archive = features.TakeBackup(o.client, o.name, true) },
	)
	o.replaceBy(archive, r)
}

// replaceBy deletes the stream, and leaves a backup of it for a later step.
func (o *owner) replaceBy(archive *features.Archive, r *keyed.Rand) {
	s := o.stream
	o.outrunBackup(r)
	o.remove()

	o.archive = archive
	if last := archive.LastSeq; s.restoredAt == 0 || last < s.archivedThrough {
		s.archivedThrough = last
	}
	s.restoredAt = never
	for _, l := range s.links {
		l.inheritedAt = o.client.Now() // what it has acknowledged since the backup is gone with it
	}
}

// restore restores the last incarnation, and lets its consumers go on.
func (o *owner) restore(r *keyed.Rand) {
	s, archive := o.incarnations[len(o.incarnations)-1], o.archive
	refusal := archive.Restore(o.client)
	o.archive = nil
	if refusal != "" {
		o.graph.report(violated("restore-refused", "the backup of %s cannot be restored: %s", o.name, refusal))
		s.unknown = true
		return
	}
	o.stream = s
	s.restoredAt = o.client.Now()
	for _, l := range s.links {
		l.steadySince = s.restoredAt
	}

	// Two streams from one backup share its messages, and neither descends from the other.
	if o.graph.spec.Focus != "" && len(o.steps) > 0 && r.Chance(200) {
		o.replaceBy(archive, r)
		return
	}

	for _, c := range s.living() {
		o.fetchFrom(c, r)
	}
}
