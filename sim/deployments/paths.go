package deployments

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"weir/model/subject"
)

// This file reads a story's configuration as its users would: which sites reach each other, what a user is allowed, and by which ways a
// message can get into a stream. It describes no behaviour under faults.

func matchesAny(name string, patterns []string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool { return subject.Matches(name, pattern) })
}

func overlapsAny(filter string, patterns []string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool { return subject.Overlaps(filter, pattern) })
}

func (l *ledger) site(name string) step   { return l.story.find("site", name) }
func (l *ledger) servers(site string) int { return max(l.site(site).number("servers"), 1) }

func (l *ledger) sites() []string {
	names := []string{"hub"}
	for _, leaf := range l.story.leaves() {
		names = append(names, leaf.name)
	}
	return names
}

// linkDenies reports whether the hub's user for a site has been denied to publish or to subscribe to a subject, from a time on.
func (l *ledger) linkDenies(site, action, name string, since time.Time) bool {
	allows := func(p permissions) bool { return !matchesAny(name, p.list("link."+action+".deny")) }
	return !l.site("hub").has("link_users", "callout") && !slices.ContainsFunc(l.rightsSince(site, since), allows)
}

// everDenied returns the subjects that a rule of a link has ever kept from passing from one site to another.
func (l *ledger) everDenied(from, to string) (denied []string) {
	if from == to {
		return nil
	}
	denied = append(l.site(from).list("remote.deny_exports"), l.site(to).list("remote.deny_imports")...)
	if l.site("hub").has("link_users", "callout") {
		return denied
	}
	for _, p := range l.rights[from] {
		denied = append(denied, p.list("link.publish.deny")...)
	}
	for _, p := range l.rights[to] {
		denied = append(denied, p.list("link.subscribe.deny")...)
	}
	return denied
}

func betweenLeaves(a, b string) bool { return a != b && a != "hub" && b != "hub" }

// isolated reports whether the hub keeps two leaf nodes apart.
func (l *ledger) isolated(a, b string) bool {
	const request = "remote.request_isolation"
	return betweenLeaves(a, b) && (l.site("hub").has("leafnodes.isolate_leafnode_interest") || l.site(a).has(request) && l.site(b).has(request))
}

// adjoin reports whether two sites learn each other's subscriptions.
func (l *ledger) adjoin(a, b string) bool {
	withholds := func(site string) bool { return l.site(site).has("remote.request_isolation", "remote.hub") }
	return !betweenLeaves(a, b) || !l.isolated(a, b) && !withholds(a) && !withholds(b)
}

// queuedFor reports whether a link keeps a message for a stream at its other end while it is down.
func (l *ledger) queuedFor(s *stream, m *message) bool {
	// For a leaf node, all other sites are on the hub's side.
	onSendersSide := func(origin string) bool {
		site := l.stream(origin).site
		return site == m.site || s.site != "hub" && site != s.site
	}
	hasSourceThere := slices.ContainsFunc(s.configs, func(c step) bool { return slices.ContainsFunc(originsOf(c), onSendersSide) })
	return m.fromMQTT() && m.number("qos") > 0 && m.site != s.site && !betweenLeaves(m.site, s.site) && !hasSourceThere
}

// crosses reports whether the rules of the links have let a subject pass from one site to another, at or after a time.
func (l *ledger) crosses(from, to, name string, since time.Time) bool {
	denied := matchesAny(name, append(l.site(from).list("remote.deny_exports"), l.site(to).list("remote.deny_imports")...))
	return from == to || !(denied || l.linkDenies(from, "publish", name, since) || l.linkDenies(to, "subscribe", name, since))
}

// mayHold returns filters for all subjects that a stream or its origins may have, as far as the configuration at its site tells.
func (l *ledger) mayHold(s *stream) (filters []string) {
	for _, u := range l.upstream(s) {
		if filters = append(filters, u.config().list("subjects")...); u.site != s.site {
			return []string{">"}
		}
	}
	return filters
}

// narrow reports whether a link between two sites has an allow list, which has neither renamed subjects nor those of objects.
func (l *ledger) narrow(a, b string) bool {
	return a != b && !l.site("hub").has("link_users", "callout") && (l.site(a).has("narrow_link") || l.site(b).has("narrow_link"))
}

// arrives returns the subject under which a publish is allowed to reach the clients and streams at a place, or "" if it is not.
func (l *ledger) arrives(m *message, at client) string {
	account, name := l.story.find("account", "A"), m.subject
	published := name
	if m.scheduled() {
		published += pendingToken + "1"
	}
	switch {
	case m.sent.IsZero() || l.isolated(m.site, at.site) || !l.crosses(m.site, at.site, published, m.sent):
		return ""
	case !slices.ContainsFunc(l.rightsSince(m.user, m.sent), func(p permissions) bool { return p.mayPublish(name) }):
		return ""
	case m.account() == at.account():
		return name
	case at.account() == "B" && account.has("stream_import") && name[0] == 'a':
		return strings.TrimPrefix(account.text("import.prefix")+"."+name, ".")
	case at.account() == "A" && account.has("service_import") && name[0] == 'b':
		return name
	}
	return ""
}

// due is arrives for a publish that nothing stands in the way of.
func (l *ledger) due(m *message, at client) string {
	denied := matchesAny(m.subject, l.everDenied(m.site, at.site))
	if denied || !l.adjoin(m.site, at.site) || !l.always(m.user, func(p permissions) bool { return p.mayPublish(m.subject) }) {
		return ""
	}
	if l.rollupRefused(m, at) {
		return ""
	}
	return l.arrives(m, at)
}

// rightsSince returns the permissions that a user has had at or after a time. An unrestricted user has one that has no options.
func (l *ledger) rightsSince(user string, t time.Time) []permissions {
	if l.rights[user] == nil {
		return []permissions{{}}
	}
	return slices.DeleteFunc(slices.Clone(l.rights[user]), func(p permissions) bool { return !p.until.IsZero() && p.until.Before(t) })
}

// always reports whether something is true of all permissions that a user has had.
func (l *ledger) always(user string, holds func(permissions) bool) bool {
	return !slices.ContainsFunc(l.rights[user], func(p permissions) bool { return !holds(p) })
}

func (p permissions) mayPublish(name string) bool {
	return !matchesAny(name, p.list("publish.deny")) && (!p.has("publish.allow") || matchesAny(name, p.list("publish.allow")))
}

// allows reports whether an entry of the allow list covers a filter, or there is no such list.
func (p permissions) allows(filter string) bool {
	return !p.has("subscribe.allow") || slices.ContainsFunc(p.list("subscribe.allow"), func(entry string) bool { return subject.Subset(filter, entry) })
}

// mayGet reports whether the user may subscribe to all that a filter or a subject selects.
func (p permissions) mayGet(filter string) bool {
	return p.allows(filter) && !overlapsAny(filter, p.list("subscribe.deny"))
}

func (p permissions) checked() bool { return checked(p.step) }

// binds reports whether the rules decide about a subject outside of buckets: it is denied, or the allow list has more than an inbox.
func (p permissions) binds(name string) bool {
	return p.checked() || len(p.list("subscribe.allow")) > 0 || matchesAny(name, p.list("subscribe.deny"))
}

// way is one path of a message into a stream.
type way struct {
	// name is its subject in the stream, and guarded the subject under which it has entered the streams of that site.
	name, guarded string
	// origin is the stream that it is copied from, and republisher the stream whose output is captured. Both are nil for a client's publish.
	origin, republisher *stream
}

func (w way) direct() bool { return w.origin == nil && w.republisher == nil }

// ways returns each way by which a stream is allowed to get a message, under any configuration that it has had.
func (l *ledger) ways(s *stream, m *message) (all []way) {
	transform := func(name string) string {
		if stem, ok := strings.CutSuffix(name, ".y"); ok && s.ever("subject_transform") && !strings.Contains(stem, ".") {
			return stem + ".z"
		}
		return name
	}
	if name := l.arrives(m, s.client); name != "" && matchesAny(name, s.config().list("subjects")) && m.expects(s) {
		all = append(all, way{name: transform(name), guarded: transform(name)})
	}
	for _, from := range l.republishers(s) {
		for _, w := range l.ways(from, m) {
			if name := "r." + w.name; matchesAny(name, s.config().list("subjects")) {
				all = append(all, way{name: name, guarded: name, republisher: from})
			}
		}
	}
	for _, name := range originsOf(s.config()) {
		origin := l.stream(name)
		for _, w := range l.ways(origin, m) {
			selected := slices.ContainsFunc(s.configs, func(c step) bool { return matchesAny(w.name, filtersOfCopy(c)) })
			if !selected || origin.site != s.site && l.linkDenies(s.site, "subscribe", w.guarded, latest(m.sent, s.created)) {
				continue
			}
			if s.ever("from.rename") {
				w.name = "t" + w.name[1:]
			}
			if w.name, w.origin = transform(w.name), origin; origin.site != s.site {
				w.guarded = w.name
			}
			all = append(all, w)
		}
	}
	return all
}

// expects reports whether a publish names no other stream as the one that it is meant for.
func (m *message) expects(s *stream) bool { return !m.has("expect") || m.text("expect") == s.name }

// republishers returns the streams whose output a stream may capture.
func (l *ledger) republishers(s *stream) []*stream {
	if !s.config().isArchive() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(l.streams), func(from *stream) bool {
		return !from.ever("republish") || from.account() != s.account() || l.isolated(from.site, s.site)
	})
}

// upstream returns a stream and all whose messages it gets, directly or not.
func (l *ledger) upstream(s *stream) []*stream {
	all := []*stream{s}
	for _, from := range l.republishers(s) {
		all = append(all, l.upstream(from)...)
	}
	for _, origin := range originsOf(s.config()) {
		all = append(all, l.upstream(l.stream(origin))...)
	}
	return all
}

// copiesOf returns the streams that copy a stream directly.
func (l *ledger) copiesOf(origin *stream) []*stream {
	return slices.DeleteFunc(slices.Clone(l.streams), func(s *stream) bool { return !slices.Contains(originsOf(s.config()), origin.name) })
}

// entitled reports whether a user has always been allowed all that filters select in a stream. No filters select everything.
// It says nothing about the deny rules of links.
func (l *ledger) entitled(who client, s *stream, filters []string) bool {
	var subjects []string
	renames := false
	for _, u := range l.upstream(s) {
		// The configuration of this site does not say what an external origin or a copy of one holds, except through the filter.
		external := func(origin string) bool {
			return slices.ContainsFunc(l.upstream(l.stream(origin)), func(from *stream) bool { return from.site != u.site })
		}
		if slices.ContainsFunc(originsOf(u.config()), external) {
			for _, c := range u.configs {
				subjects = append(subjects, c.list("from.filter_subject")...)
			}
		}
		subjects, renames = append(subjects, u.config().list("subjects")...), renames || u.ever("from.rename", "subject_transform")
	}
	unlisted := func(filter string) bool {
		return !slices.ContainsFunc(narrowLink, func(entry string) bool { return subject.Subset(filter, entry) })
	}
	if l.narrow(who.site, s.site) && (renames || slices.ContainsFunc(subjects, unlisted)) {
		return false
	}
	return l.adjoin(who.site, s.site) && l.always(who.user, func(p permissions) bool {
		allowed := func(filters []string) bool {
			return len(filters) > 0 && !slices.ContainsFunc(filters, func(filter string) bool { return !p.mayGet(filter) })
		}
		restricted := p.has("subscribe.allow", "subscribe.deny")
		return !restricted || !renames && !p.checked() && (allowed(filters) || allowed(subjects))
	})
}

func (r *receiver) ackPolicy() string {
	if r.text("mode") == "ordered" {
		return "none"
	}
	return cmp.Or(r.text("ack_policy"), "explicit")
}

// filters returns the filters of a step that reads a stream, or nil if it has none.
func (s step) filters() []string {
	for _, key := range []string{"subject", "filter_subject", "filter_subjects"} {
		if s.has(key) {
			return s.list(key)
		}
	}
	return nil
}

func (r *receiver) selects(name string) bool {
	return r.filters() == nil || matchesAny(name, r.filters())
}

// startsLate reports whether a consumer leaves out messages that were stored before it was created.
func (r *receiver) startsLate() bool {
	return r.has("deliver_policy") && r.text("deliver_policy") != "by_start_sequence" && r.text("mode") != "ordered"
}

// selected reports whether a worker has asked for a message, and would recognize it.
func (v *verdict) selected(w *receiver, m *message) bool {
	ways := v.ways(w.stream, m)
	selected := len(ways) > 0 && !slices.ContainsFunc(ways, func(way way) bool { return !w.selects(way.name) })
	return selected && !w.since.IsZero() && !(w.has("headers_only") && m.fromMQTT())
}

// selects reports whether a configuration of a mirror or source selects a message of an origin.
func (v *verdict) selects(s *stream, config step, origin *stream, m *message) bool {
	switch {
	case config.has("from.opt_start_seq") && (!origin.took(m) || origin.copies[m.id][0].seq < uint64(config.number("from.opt_start_seq"))):
		return false
	case config.has("from.opt_start_time") && !m.sent.After(s.since):
		return false
	}
	return !slices.ContainsFunc(v.ways(origin, m), func(w way) bool { return !matchesAny(w.name, filtersOfCopy(config)) })
}

// storedNames returns the subjects that guard the copies of a message in the streams of an account.
func (l *ledger) storedNames(m *message, account string) (names []string) {
	for _, s := range l.streams {
		for _, w := range l.ways(s, m) {
			if s.account() == account {
				names = append(names, w.guarded)
			}
		}
	}
	return names
}

// namesFromAfar returns the new names under which the consumers of streams at other sites may deliver a message past a client.
func (l *ledger) namesFromAfar(m *message, at client) (names []string) {
	for _, s := range l.streams {
		if s.site == at.site || s.account() != at.account() || len(s.readers)+len(l.copiesOf(s)) == 0 {
			continue
		}
		for _, w := range l.ways(s, m) {
			if w.name != w.guarded {
				names = append(names, w.name)
			}
		}
	}
	return names
}

// mayManage reports whether a client may use the JetStream of a site for what its subscribe rules do not cover, such as buckets.
func (l *ledger) mayManage(who client, site string) bool {
	return l.adjoin(who.site, site) && l.always(who.user, func(p permissions) bool { return !p.checked() })
}

// limitsConsumers reports whether a new consumer may be refused for a stream, or with nil for the bucket.
func (l *ledger) limitsConsumers(s *stream) bool {
	return l.story.find("account", "A").has("jetstream.max_consumers") || s != nil && s.ever("max_consumers")
}

// listens reports whether a subscriber has asked for a message in time, has the right to it, and would recognize it.
func (v *verdict) listens(r *receiver, m *message) bool {
	unrecognized := m.clears() || (r.verb == "device" && m.has("increment")) // MQTT 3.1.1 has no headers, and an increment has no payload
	return !m.scheduled() && !unrecognized && v.subscribed(r, m)
}

// subscribed reports whether a subscriber has asked for a message in time, and has the right to it. A session has its subscription with the
// SUBACK, also for the other end of a link that stays up. All others have it once the servers on the way have learned of it.
func (v *verdict) subscribed(r *receiver, m *message) bool {
	name, filter := v.due(m, r.client), r.pattern()
	if name == "" || r.since.IsZero() || !subject.Matches(name, filter) {
		return false
	}
	way := v.outages(m.site, r.site)
	known := way.learned(r.since)
	switch {
	case r.verb == "listen":
		known = way.with(r.connection).learned(r.since)
	case m.acknowledged() && r.persists() && (r.site == m.site || (!betweenLeaves(m.site, r.site) && !way.broken(m.underWay().widened(0, election)))):
		known = r.since
	}
	return m.sent.After(known) && v.always(r.user, func(p permissions) bool { return p.allows(filter) && p.mayGet(name) })
}

// group returns the members of a subscriber's queue group or shared subscription that may get a message. A group belongs to its account.
func (l *ledger) group(r *receiver, m *message) []*receiver {
	return slices.DeleteFunc(slices.Clone(l.receivers), func(other *receiver) bool {
		if r.has("share") {
			return !other.has("share") || other.pattern() != r.pattern()
		}
		return other.text("queue") != r.text("queue") || other.account() != r.account() || !subject.Matches(l.due(m, r.client), other.name)
	})
}

// contested reports whether another user's connection with a device's client id can still be open, because an outage has hidden its end.
func (v *verdict) contested(q *request) bool {
	return slices.ContainsFunc(v.receivers, func(former *receiver) bool {
		sameID := former.verb == "device" && former.name == q.name && former.site == q.site && former.asked.Before(q.asked)
		return sameID && former.user != q.user && !v.outages(q.site, q.site).calm(period{former.asked, q.asked})
	})
}

// mayRead reports whether a client is entitled to what filters select in a stream, and no link is in its way.
func (l *ledger) mayRead(who client, s *stream, filters []string) bool {
	return l.entitled(who, s, filters) && !l.hindered(who.site, s)
}

// hindered reports whether a link between a stream and another site is denied a subject that the stream may have. That can stop the readers
// and copies of its other subjects too.
func (l *ledger) hindered(site string, s *stream) bool {
	denied := append(l.everDenied(s.site, site), l.everDenied(site, s.site)...)
	return len(denied) > 0 && slices.ContainsFunc(l.mayHold(s), func(filter string) bool { return overlapsAny(filter, denied) })
}

// guards returns the subjects by which permissions decide about an entry.
func (v *verdict) guards(s *stream, e *entry) []string {
	names := []string{e.subject}
	if e.message != nil {
		for _, w := range v.ways(s, e.message) {
			names = append(names, w.guarded)
		}
	}
	return names
}

// passes reports whether no rule of a link has ever stood between an entry of a stream and a site.
func (v *verdict) passes(s *stream, e *entry, site string) bool {
	denied := append(v.everDenied(s.site, site), v.everDenied(site, s.site)...)
	return v.adjoin(site, s.site) && !slices.ContainsFunc(v.guards(s, e), func(name string) bool {
		return matchesAny(name, denied) || (v.narrow(site, s.site) && !matchesAny(name, narrowLink))
	})
}

// mayTake reports whether a client has always been allowed an entry of a stream, and no link is in its way.
func (v *verdict) mayTake(who client, s *stream, e *entry) bool {
	return v.passes(s, e, who.site) && v.always(who.user, func(p permissions) bool {
		return !slices.ContainsFunc(v.guards(s, e), func(name string) bool { return !p.mayGet(name) })
	})
}

// mayTakeAll reports whether a client is allowed every message that a stream has had in fact, under rights that have never changed.
func (v *verdict) mayTakeAll(who client, s *stream) bool {
	key := [2]any{who, s}
	allowed, known := v.knownRights[key]
	if !known {
		allowed = !v.rightsChange() && !slices.ContainsFunc(s.entries, func(e *entry) bool { return !v.mayTake(who, s, e) })
		v.knownRights[key] = allowed
	}
	return allowed
}

// hasInputs reports whether a stream gets messages from other streams.
func (s *stream) hasInputs() bool { return s.ever("from") || s.config().isArchive() }

// pattern returns the subject of a subscriber.
func (r *receiver) pattern() string {
	if r.verb == "listen" {
		return r.name
	}
	return r.text("subject")
}

// captures reports whether a stream may get a message on its subjects, and not only from an origin.
func (v *verdict) captures(s *stream, m *message) bool {
	return slices.ContainsFunc(v.ways(s, m), func(w way) bool { return w.origin == nil })
}
