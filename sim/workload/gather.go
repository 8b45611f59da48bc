package workload

import (
	"slices"

	"weir/linearizability/history"
	"weir/sim/internal/scenarios/features"
)

// sourceState is what STREAM.INFO says of a source.
type sourceState struct {
	Name string `json:"name"`
	Seq  uint64 `json:"seq"`
}

// awaitsOtherSource reports whether a source other than the first has yet to pass the last message of its origin.
func (l *Workload) awaitsOtherSource(i int, info *mirrorState) bool {
	m := &l.plan.Mirrors[i]
	for other, final := range l.Finals {
		if other == m.Stream || final == nil || len(final.Messages) == 0 {
			continue
		}

		name, last := l.plan.Streams[other].Name, final.Messages[len(final.Messages)-1].Seq
		passed := slices.ContainsFunc(info.Sources, func(s sourceState) bool { return s.Name == name && s.Seq >= last })
		if !passed && !l.expired(other, last) && !l.world.Damaged(func(stream string) bool { return stream == name || stream == m.Name }) {
			return true
		}
	}
	return false
}

// readGathered reads back a stream with sources. It calls again if the stream has not caught up with all of them.
func (l *Workload) readGathered(i int, info *mirrorState, done, again func()) {
	if l.awaitsOtherSource(i, info) {
		again()
		return
	}

	final := &MirrorFinal{Last: info.State.Last}
	l.readMirrorAll(i, info, final, func() {
		first := l.plan.Streams[l.plan.Mirrors[i].Stream].Name
		final.Gathered = make([]features.Gathered, len(final.Messages))
		var ofFirst []history.Message
		for at := range final.Messages {
			m := final.Messages[at]
			final.Gathered[at] = final.origins[m.Seq]
			if origin := final.Gathered[at]; origin.Stream == first {
				m.Seq, m.Time = origin.OriginSeq, 0
				ofFirst = append(ofFirst, m)
			}
		}
		final.Messages = ofFirst
		wanted := l.wantedOfMirror(i)
		lacks := wanted >= max(l.plan.Mirrors[i].StartSeq, 1) && !slices.ContainsFunc(ofFirst, func(m history.Message) bool { return m.Seq >= wanted })
		switch {
		case lacks && !l.mirrorDamaged(i):
			again()
			return
		case lacks:
			final.Behind = "bytes of it or of its source are damaged"
		}
		done()
	})
}
