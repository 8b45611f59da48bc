//go:build unix

package bench

import (
	"fmt"

	"github.com/nats-io/nats.go/jetstream"
)

// windowWorks show how much of a volume one client can use. Its window decides how many bytes share a sync.
var windowWorks = []work{
	windowWork(inFlight, 1, 1),
	windowWork(inFlight, 4, 1),
	windowWork(inFlight, 16, 1),
	windowWork(inFlight, 4, 20),
	windowWork(clientWindow, 4, 1),
	{name: "consume-4000", about: "as consume, but max_ack_pending and the client's buffer are 4,000", drive: driveConsumeClientWindow},
}

// windowWork lets one client publish messages of so many KiB, to one stream after the other.
func windowWork(window, kibibytes, streams int) work {
	name := fmt.Sprintf("window-%d-%dk", window, kibibytes)
	about := fmt.Sprintf("asynchronous publish of %d KiB, one client with %d in flight", kibibytes, window)
	if streams > 1 {
		name += "-spread"
		about += fmt.Sprintf(", over %d streams", streams)
	}
	load := spreadPublish{streams: streams, clients: 1, window: window, bytes: kibibytes << 10, writtenRow: "written-per-byte-" + name}
	return work{name: name, about: about + "; bytes written", drive: load.drive}
}

func driveConsumeClientWindow(t *trial) (sample, error) {
	return t.consumeWith(clientWindow, jetstream.PullMaxMessages(clientWindow))
}
