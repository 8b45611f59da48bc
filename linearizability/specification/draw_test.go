package specification

import (
	"cmp"
	"slices"

	"pgregory.net/rapid"

	"weir/spec/splitmix"
)

// feature is something that only some histories use. A small history that used everything would exercise nothing twice.
type feature string

const (
	maxMsgs    feature = "max_msgs"
	discardNew feature = "discard_new"
	perSubject feature = "per_subject"
	maxAge     feature = "max_age"
	ttls       feature = "ttls"
	ids        feature = "ids"
	conditions feature = "conditions"
	rollups    feature = "rollups"
	batches    feature = "batches"
	counters   feature = "counters"
	removals   feature = "removals"
	watches    feature = "watches"
	workers    feature = "workers"
	inputs     feature = "inputs"
)

var features = []feature{
	maxMsgs, discardNew, perSubject, maxAge, ttls, ids, conditions, rollups, batches, counters, removals, watches, workers, inputs,
}

// generator draws requests that make sense for the state of a stream.
type generator struct {
	t      *rapid.T
	uses   map[feature]bool
	kinds  []kind
	keys   []string
	stream *Stream
	now    Time
	values int
	// salt gives the run of each feature other choices, although all runs have the same seed.
	salt uint64
}

var numbers = rapid.Uint64()

// below draws a number. rapid prefers small numbers, so they are mixed to make the choices about equally likely. It shrinks towards 0.
func (g *generator) below(n int) int {
	drawn := numbers.Draw(g.t, "choice")
	if drawn == 0 {
		return 0
	}
	return int(splitmix.Mix(drawn+g.salt) % uint64(n))
}

func (g *generator) oneIn(n int) bool { return g.below(n) == n-1 }

func pick[T any](g *generator, values ...T) T { return values[g.below(len(values))] }

// pickFor returns the zero value unless the history uses a feature.
func pickFor[T any](g *generator, f feature, values ...T) (value T) {
	if g.uses[f] {
		return pick(g, values...)
	}
	return value
}

// newGenerator draws a configuration. It uses the feature focus, if that is not "", and some of the optional ones.
func newGenerator(t *rapid.T, focus feature, optional []feature) *generator {
	g := &generator{t: t, uses: map[feature]bool{focus: true}, salt: uint64(slices.Index(features, focus)+1) << 32}
	for _, f := range optional {
		g.uses[f] = g.uses[f] || g.oneIn(4)
	}
	// Servers refuse these combinations, and the specification has only one consumer, and inputs only in plain publishes.
	exclusive := [][2]feature{
		{counters, ttls}, {counters, conditions}, {counters, rollups}, {counters, discardNew}, {counters, workers}, {workers, watches},
		{inputs, ids}, {inputs, batches},
	}
	for _, pair := range exclusive {
		if pair[0] == focus {
			g.uses[pair[1]] = false
		} else if g.uses[pair[1]] {
			g.uses[pair[0]] = false
		}
	}

	g.stream = &Stream{Config: Config{
		MaxMsgs:           max(pickFor(g, maxMsgs, 1, 2, 3), pickFor(g, discardNew, 1, 2)),
		DiscardNew:        g.uses[discardNew],
		MaxMsgsPerSubject: pickFor(g, perSubject, 1, 2),
		MaxAge:            pickFor[Time](g, maxAge, 3, 6),
		DuplicateWindow:   pick[Time](g, 99, 3, 6),
		WorkQueue:         pickFor(g, workers, true, true, false),
	}}
	g.keys = []string{"a", "b", "c"}[:pick(g, 1, 2, 2, 3)]
	g.kinds = []kind{publish, publish, publish, pick(g, getLast, info), pick(g, getLast, getSeq, info)}
	if g.uses[removals] || g.uses[inputs] && g.oneIn(2) {
		g.kinds = append(g.kinds, purge, deleteMsg)
	}
	return g
}

func (g *generator) request(called Time) request {
	s := g.stream
	r := request{kind: pick(g, slices.Concat(g.kinds, g.consumerKinds())...)}
	if s.LastSeq < 2 && g.oneIn(2) {
		r.kind = publish
	}

	switch r.kind {
	case publish:
		for range 1 + pickFor(g, batches, 0, 1) {
			r.drafts = append(r.drafts, g.draft(called, r.drafts))
		}
	case getLast:
		r.filter = pick(g, "a", pick(g, g.keys...), AllSubjects)
	case getSeq, deleteMsg:
		r.at = 1 + g.below(s.LastSeq+1)
	case purge:
		r.filter, r.keep = pick(g, AllSubjects, "a"), pick(g, 0, 0, 1)
	case create:
		r.filter = pick(g, AllSubjects, AllSubjects, "a")
		r.policy = cmp.Or(pickFor(g, watches, DeliverAll, DeliverLastPerSubject, DeliverLastPerSubject, DeliverNew), DeliverAll)
	case watch, ack:
		r.at = s.Consumer.Delivered
	}
	return r
}

// consumerKinds returns what the consumer's client can do next. A kind is repeated to make it likely.
func (g *generator) consumerKinds() (kinds []kind) {
	switch s := g.stream; {
	case !g.uses[watches] && !g.uses[workers]:
		return nil
	case s.Consumer.Filter == "":
		return slices.Repeat([]kind{create}, 6)
	case s.Clone().Deliver().Seq != 0:
		kinds = slices.Repeat([]kind{cmp.Or(pickFor(g, watches, watch), deliver)}, 6)
	}
	if g.uses[workers] && g.stream.Consumer.Delivered > 0 {
		kinds = append(kinds, ack, ack, ack, ack, consumerInfo)
	}
	return kinds
}

// draft draws a message that may follow the earlier ones of its batch.
func (g *generator) draft(sent Time, earlier []Draft) Draft {
	s := g.stream
	g.values++
	d := Draft{
		Subject: pick(g, g.keys...), Value: g.values, Sent: sent,
		ID:         pickFor(g, ids, "", "x", "x", "y"),
		Input:      pickFor(g, inputs, "", "1", "1", "1", "2"),
		TTL:        pickFor[Time](g, ttls, 0, 3, 6),
		Incr:       pickFor(g, counters, 1, 2, 5),
		DeletesKey: s.MaxMsgsPerSubject > 0 && pickFor(g, discardNew, false, true),
	}
	if slices.ContainsFunc(earlier, func(other Draft) bool { return other.Subject == d.Subject }) {
		return d
	}

	d.Rollup = pickFor(g, rollups, false, true)
	if pickFor(g, conditions, false, true, true) {
		d.ExpectOnSubject = new(pick(g, 0, s.GetLast(d.Subject).Seq, s.GetLast(d.Subject).Seq, g.below(s.LastSeq+1)))
	}
	if len(earlier) == 0 && pickFor(g, conditions, false, false, false, true) {
		d.ExpectLast = new(pick(g, s.LastSeq, g.below(s.LastSeq+1)))
	}
	return d
}

// history runs requests on the specification, blurs their times, and loses some requests and answers. The history is right unless the
// server is buggy, in which case it misbehaves once.
func (g *generator) history(length int, buggy bool) *history {
	h := &history{Config: g.stream.Config}
	lossy, bugAt := g.oneIn(2), g.below(length)

	for i := range length {
		o := &operation{called: max(g.now-pick[Time](g, 0, 0, 0, 1, 2, 6), 0), returned: g.now + pick[Time](g, 0, 0, 0, 1, 2, 8)}
		o.request = g.request(o.called)
		if o.kind == ack {
			g.aimAck(h, o)
		}

		before := g.stream.Clone()
		o.answer = o.serve(g.stream)
		if lossy && o.is(publish, purge, deleteMsg, ack) && g.oneIn(3) {
			o.unanswered, o.answer = true, answer{}
			g.stream = pick(g, g.stream, g.stream, before)
		}
		h.operations = append(h.operations, o)

		if buggy && i == bugAt {
			g.misbehave(before)
		}
		g.wait(pick[Time](g, 1, 0, 1, 2, 3))
	}

	if g.oneIn(2) {
		o := &operation{request: request{kind: final}, returned: g.now}
		o.answer = o.serve(g.stream)
		h.operations = append(h.operations, o)
	}
	return h
}

// batchAfterExpiry returns a history in which max_age removes a message shortly before a batch. That message need not be the oldest, so the
// history may be wrong. The method history draws such a case too seldom.
func (g *generator) batchAfterExpiry() *history {
	s := g.stream
	s.MaxAge, s.MaxMsgs, s.MaxMsgsPerSubject = 3, pick(g, 0, 3, 4), pick(g, 0, 1, 1, 2)
	g.keys = []string{"a", "b", "c"}
	h := &history{Config: s.Config}
	run := func(r request) {
		h.operations = append(h.operations, &operation{request: r, answer: r.serve(s), called: g.now, returned: g.now})
	}
	write := func(subjects ...string) {
		r := request{kind: publish}
		for i, subject := range subjects {
			g.values++
			d := Draft{Subject: subject, Value: g.values, Sent: g.now, Incr: pickFor(g, counters, 1, 2, 5)}
			if !slices.Contains(subjects[:i], subject) {
				d.Rollup = pickFor(g, rollups, false, true)
				d.ExpectOnSubject = pickFor(g, conditions, nil, new(s.GetLast(subject).Seq), new(s.GetLast(subject).Seq))
			}
			r.drafts = append(r.drafts, d)
		}
		run(r)
	}

	write("a")
	write("b")
	write(pick(g, g.keys...))
	g.now += s.MaxAge
	s.Delete(pick(g, 1, 2, 2, 3))
	write(pick(g, g.keys...), pick(g, g.keys...), pick(g, g.keys...))
	write(pick(g, g.keys...))
	run(g.request(g.now))
	return h
}

// aimAck chooses a delivery for an ack, and lets it arrive before the ack is sent.
func (g *generator) aimAck(h *history, o *operation) {
	deliveries := slices.DeleteFunc(slices.Clone(h.operations), func(d *operation) bool { return d.kind != deliver })
	if len(deliveries) > 0 {
		d := pick(g, deliveries...)
		d.returned = min(d.returned, g.now)
		o.at, o.called = d.Seq, max(o.called, d.returned)
	}
}

func (g *generator) wait(span Time) {
	g.now += span
	for next := timePasses(g.stream, g.now); len(next) > 0 && !g.oneIn(3); next = timePasses(g.stream, g.now) {
		g.stream = pick(g, next...)
	}
}
