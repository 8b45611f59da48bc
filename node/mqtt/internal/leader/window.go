package leader

import (
	"maps"
	"slices"
	"time"

	"weir/model/mqtt"
	"weir/node/internal/limits"
	"weir/spec/ident"
)

// Every subscriber that catches up with a backlog fills its window, however promptly it acknowledges. So a window is reported only if it is
// full and has not moved for stalledAfter.
const stalledAfter = time.Second

// fullWindow says since which monotonic time a full window has ended with the same delivery.
type fullWindow struct {
	newest uint64
	since  int64
}

// newestOffered returns the number of the last delivery in the window of a session, or 0.
func newestOffered(s *mqtt.Session) uint64 {
	offered := s.Offered(0)
	if len(offered) == 0 {
		return 0
	}
	return offered[len(offered)-1].Number
}

func (a *attachment) noteFullWindow(conn ident.Conn, s *mqtt.Session) {
	newest := newestOffered(s)
	if a.fullWindows[conn].newest == newest {
		return
	}
	if a.fullWindows == nil {
		a.fullWindows = map[ident.Conn]fullWindow{}
	}
	a.fullWindows[conn] = fullWindow{newest: newest, since: a.hub.leader.Step.Mono}
	a.hub.leader.armCheck()
}

func (a *attachment) reportStalledWindows() {
	l := a.hub.leader
	for _, conn := range slices.Sorted(maps.Keys(a.fullWindows)) {
		window, s := a.fullWindows[conn], a.session(conn)
		switch {
		case s == nil || !s.LimitedByBytes() || newestOffered(s) != window.newest:
			delete(a.fullWindows, conn)
		case time.Duration(l.Step.Mono-window.since) >= stalledAfter:
			l.Step.Reached(limits.MQTTWindow, a.hub.group.Entry.Account, s.ClientID())
			delete(a.fullWindows, conn)
		default:
			l.armCheck()
		}
	}
}
