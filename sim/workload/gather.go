package workload

import (
	"slices"

	"weir/linearizability/history"
	"weir/sim/internal/scenario"
)

// readGathered reads back a stream with sources. It calls again if the stream has not caught up with its first source.
func (l *Workload) readGathered(i int, info *mirrorState, done, again func()) {
	final := &MirrorFinal{Last: info.State.Last}
	l.readMirrorAll(i, info, final, func() {
		first := l.plan.Streams[l.plan.Mirrors[i].Stream].Name
		final.Gathered = make([]scenario.Gathered, len(final.Messages))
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
