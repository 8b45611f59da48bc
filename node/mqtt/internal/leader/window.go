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
// full and has not moved for some time. A window that is full by count gets longer, because a device with a small receive maximum fills it
// with every message, and may work on that message for seconds.
const (
	bytesStalledAfter = time.Second
	countStalledAfter = 30 * time.Second
)

// fullWindow is a window behind which messages wait. It stays equal until the client makes room. The zero value is a window that is not full.
type fullWindow struct {
	// newest is the number of the last delivery that takes up the room which is lacking.
	newest       uint64
	stalledAfter time.Duration
}

// watchedWindow says since which monotonic time a window has been full without moving.
type watchedWindow struct {
	fullWindow
	since int64
}

// fullWindowOf returns the state of the window of s, which may be nil.
func fullWindowOf(s *mqtt.Session) fullWindow {
	if s == nil || s.IsLeafQueue() { // the backlog of a leaf queue has reports of its own
		return fullWindow{}
	}

	byCount := s.LimitedByCount()
	if !byCount && !s.LimitedByBytes() {
		return fullWindow{}
	}
	for _, d := range slices.Backward(s.Offered(0)) {
		switch {
		case !byCount:
			return fullWindow{newest: d.Number, stalledAfter: bytesStalledAfter}
		case d.QoS > 0: // deliveries at QoS 0 pass such a window without an ack
			return fullWindow{newest: d.Number, stalledAfter: countStalledAfter}
		}
	}
	return fullWindow{}
}

func (a *attachment) noteIfWindowFull(conn ident.Conn, s *mqtt.Session) {
	window := fullWindowOf(s)
	if window == (fullWindow{}) || a.fullWindows[conn].fullWindow == window {
		return
	}
	if a.fullWindows == nil {
		a.fullWindows = map[ident.Conn]watchedWindow{}
	}
	a.fullWindows[conn] = watchedWindow{fullWindow: window, since: a.stream.leader.Step.Mono}
	a.stream.leader.armCheck()
}

func (a *attachment) reportStalledWindows() {
	l := a.stream.leader
	for _, conn := range slices.Sorted(maps.Keys(a.fullWindows)) {
		watched, s := a.fullWindows[conn], a.session(conn)
		switch {
		case fullWindowOf(s) != watched.fullWindow:
			delete(a.fullWindows, conn)
		case time.Duration(l.Step.Mono-watched.since) >= watched.stalledAfter:
			l.Step.Reached(limits.MQTTWindow, a.stream.group.Entry.Account, s.ClientID())
			delete(a.fullWindows, conn)
		default:
			l.armCheck()
		}
	}
}
