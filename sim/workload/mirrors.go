package workload

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"weir/linearizability/history"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/sim/internal/scenarios/features"
)

// MirrorFinal is the read-back of a mirror.
type MirrorFinal struct {
	// Last is its last sequence, Messages its contents in ascending order.
	Last     uint64
	Messages []history.Message
	// Behind explains an incomplete mirror: data of its origin is damaged.
	Behind string
	// Expired has the sequences of the origin that have expired since it was read back, perhaps before they were copied.
	Expired []uint64
	// Unreadable has its own sequences for which a single server has answered with an error, after a fault has corrupted its files.
	Unreadable []uint64
	// Gathered lists the origin of each message, in order, for a stream with several sources. Messages then holds those of the first
	// source, with origin sequences and without times.
	Gathered []features.Gathered
	origins  map[uint64]features.Gathered // by the sequence in the stream that has the sources
}

// startMirrors lets the administrator create the mirrors at their times, and ask their leaders to step down.
func (l *Workload) startMirrors() {
	for i := range l.plan.Rebirths {
		b := &Recreated{load: l, spec: &l.plan.Rebirths[i]}
		l.Rebirths = append(l.Rebirths, b)
		l.tasks.Go(b.story)
	}
	for i := range l.plan.Mirrors {
		m := &l.plan.Mirrors[i]
		l.at(m.AtMillis*1_000_000, func() { l.createMirror(i) })
		for _, at := range m.StepMillis {
			l.at(at*1_000_000, func() {
				l.admin().whenReady(func() {
					l.admin().request(request{subject: "$JS.API.STREAM.LEADER.STEPDOWN." + m.Name}, func(*message) {})
				})
			})
		}
	}
}

func (l *Workload) createMirror(i int) {
	m := &l.plan.Mirrors[i]
	stream := &l.plan.Streams[m.Stream]
	copied := map[string]any{"name": stream.Name}
	switch {
	case m.Key >= 0 && m.Renames:
		copied["subject_transforms"] = []any{map[string]any{"src": stream.Subject(m.Key), "dest": m.Subject(stream.Subject(m.Key))}}
	case m.Renames:
		copied["subject_transforms"] = []any{map[string]any{"src": ">", "dest": m.Subject(">")}}
	case m.Key >= 0:
		copied["filter_subject"] = stream.Subject(m.Key)
	}
	if m.StartSeq > 0 {
		copied["opt_start_seq"] = m.StartSeq
	}
	config := map[string]any{
		"name": m.Name, "mirror": copied, "storage": "file", "allow_direct": true, "num_replicas": max(m.Replicas, 1),
	}
	if m.Gathers {
		delete(config, "mirror")
		sources := []any{copied}
		for other := range l.plan.Streams {
			if other != m.Stream {
				sources = append(sources, map[string]any{"name": l.plan.Streams[other].Name})
			}
		}
		config["sources"] = sources
	}
	body, err := json.Marshal(config)
	if err != nil {
		panic("workload: a mirror's configuration cannot be encoded: " + err.Error())
	}
	l.ask(request{subject: "$JS.API.STREAM.CREATE." + m.Name, body: body}, func(answer *message) {
		switch {
		case !refused(answer):
		case l.world.Rotten():
			l.mirrorsRefused[i] = true // the damage may never let it be created
		default:
			l.later(func() { l.createMirror(i) })
		}
	})
}

// ReadMirrors waits for mirrors and side streams to catch up, reads them back, and sets done.
func (l *Workload) ReadMirrors(done *bool) {
	l.runPhase(done, func() {
		l.readScenarios()
		for i := range l.plan.Mirrors {
			l.tasks.Await(func(next func()) { l.readMirror(i, next) })
		}
		l.readRecreated()
	})
}

// mirrorState is the answer to STREAM.INFO for a mirror.
type mirrorState struct {
	Error  *response.Error      `json:"error"`
	State  response.StreamState `json:"state"`
	Mirror struct {
		Lag   uint64          `json:"lag"`
		Error *response.Error `json:"error"`
	} `json:"mirror"`
	Sources []sourceState `json:"sources"`
}

func (l *Workload) readMirror(i int, next func()) {
	again := func() { l.later(func() { l.readMirror(i, next) }) }
	name := l.plan.Mirrors[i].Name
	l.ask(request{subject: "$JS.API.STREAM.INFO." + name}, func(m *message) {
		var info mirrorState
		if json.Unmarshal(m.payload, &info) != nil {
			again()
			return
		}
		final := &MirrorFinal{Last: info.State.Last}
		switch {
		case info.Error != nil && (l.mirrorsRefused[i] || l.mirrorDamaged(i)):
			next()
		case info.Error != nil:
			again()
		case l.plan.Mirrors[i].Gathers:
			l.readGathered(i, &info, next, again)
		case info.State.Last >= l.wantedOfMirror(i):
			l.readMirrorAll(i, &info, final, next)
		case info.Mirror.Error != nil && l.mirrorDamaged(i):
			final.Behind = info.Mirror.Error.Description
			l.readMirrorAll(i, &info, final, next)
		default:
			again()
		}
	})
}

// wantedOfMirror is the last sequence that a mirror needs: that of the last message of its stream that it copies.
func (l *Workload) wantedOfMirror(i int) uint64 {
	m := &l.plan.Mirrors[i]
	final := l.Finals[m.Stream]
	if final == nil {
		return 0
	}
	for _, msg := range slices.Backward(final.Messages) {
		selected := m.Key < 0 || msg.Subject == l.plan.Streams[m.Stream].Subject(m.Key)
		if selected && !l.expired(m.Stream, msg.Seq) {
			return msg.Seq
		}
	}
	return 0
}

// expired reports whether a message that was read back from a stream has expired since.
func (l *Workload) expired(stream int, seq uint64) bool {
	s := &l.plan.Streams[stream]
	return s.MaxAgeMillis > 0 && !l.world.Invariants.Stores(s.Name, seq)
}

// readMirrorAll reads every sequence of a mirror.
func (l *Workload) readMirrorAll(i int, info *mirrorState, final *MirrorFinal, done func()) {
	var reads []func(done func())
	for seq := max(info.State.First, 1); seq <= info.State.Last; seq++ {
		reads = append(reads, func(done func()) { l.readMirrorSeq(i, seq, final, done) })
	}
	scenario.Together(reads, func() {
		slices.SortFunc(final.Messages, func(a, b history.Message) int { return cmp.Compare(a.Seq, b.Seq) })
		if origin := l.plan.Mirrors[i].Stream; l.Finals[origin] != nil {
			for _, m := range l.Finals[origin].Messages {
				if l.expired(origin, m.Seq) {
					final.Expired = append(final.Expired, m.Seq)
				}
			}
		}
		l.Mirrors[i] = final
		done()
	})
}

func (l *Workload) readMirrorSeq(i int, seq uint64, final *MirrorFinal, done func()) {
	ask := request{subject: "$JS.API.DIRECT.GET." + l.plan.Mirrors[i].Name, body: fmt.Appendf(nil, `{"seq":%d}`, seq)}
	l.ask(ask, func(m *message) {
		switch {
		case m.status == 404:
		case m.status != 0 && !l.world.Rotten():
			l.later(func() { l.readMirrorSeq(i, seq, final, done) })
			return
		case m.status != 0:
			if l.world.Damaged(func(stream string) bool { return stream == l.plan.Mirrors[i].Name }) {
				final.Unreadable = append(final.Unreadable, seq)
			}
		default:
			msg := history.Message{
				Subject: response.Field(m.header, "Nats-Subject"), Value: valueOf(m.payload), MsgID: response.Field(m.header, "Nats-Msg-Id"),
			}
			msg.Seq, _ = strconv.ParseUint(response.Field(m.header, "Nats-Sequence"), 10, 64)
			if at, err := time.Parse(time.RFC3339Nano, response.Field(m.header, "Nats-Time-Stamp")); err == nil {
				msg.Time = at.UnixNano()
			}
			if origin := features.OriginOf(response.Field(m.header, "Nats-Stream-Source")); origin.Stream != "" {
				if final.origins == nil {
					final.origins = map[uint64]features.Gathered{}
				}
				final.origins[msg.Seq] = origin
			}
			final.Messages = append(final.Messages, msg)
		}
		done()
	})
}
