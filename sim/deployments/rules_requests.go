package deployments

import "slices"

// judgeRequests says that nobody is refused without a reason, and that answers are right.
func (v *verdict) judgeRequests() {
	for _, q := range v.requests {
		v.concernRequest(q)
		v.judgeRequest(q)
		v.judgeOutcome(q)
	}
	v.concern()
	v.judgeBucket()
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
		if v.mayRead(q.client, q.stream, q.filters()) {
			v.demand("admitted", q.denial == "", "%q is refused: %s", q.step, q.denial)
		}
	case "subscribe":
		if v.always(q.user, func(p permissions) bool { return p.mayGet(q.text("subject")) }) {
			v.demand("admitted", q.denial == "" || v.hasReason(q), "%q is refused: %s", q.step, q.denial)
		}
	case "device":
		if !v.contested(q) {
			v.demand("logged-in", q.denial == "", "%q is refused: %s", q.step, q.denial)
		}
	case "inspect":
		if v.mayManage(q.client, q.stream.site) {
			complete := q.listed == nil || containsAll(q.listed, q.want) || v.lostConsumers(q.stream, since(q.stream.created))
			v.demand("consumers-listed", q.denial == "" && complete,
				"%q shows %v instead of %v %s", q.step, q.listed, q.want, q.denial)
		}
	case "list", "watch":
		if !v.mayManage(q.client, v.bucket.site) {
			return
		}
		v.demand("keys-listed", q.denial == "", "%q is refused: %s", q.step, q.denial)
		for i := 0; i < keysMax && q.listed != nil; i++ {
			if last := v.bucket.lastWrite(keyName(i), q.asked, q.answered); last != nil {
				shown := slices.Contains(q.listed, last.key)
				v.demand("keys-listed", shown == (last.value != ""), "%q shows %v, which is wrong about %s", q.step, q.listed, last.key)
			}
		}
	}
}

// judgeOutcome says that a request that creates or writes something succeeds, unless the story has a reason why it cannot.
func (v *verdict) judgeOutcome(q *request) {
	site := v.siteAsked(q)
	if q.answered.IsZero() || q.verb == "list" || !v.adjoin(q.site, site) || (q.stream != nil && v.hindered(q.site, q.stream)) {
		return
	}
	// The answer needs the subscription to the client's inbox. The request needs that to the site's API, which is older than any device.
	unsubscribed := site != q.site && (v.linkLacksSubscription(q.site, moment(q.asked)) || v.linkLacksSubscription(site, period{to: q.asked}))
	v.demand("answered", q.silence == "" || v.hasReason(q) || v.except(faultsFail, v.disturbed(q)) || v.except(limitsLoseCore, unsubscribed),
		"%q fails: %s", q.step, q.silence)
	refusal := q.refusal
	if v.rights[q.user] == nil && q.verb != "consume" {
		refusal += q.denial // this user has all permissions, and judgeRequest says who may read
	}
	if refusal != "" {
		v.demand("refused-for-reason", v.hasReason(q), "%q is refused: %s", q.step, refusal)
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
			if v.mayManage(w.client, b.site) {
				stalled := v.limitsConsumers(nil) && !v.outages(w.site, b.site, w.connection).calm(since(w.since))
				v.demand("watched", w.values[key] == b.values[key] || v.except(watchersStall, stalled),
					"%q ends with %q for %s, which is %q", w.step, w.values[key], key, b.values[key])
			}
		}
	}
}

// disturbed reports whether an outage was in the way of a request, or a fault has closed the connections of its site's clients.
func (v *verdict) disturbed(q *request) bool {
	if slices.Contains(operatorVerbs, q.verb) {
		return false // an operator waits until the faults are over, and the outage that its command causes is no reason to fail
	}
	waiting := period{q.asked, latest(q.asked, q.answered)}
	disconnected := func(f fault) bool {
		return f.name == "disconnect" && f.site == q.site && f.widened(transit, transit).overlaps(waiting)
	}
	return !v.outages(q.site, v.siteAsked(q)).calm(waiting) || slices.ContainsFunc(v.faults, disconnected)
}
