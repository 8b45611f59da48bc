package delivery

import (
	"time"

	"weir/model/jsapi"
	"weir/node/jetstream/internal/pacing"
)

// The flow control window of a client doubles with each answer, as in nats-server. A mirror or source often reads over a thin link, where
// such a window is a queue of minutes for all other traffic. Its window follows the time that its answers take instead.

const (
	// windowStart and windowMax bound, in bytes, what a push consumer with flow control sends ahead of the client's
	// answers, at first and after many answers.
	windowStart = windowMax / 16
	windowMax   = 32 << 20

	// copyWindowStart is the first window of a mirror or source.
	copyWindowStart = 64 << 10
)

var copyWindow = pacing.Controller{Smallest: 16 << 10, Largest: windowMax, Size: 2 << 20, Delay: time.Second}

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
