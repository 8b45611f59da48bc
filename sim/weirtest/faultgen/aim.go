package faultgen

import (
	"time"

	"pgregory.net/rapid"

	"weir/sim/weirtest"
)

// The tables below are part of the format of failure files; see schedulesOf. rapid picks the first entries of a table a little more often,
// and shrinks towards them, so the simplest come first. An entry is repeated to make it more likely.
var (
	// The pairs keep a fault from being wasted on a program that has only some kinds of messages.
	messages = rapid.SampledFrom([]weirtest.Message{
		weirtest.Answer, weirtest.Request, weirtest.Ack, weirtest.Delivery,
		weirtest.Request | weirtest.Ack, weirtest.Answer | weirtest.Delivery, weirtest.Answer | weirtest.Ack, weirtest.Request | weirtest.Answer,
	})
	places  = rapid.SampledFrom([]place{byClock, atStart, atStart, atAnyScale, inAnyPhase, deepInBurst, byClock, atStart})
	skips   = rapid.SampledFrom([]int{0, 1, 0, 1, 2, 3, 4, 5})
	targets = rapid.SampledFrom([]target{itsConnection, itsConnection, itsServer, allPower, drawnServers, allServers, itsConnection, itsConnection})
	// The delays reach a request before and during its replication.
	delays = rapid.SampledFrom([]time.Duration{0, 0, 0, 0, 0, 10 * time.Microsecond, 500 * time.Microsecond, time.Millisecond})
	// The lengths of outages are in percent of the window. Many must outlast an election or a client's timeout.
	lengths = rapid.SampledFrom([]int{0, 10, 20, 30, 40, 60, 80, 100})
	// The files of releases up to 0.13.0 name only the first eight entries, or "the last one".
	focuses = rapid.SampledFrom([]focus{
		noFocus, noFocus, onLatePhase, onNewSubjects, noFocus, onNewSubjects, noFocus, onLatePhase,
		onLoneFault, onLoneFault, onLoneFault, onLoneFault, onLoneFault, onLoneFault, onNewSubjects, onLatePhase,
	})
	// A late phase begins after so many tenths of the window.
	quietParts = rapid.SampledFrom([]int{5, 7, 6, 3, 2, 4, 9, 8})
)

// place is a way to choose the moment of a fault. The generator cannot know whether a program sends three messages or thousands, in a burst
// or throughout the window, so each way suits another shape of program.
type place string

const (
	byClock     place = "not aimed"
	atStart     place = "at one of the first messages"
	atAnyScale  place = "at a message after some milliseconds or some seconds"
	inAnyPhase  place = "at a message anywhere in the window"
	deepInBurst place = "after up to dozens of messages"
)

// target is what an aimed fault hits.
type target string

const (
	itsConnection target = "the message's connection"
	itsServer     target = "the server of the message's client"
	drawnServers  target = "any server, which may be the stream's leader"
	allServers    target = "all servers"
	allPower      target = "the power of all servers, and so whatever only their memory holds"
)

// steps is the number of times in the window, and of messages in a burst, among which a fault's position is drawn.
const steps = 32

// drawAim takes a fault that is placed by the clock. Most of the time, it makes the fault wait for a message until the window ends.
func drawAim(t *rapid.T, f weirtest.Fault, during time.Duration) weirtest.Fault {
	// Everything is drawn whether it is needed or not, so that shrinking one choice does not change the meaning of those behind it.
	target := targets.Draw(t, "target")
	place := places.Draw(t, "place")
	step := int(rapid.UintRange(0, steps-1).Draw(t, "step"))
	aim := weirtest.Aim{
		Message: messages.Draw(t, "message"),
		Skip:    skips.Draw(t, "skip"),
		Delay:   delays.Draw(t, "delay"),
		Lasts:   max(fraction(during, lengths.Draw(t, "length"), 100), time.Millisecond),
	}

	switch place {
	case byClock:
		return f
	case atStart:
		f.At = 0
	case atAnyScale: // as the clock has placed it
	case inAnyPhase:
		f.At = fraction(during, step, steps)
	case deepInBurst:
		f.At = 0
		aim.Skip += step
	}
	f.For = max(during-f.At, time.Millisecond)

	switch target {
	case itsConnection:
		f.Kind, f.By = weirtest.Disconnect, 0
	case itsServer:
		f.Servers, aim.ItsServer = nil, true
	case drawnServers:
	case allServers:
		f.Servers = nil
	case allPower:
		f.Kind, f.By, f.Servers = weirtest.PowerOff, 0, nil
	}
	if f.Kind == weirtest.Disconnect {
		f.Servers = nil
		aim = weirtest.Aim{Message: aim.Message, Skip: aim.Skip}
	}
	f.Aim = aim
	return f
}

// focus directs a whole schedule at the later phases of a program. Single late faults would seldom get there: each early fault costs the
// program a timeout, so the window ends before the program has reached those phases.
type focus string

const (
	noFocus       focus = "none"
	onLatePhase   focus = "the first part of the window has no faults"
	onNewSubjects focus = "aimed faults wait until the program does something that it has not done before"
	onLoneFault   focus = "one long fault replaces all others; see drawLoneFault"
)

// drawFocus draws a focus, and changes the faults accordingly. It leaves a lone fault to the caller.
func drawFocus(t *rapid.T, faults weirtest.Schedule, during time.Duration) focus {
	focus := focuses.Draw(t, "focus")
	quietTenths := quietParts.Draw(t, "quiet")
	if focus == noFocus || focus == onLoneFault {
		return focus
	}

	for i := range faults {
		f := &faults[i]
		switch {
		case f.Aim.Message == 0:
			// The aimed faults go first.
			postpone(f, min(quietTenths+2, 9), during)
		case focus == onLatePhase:
			// Little time is left, so the fault takes one of the next messages.
			f.At, f.For = 0, max(during, time.Millisecond)
			f.Aim.Skip %= 4
			postpone(f, quietTenths, during)
		default:
			// A program has far fewer subjects than messages. At its start, even the most frequent subject is new.
			f.Aim.NewSubject = true
			f.Aim.Skip = f.Aim.Skip / 2 % 4
			if f.At == 0 {
				f.Aim.Skip++
			}
		}
	}
	return focus
}

// postpone moves a fault to the corresponding time in the part of the window that is left after some tenths.
func postpone(f *weirtest.Fault, tenths int, during time.Duration) {
	f.At = fraction(during, tenths, 10) + fraction(f.At, 10-tenths, 10)
	f.For = min(f.For, max(during-f.At, time.Millisecond))
}

// fraction returns n of the equal parts of a duration, in whole milliseconds.
func fraction(d time.Duration, n, parts int) time.Duration {
	return (d / time.Duration(parts) * time.Duration(n)).Truncate(time.Millisecond)
}
