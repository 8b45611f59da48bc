package delivery

import (
	"time"

	"weir/model/jsapi"
)

// The flow control window of a client doubles with each answer, as in nats-server. A mirror or source often reads over a thin link, where
// such a window is a queue of minutes for all other traffic. Its window follows the time that its answers take instead.

const (
	// windowStart and windowMax bound, in bytes, what a push consumer with flow control sends ahead of the client's
	// answers, at first and after many answers.
	windowStart = windowMax / 16
	windowMax   = 32 << 20

	// copyWindowStart and copyWindowMin are the first and the smallest window of a mirror or source.
	copyWindowStart = 64 << 10
	copyWindowMin   = 16 << 10
	// copyWindowAtOneSecond is the window of a mirror or source whose answers take a second.
	copyWindowAtOneSecond = 2 << 20
)

// servesCopy reports whether a mirror or source reads through a consumer.
func servesCopy(config *jsapi.ConsumerConfig) bool {
	return config.Direct || config.Sourcing || config.AckPolicy == jsapi.AckFlowControl
}

// firstWindow returns the window of a consumer before any answer.
func firstWindow(config *jsapi.ConsumerConfig) int {
	if servesCopy(config) {
		return copyWindowStart
	}
	return windowStart
}

// nextCopyWindow returns the window of a mirror or source after an answer that took delay. filled says that the window has held messages
// back; otherwise a quick answer says nothing about a larger one.
//
// The window moves towards a target that depends on the delay alone. Copies that share a link see the same delay, and so get equal shares.
// The target falls with the cube of the delay: distance alone hardly limits it, while a queue of a few seconds does.
func nextCopyWindow(window int, delay time.Duration, filled bool) int {
	ms := min(max(delay, time.Millisecond), time.Minute).Milliseconds()
	target := int(min(copyWindowAtOneSecond*1e9/(ms*ms*ms), windowMax))

	switch {
	case target < window/8:
		window /= 2
	case target < window:
		window -= window / 8
	case !filled:
	case target == windowMax:
		window *= 4
	case target > window*8:
		window *= 2
	default:
		// The constant evens out unequal windows.
		window += window/8 + copyWindowMin/2
	}
	return min(max(window, copyWindowMin), windowMax)
}
