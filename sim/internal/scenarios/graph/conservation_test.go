package graph

import (
	"testing"
	"time"
)

// made is the period of something that was created at a time and still exists.
func made(at int64) period { return period{mayBegin: at, begun: at + 1, mayEnd: never, ended: never} }

// system is the history of an origin and its source, in which message m was acknowledged by the origin and is nowhere to be found.
type system struct {
	*Graph
	origin, copy *stream
	m            *message
}

func newSystem(retention, filter string) *system {
	s := &system{Graph: newGraph("G0", "G1"), m: &message{subject: "G0.a.x", sentAt: 100}}
	create := func(o *owner, v *streamVersion) *stream {
		o.stream = &stream{period: v.period, owner: o, removed: map[*message]bool{}, clearedAt: -1}
		o.incarnations = append(o.incarnations, o.stream)
		o.stream.adopt(v)
		return o.stream
	}
	s.origin = create(s.owners[0], &streamVersion{period: made(10), Retention: retention})
	s.copy = create(s.owners[1], &streamVersion{period: made(20), Retention: limits, Sources: []*sourceConfig{{Name: "G0", Filter: filter}}})
	s.origin.arrivals = []arrival{{message: s.m, seq: 1}}
	s.origin.lastSeq = 1
	if retention != limits {
		s.listFeed(filter)
	}
	return s
}

func (s *system) listFeed(filter string) {
	config := consumerVersion{AckPolicy: "flow_control", Filter: filter, Metadata: map[string]string{"_nats.src.stream": "G1"}}
	s.origin.listed = append(s.origin.listed, listedConsumer{Name: "feed", Config: config})
}

func (s *system) addConsumer(at int64) *consumer {
	c := &consumer{period: made(at), name: "c", acked: map[*message]bool{}}
	c.configs = []*consumerVersion{{period: c.period, AckPolicy: "explicit", DeliverPolicy: "all"}}
	s.origin.consumers = append(s.origin.consumers, c)
	s.origin.listed = append(s.origin.listed, listedConsumer{Name: c.name})
	return c
}

func (s *system) store(in *stream) {
	in.messages = append(in.messages, stored{message: s.m, seq: 1, source: sourceField{selection: s.links[0].config.selection(), seq: 1}})
	in.noteRead()
}

// limit gives the origin limits, and a read at 200 that has found two sequences in use.
func (s *system) limit(age time.Duration, bytes int64, firstSeq uint64) {
	s.origin.config().MaxAge, s.origin.config().MaxBytes = age, bytes
	s.origin.reading = reading{at: 200, firstSeq: firstSeq, lastSeq: 2}
}

func TestOnlySourcesSideBySideMayCopyAgain(t *testing.T) {
	changed := &sourceConfig{Name: "G0", Filter: "*.a.>"}
	for _, retention := range []string{limits, interest, workQueue} {
		for _, c := range []struct {
			sources []*sourceConfig
			allowed bool
		}{
			{sources: []*sourceConfig{changed}},
			{sources: []*sourceConfig{changed, {Name: "G0", Filter: "*.b.>"}}},
			{sources: []*sourceConfig{changed, {Name: "G0"}}, allowed: true},
		} {
			s := newSystem(retention, "")
			s.copy.adopt(&streamVersion{period: made(200), Retention: limits, Sources: c.sources})
			s.store(s.copy)
			s.store(s.copy)
			s.copy.messages[1].source.selection = changed.selection()
			if v := s.copy.checkCopiedOnce(); (v == nil) != c.allowed {
				t.Errorf("%s, with %d sources: the verdict is %v", retention, len(c.sources), v)
			}
		}
	}
}

func TestSourceThatWasThereBeforeExcusesNoRepeatOfAChangedOne(t *testing.T) {
	s := newSystem(limits, "")
	beside, changed := &sourceConfig{Name: "G0", Filter: "*.a.x"}, &sourceConfig{Name: "G0", Filter: "*.a.>"}
	s.copy.adopt(&streamVersion{period: made(150), Retention: limits, Sources: []*sourceConfig{s.links[0].config, beside}})
	s.copy.adopt(&streamVersion{period: made(200), Retention: limits, Sources: []*sourceConfig{changed, beside}})
	s.store(s.copy)
	s.store(s.copy)
	s.copy.messages[1].source.selection = beside.selection()
	if v := s.copy.checkCopiedOnce(); v != nil {
		t.Errorf("for one copy by each of two sources, the verdict is %v", v)
	}

	s.store(s.copy)
	s.copy.messages[2].source.selection = changed.selection()
	if v := s.copy.checkCopiedOnce(); v == nil || v.class != "copied-twice" {
		t.Errorf("for a third copy, the verdict is %v", v)
	}
}

func TestOriginMayStoreTwiceBeforeItsSourcesAreAnswered(t *testing.T) {
	s := newSystem(limits, "")
	s.store(s.copy)
	s.store(s.copy)
	s.copy.messages[1].source.seq = 2
	if s.copy.checkCopiedOnce() == nil {
		t.Error("an origin without sources may store a message twice")
	}

	s.origin.unanswered = &streamVersion{Retention: limits, Sources: []*sourceConfig{{Name: "G2"}, {Name: "G2", Filter: "*.a.>"}}}
	if v := s.copy.checkCopiedOnce(); v != nil {
		t.Errorf("while the origin asks for two sources, the verdict is %v", v)
	}
}

func TestJobMayStayIfItWasCopiedFromAnotherStream(t *testing.T) {
	s := newSystem(workQueue, "")
	s.store(s.origin)
	s.store(s.copy)
	if v := s.origin.checkJobsLeft(); v == nil || v.class != "job-stays" {
		t.Errorf("for a copy from the queue, the verdict is %v", v)
	}

	s.copy.messages[0].source.origin = "G2"
	if v := s.origin.checkJobsLeft(); v != nil {
		t.Errorf("for a copy from another stream with the same identity and sequence, the verdict is %v", v)
	}
}

func TestVerdicts(t *testing.T) {
	const selects, other, lost = "*.a.>", "*.b.>", "not-conserved"
	for _, c := range []struct {
		name, retention, filter string
		then                    func(*system)
		want                    string
	}{
		{"gone for no reason", limits, other, func(*system) {}, lost},
		{"purged", limits, other, func(s *system) { s.origin.removed[s.m] = true }, ""},
		{"a limit that was not reached", limits, other, func(s *system) { s.origin.config().MaxMsgs = 1 }, lost},
		{"a limit that was reached", limits, other, func(s *system) {
			s.origin.config().MaxMsgs = 1
			s.origin.reading = reading{at: 200, firstSeq: 2, lastSeq: 2}
		}, ""},
		{"too young for max_age", limits, other, func(s *system) { s.limit(101, 0, 2) }, lost},
		{"old enough for max_age", limits, other, func(s *system) { s.limit(100, 0, 2) }, ""},
		{"expired before an older message", limits, other, func(s *system) { s.limit(100, 0, 1) }, lost},
		{"missed before it was old enough", limits, other, func(s *system) {
			s.limit(100, 0, 2)
			s.origin.missed = map[*message]reading{s.m: {at: 150, firstSeq: 2, lastSeq: 2}}
		}, lost},
		{"far below max_bytes", limits, other, func(s *system) { s.limit(0, 2000, 2) }, lost},
		{"at max_bytes", limits, other, func(s *system) { s.limit(0, 400, 2) }, ""},
		{"a job that a removed source lacks", workQueue, selects, func(s *system) {
			s.links[0].mayEnd, s.links[0].ended, s.origin.listed = 200, 201, nil
		}, lost},
		{"a job in both streams", workQueue, selects, func(s *system) {
			s.store(s.origin)
			s.store(s.copy)
		}, "job-stays"},
		{"not copied", limits, selects, func(s *system) { s.store(s.origin) }, lost},
		{"copied", limits, selects, func(s *system) {
			s.store(s.origin)
			s.store(s.copy)
		}, ""},
		{"a job that no copy selects", workQueue, other, func(*system) {}, lost},
		{"a job that the copy lacks", workQueue, selects, func(*system) {}, lost},
		{"a job that the copy has", workQueue, selects, func(s *system) { s.store(s.copy) }, ""},
		{"a job that a worker has done", workQueue, other, func(s *system) { s.addConsumer(30).acked[s.m] = true }, ""},
		{"no interest", interest, other, func(*system) {}, ""},
		{"interest of a consumer", interest, other, func(s *system) { s.addConsumer(30) }, lost},
		{"a consumer that may have come too late", interest, other, func(s *system) { s.addConsumer(100) }, ""},
		{"a consumer that was deleted", interest, other, func(s *system) { s.addConsumer(30).mayEnd = 200 }, ""},
		{"interest of a copy", interest, selects, func(s *system) { s.links[0].fedSince = 50 }, lost},
		{"a sourcing consumer with another filter", interest, other, func(s *system) { s.listFeed(selects) }, "orphan"},
		{"a sourcing consumer without a copy", interest, other, func(s *system) { s.links[0].mayEnd = 200 }, "orphan"},
		{"a copy without a sourcing consumer", interest, other, func(s *system) { s.origin.listed = nil }, "copy-cut-off"},
	} {
		s := newSystem(c.retention, c.filter)
		c.then(s)
		got := s.judge()
		if got == nil && c.want != "" || got != nil && got.class != c.want {
			t.Errorf("%s: the verdict is %v, want %q", c.name, got, c.want)
		}
	}
}

func TestASourceCopiesOnce(t *testing.T) {
	s := newSystem(limits, "")
	s.store(s.copy)
	if v := s.copy.checkCopiedOnce(); v != nil {
		t.Fatalf("one copy of a message gives %v", v)
	}
	s.store(s.copy)
	if v := s.copy.checkCopiedOnce(); v == nil || v.class != "copied-twice" {
		t.Fatalf("two copies of a message give %v", v)
	}
}
