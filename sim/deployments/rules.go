package deployments

import (
	"slices"
	"time"
)

// This file says what the users of any deployment may expect: who may get a message, who must get it, what may remove it, and that nobody
// is refused who is within all limits and rights. It knows nothing of the server. It sees only the configuration (paths.go), and what the
// clients have sent and received (ledger.go).
//
// Each rule is one call of demand. A rule has only the exceptions below, and a test looks up their words in the manual. If a rule fails and
// the server is not fixed, the story goes into testdata/open, and the rule stays as it is.
var (
	coreIsLossy     = limitation("Core NATS delivers at most once.")
	rulesAreSilent  = limitation("It can read or capture all subjects that its subscribe rules do not mention")
	allIsLossy      = limitation("Under the ack policy `all`, a reader can miss messages if its own process or connection fails")
	attemptsAreLost = limitation("A message can reach `max_deliver` although no worker has received it")
	linksReorder    = limitation("publishes on the new link can overtake those on the old link")
	newStreamsMiss  = limitation("A new stream misses acknowledged messages until the publisher's server or the leader of the sessions knows it.")
	noneIsLossy     = guarantee("Under the ack policy `none`, the promise holds while the reader stays connected and subscribed")
	limitsRemove    = guarantee("Limits such as `max_age` and `max_msgs` remove messages whether or not anyone has read them.")
	memoryForgets   = guarantee("Memory storage on a single server loses all messages at a restart, and consumers with `mem_storage` lose their state.")
	asyncForgets    = guarantee("`persist_mode: async` does the same for the publishes to one stream, which can then lose its newest messages")
)

// judge applies every rule to a finished story.
func judge(l *ledger) *verdict {
	v := newVerdict(l)
	v.demand("settles", l.runaway == "", "the client %s and a server never stop answering each other", l.runaway)
	for _, s := range l.streams {
		v.demand("available", s.holds != nil && s.laggards == nil, "%s does not answer, or its replicas on %v are behind", s.name, s.laggards)
	}
	if len(v.findings) > 0 {
		return v // the other rules need the contents of the streams, and clients that work
	}
	for _, m := range l.messages {
		for _, s := range l.streams {
			v.judgeStorage(s, m)
		}
		for _, r := range l.receivers {
			if r.stream != nil {
				v.judgeWorker(r, m)
			} else {
				v.judgeSubscriber(r, m)
			}
		}
		if m.fromMQTT() {
			v.judgeMQTT(m)
		}
	}
	for _, q := range l.requests {
		v.judgeRequest(q)
	}
	v.judgeBucket()
	return v
}

// judgeStorage says which messages a stream may have, and which it must have.
func (v *verdict) judgeStorage(s *stream, m *message) {
	ways, stored := v.ways(s, m), s.holds[m.id]
	if len(stored) > 0 {
		v.demand("stored-by-right", len(ways) > 0, "%s has %v, which nothing allows to get there", s.name, m)
	}
	if len(stored) > 0 && len(ways) > 0 && v.sentOnce(m) && !slices.ContainsFunc(v.upstream(s), v.forgot) {
		v.demand("stored-once", len(stored) <= len(ways), "%s has %v %d times", s.name, m, len(stored))
	}
	if len(stored) == 1 && len(ways) == 1 && m.previous != nil && len(s.holds[m.previous.id]) == 1 && v.keepsOrder(s, m) {
		v.demand("stored-in-order", s.holds[m.previous.id][0] < stored[0], "%s has %v before the one that was sent first", s.name, m)
	}

	// No PubAck returns through the import of a stream, and only the first answer through that of a service.
	imported := m.account() != s.account() && (s.account() == "B" || len(m.ackedBy) > 0 || m.refusal != "")
	answers := !m.fromMQTT() && !s.ever("no_ack") && !imported
	if v.mustCapture(s, m) && answers {
		v.demand("acknowledged", m.ackedBy[s.name], "%s has not acknowledged %v: %q", s.name, m, m.refusal)
	}
	switch {
	case m.ackedBy[s.name] || v.mustCapture(s, m) && !answers:
		v.demand("kept", v.accountsFor(s, m, false), "%s has accepted %v, and nobody has it", s.name, m)
	case v.mustCopy(s, m):
		v.demand("copied", v.accountsFor(s, m, false), "%s has not copied %v, or has lost it", s.name, m)
	}
	if acksRemove := s.everRetains("workqueue") || s.everRetains("interest") && v.taken(s, m); len(s.sealedWith[m.id]) > 0 && !acksRemove {
		v.demand("sealed", len(stored) > 0 || v.forgot(s), "%s has lost %v after it was sealed", s.name, m)
	}
}

// judgeWorker says what the worker of a consumer may get, and what it must get.
func (v *verdict) judgeWorker(w *receiver, m *message) {
	s := w.stream
	if w.got[m.id] > 0 {
		v.judgeRead(w.client, w.asked, s, m)
		v.demand("ack-is-final", !w.revived[m.id] || v.forgot(s) || v.forgotConsumer(w), "%s got %v again after its confirmed ack", w.name, m)
	}

	if !v.wants(w, m) || w.ended || v.forgot(s) || v.forgotConsumer(w) {
		return
	}
	later := m.sent.After(w.since)
	// An ordered consumer holds nothing back, but its library fetches again what it has missed, through a new consumer.
	ordered := w.text("mode") == "ordered"
	stillThere := len(s.holds[m.id]) > 0 && (later || !w.startsLate()) && (ordered && !v.limitsConsumers(s) || !ordered && !v.mayMiss(w))
	// max_age gives an idle worker ten seconds from the time at which a schedule fires.
	passedThrough := later && !ordered && !v.mayMiss(w) && v.mustHave(s, m) && !v.mayRemove(s, m, m.scheduled() && m.ackedBy[s.name] && v.faults == nil)
	switch {
	case !stillThere && !passedThrough:
	case m.scheduled():
		v.demand("fired", w.done[m.id], "%s has not got the scheduled %v from %s", w.name, m, s.name)
	default:
		v.demand("delivered", w.done[m.id], "%s has not got %v from %s", w.name, m, s.name)
	}
}

// judgeRead says who may read a stored message: those whose link and whose own rules allow its subject.
func (v *verdict) judgeRead(who client, asked time.Time, s *stream, m *message) {
	ways, link, user, revoked := v.ways(s, m), false, false, true
	for _, w := range ways {
		link = link || who.site == s.site || !matchesAny(w.guarded, v.linkDenies(who.site, "subscribe"))
		for _, p := range v.rightsSince(who.user, latest(asked, m.sent)) {
			allowed := p.mayGet(w.guarded)
			user = user || allowed || v.except(rulesAreSilent, !p.mentions(w.guarded) && !p.checked())
			revoked = revoked && !allowed && v.onceListed(who.user, p, w.guarded)
		}
	}
	if v.demand("stored-by-right", len(ways) > 0, "%s had %v, which nothing allows to get there", s.name, m) {
		v.demand("read-by-right-of-link", link, "%v has read %v from %s, although its link is denied that subject", who, m, s.name)
		v.demand("read-by-right", user, "%v has read %v from %s, although it is denied that subject", who, m, s.name)
		v.demand("revoked", !user || !revoked, "%v has read %v from %s because it has lost an entry of its allow list", who, m, s.name)
	}
}

// judgeSubscriber says what a NATS or MQTT subscriber may get, and what it must get.
func (v *verdict) judgeSubscriber(r *receiver, m *message) {
	mayGet := func(name string) bool {
		return name != "" && slices.ContainsFunc(v.rightsSince(r.user, latest(r.asked, m.sent)), func(p permissions) bool { return p.mayGet(name) })
	}
	switch name := v.arrives(m, r.client); {
	case r.got[m.id] > 0 || r.overheard[m.id] && r.verb == "device":
		v.demand("heard-by-right", mayGet(name), "%v has got %v, which nothing allows to get there", r.client, m)
	case r.overheard[m.id]:
		v.demand("overheard-by-right", slices.ContainsFunc(v.storedNames(m, r.account()), mayGet) || mayGet(name),
			"%v has got %v inside a message for somebody else, although it may not read it", r.client, m)
	}

	undisturbed := v.calm(m) && !r.reconnected && !r.ended && !v.sharesSession(r)
	if r.got[m.id] > 0 && v.sentOnce(m) && (undisturbed || r.verb == "listen") {
		v.demand("heard-once", r.got[m.id] == 1, "%v has got %v %d times", r.client, m, r.got[m.id])
	}
	if !v.listens(r, m) || m.fromMQTT() && v.storageIsShort() {
		return
	}
	switch {
	case r.has("queue"):
		// A queue group belongs to its account.
		members, got := v.queueGroup(r, m), 0
		for _, member := range members {
			got += member.got[m.id]
		}
		if !slices.ContainsFunc(members, func(member *receiver) bool { return !v.listens(member, m) }) && !v.except(coreIsLossy, !v.calm(m)) {
			v.demand("heard-by-group", got > 0, "no member of the queue group of %v has got %v", r.client, m)
		}
	case !m.confirmed.IsZero() && r.number("qos") > 0 && !r.has("clean") && !r.ended:
		v.demand("session", r.got[m.id] > 0, "the lasting session %s of %v has not got the acknowledged %v", r.name, r.client, m)
	case !v.except(coreIsLossy, !undisturbed):
		v.demand("heard", r.got[m.id] > 0, "%v has not got %v", r.client, m)
	}
}

// judgeMQTT says that a publisher gets its ack, and that all sites retain the latest value of a topic.
func (v *verdict) judgeMQTT(m *message) {
	full := slices.ContainsFunc(v.streams, func(s *stream) bool { return s.ever("discard") && len(v.ways(s, m)) > 0 })
	if m.number("qos") > 0 && !m.sent.IsZero() && v.faults == nil && !full && !v.storageIsShort() {
		v.demand("acknowledged", !m.confirmed.IsZero(), "the MQTT client has no ack for %v", m)
	}
	replaces := func(other *message) bool { return v.mayReplace(other, m) }
	if !m.has("retain") || m.confirmed.IsZero() || v.storageIsShort() || slices.ContainsFunc(v.messages, replaces) {
		return
	}
	for _, site := range v.sites() {
		rule := "retained"
		if !v.hadMQTT(site, m) {
			rule = "retained-for-first-client"
		}
		if id, found := v.retained[site][m.subject]; v.unhindered(m.site, site) {
			v.demand(rule, found && id == m.id, "%s does not retain %v", site, m)
		}
	}
}

// judgeRequest says that nobody is refused who has the right, and that answers are whole.
func (v *verdict) judgeRequest(q *request) {
	switch q.verb {
	case "stream", "update":
		v.demand("declared-again", q.repeatRefused == "", "%s refuses its own configuration: %s", q.name, q.repeatRefused)
		if q.verb == "update" && q.number("num_replicas") == 0 {
			v.demand("replicas", q.replicasAfter >= q.replicasBefore, "%q names no number, but has removed replicas", q.step)
		}
	case "get", "consume":
		if q.got != nil {
			v.judgeRead(q.client, q.asked, q.stream, q.got)
		}
		if v.entitled(q.client, q.stream, q.filters()) {
			v.demand("admitted", q.denial == "", "%q is refused: %s", q.step, q.denial)
		}
	case "device":
		// Under faults, the former user of the client id can still be connected as far as the servers know.
		if v.calmAt(q.asked) {
			v.demand("logged-in", q.denial == "", "%q is refused: %s", q.step, q.denial)
		}
	case "inspect":
		if v.mayManage(q.client, q.stream.site) && !v.forgot(q.stream) {
			v.demand("consumers-listed", q.denial == "" && (q.listed == nil || containsAll(q.listed, q.want)),
				"%q shows %v instead of %v %s", q.step, q.listed, q.want, q.denial)
		}
	case "list", "watch":
		if !v.mayManage(q.client, v.bucket.site) {
			return
		}
		v.demand("keys-listed", q.denial == "", "%q is refused: %s", q.step, q.denial)
		for i := 0; i < keysMax && q.listed != nil; i++ {
			if last := v.bucket.lastWrite(keyName(i), q.asked, q.answered); last != nil {
				v.demand("keys-listed", slices.Contains(q.listed, last.key) == (last.value != ""), "%q shows %v, which is wrong about %s", q.step, q.listed, last.key)
			}
		}
	}
}

// judgeBucket says that a key and an object end with their last value, for gets and for watchers.
func (v *verdict) judgeBucket() {
	if u := v.upload; u != nil && u.acked {
		v.demand("downloaded", u.downloaded == u.sent, "the download is %.60q, and not the last upload", u.downloaded)
	}
	b := v.bucket
	if b == nil || !v.demand("available", b.values != nil, "the bucket does not answer") {
		return
	}
	for i := range keysMax {
		key := keyName(i)
		if last := b.lastWrite(key, v.now, v.now); last != nil {
			v.demand("put", b.values[key] == last.value, "%s is %q, and not %q as it was last written", key, b.values[key], last.value)
		}
		for _, w := range b.watchers {
			if v.mayManage(w.client, b.site) && !v.limitsConsumers(nil) {
				v.demand("watched", w.values[key] == b.values[key], "%q ends with %q for %s, which is %q", w.step, w.values[key], key, b.values[key])
			}
		}
	}
}

// mustHave reports whether a stream must have stored a message at some time.
func (v *verdict) mustHave(s *stream, m *message) bool {
	return m.ackedBy[s.name] && !m.cancelled || v.mustCapture(s, m) && m.fromMQTT() || v.mustCopy(s, m)
}

// mustCapture reports whether a publish must reach a stream, and is within all its limits. Only MQTT promises that under faults.
func (v *verdict) mustCapture(s *stream, m *message) bool {
	promised := !m.confirmed.IsZero() && !v.except(newStreamsMiss, !v.calmAt(s.since)) || !m.fromMQTT() && !v.except(coreIsLossy, !v.calm(m))
	understood := !m.scheduled() && (!m.has("ttl") || s.config().has("allow_msg_ttl"))
	name := v.due(m, s.client)
	return promised && understood && name != "" && matchesAny(name, s.config().list("subjects")) && known(s.since, m) && v.hasRoom(s, m)
}

// mustCopy reports whether a mirror or source must take a message: one that its origin still holds, or has kept for it.
func (v *verdict) mustCopy(s *stream, m *message) bool {
	return slices.ContainsFunc(v.ways(s, m), func(w way) bool {
		o := w.origin
		if o == nil || !v.unhindered(o.site, s.site) || !v.hasRoom(s, m) || v.forgot(o) || v.competes(o) {
			return false
		}
		stillThere := len(o.holds[m.id]) > 0 && v.nowSelects(s, o, m)
		keptForIt := len(o.configs) == 1 && len(s.configs) == 1 && o.everRetains("interest") && known(s.since, m) && v.nowSelects(s, o, m) &&
			(o.site == s.site || v.faults == nil) && v.mustHave(o, m) && !v.mayRemove(o, m, false)
		return stillThere || keptForIt
	})
}

// accountsFor reports whether somebody has a message that a stream has taken, or whether it was right to remove the message. A job is a
// message that has left a work queue for this stream, so that nobody else has it.
func (v *verdict) accountsFor(s *stream, m *message, job bool) bool {
	switch {
	case len(s.holds[m.id]) > 0 || v.mayRemove(s, m, false):
		return true
	case s.everRetains("interest"):
		// judgeWorker and mustCopy speak for the readers. But a job is lost if nobody who has asked for it gets it.
		return !job || len(s.configs) > 1 || len(v.copiesOf(s)) > 0 || v.taken(s, m) ||
			slices.ContainsFunc(s.readers, func(w *receiver) bool { return !w.refused && (!v.wants(w, m) || w.ended || w.startsLate()) })
	case s.everRetains("workqueue"):
		return v.taken(s, m) || slices.ContainsFunc(v.copiesOf(s), func(c *stream) bool { return len(v.ways(c, m)) > 0 && v.accountsFor(c, m, true) })
	}
	return false
}

// taken reports whether a worker has got a message from a stream, or may have acknowledged it unseen.
func (v *verdict) taken(s *stream, m *message) bool {
	return slices.ContainsFunc(s.readers, func(w *receiver) bool {
		unseen := v.mayMiss(w) || w.ackPolicy() != "explicit" && (w.ended || !v.entitled(w.client, s, w.filters())) || w.has("headers_only") && m.fromMQTT()
		return w.got[m.id] > 0 || unseen && !w.refused
	})
}

// mayRemove reports whether a client, a limit or the loss of memory may have removed a message, or kept a schedule from firing.
// With prompt, it cannot have grown old.
func (v *verdict) mayRemove(s *stream, m *message, prompt bool) bool {
	expires := s.ever("max_age") && !prompt || m.has("ttl") && s.ever("allow_msg_ttl", "subject_delete_marker_ttl")
	unfired := m.cancelled || m.scheduled() && !v.hasRoom(s, m)
	return unfired || m.sent.Before(s.purged) || v.except(limitsRemove, expires || v.overflows(s)) || v.forgot(s)
}

// mayMiss reports whether faults may cost a worker some messages.
func (v *verdict) mayMiss(w *receiver) bool {
	remote := w.site != w.stream.site && v.faults != nil
	ownConnection := w.reconnected && v.struck(w.site, "disconnect", "thin-link") || v.hit(w.client, "thin-link")
	return v.except(attemptsAreLost, w.has("max_deliver") && v.faults != nil) ||
		v.except(allIsLossy, w.ackPolicy() == "all" && (remote || ownConnection)) ||
		v.except(noneIsLossy, w.ackPolicy() == "none" && (remote || ownConnection || w.reconnected || v.struck(w.site, "partition", "pause")))
}

// forgot reports whether a restart may have emptied a stream, or taken its newest messages.
func (v *verdict) forgot(s *stream) bool {
	return v.except(memoryForgets, s.ever("storage") && v.servers(s.site) == 1 && v.restarted(s.site)) ||
		v.except(asyncForgets, s.ever("persist_mode") && v.restarted(s.site))
}

func (v *verdict) forgotConsumer(w *receiver) bool {
	return v.except(memoryForgets, w.has("mem_storage") && v.restarted(w.stream.site))
}

// keepsOrder reports whether a stream must store a message after the one that its publisher has sent before.
func (v *verdict) keepsOrder(s *stream, m *message) bool {
	changed := slices.ContainsFunc(v.upstream(s), func(u *stream) bool { return len(u.configs) > 1 && u.ever("from") || v.forgot(u) })
	elsewhere := slices.ContainsFunc(v.upstream(s), func(u *stream) bool { return u.site != m.site })
	return !m.scheduled() && !m.fromMQTT() && !changed && !v.except(linksReorder, elsewhere && v.faults != nil)
}
