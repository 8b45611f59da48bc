package simulate

import (
	"fmt"
	"slices"
)

// promises lists the promises of docs/guarantees.md in their order, each with the classes of findings that plainly break it. A class that
// can break several promises, such as a broken rule of Raft, is not listed.
var promises = []struct {
	topic   string
	classes []string
}{
	{"durable writes", []string{
		"acknowledged-before-durable", "acknowledged-lost", "applied-before-commit", "batch-lost", "checkpoint-before-blocks",
		"committed-before-durable", "compacted-before-durable", "confirmed-before-commit", "count-lost", "log-unrecoverable", "lost",
		"lost-message", "not-durable", "stuck-stream-lost",
	}},
	{"linearizability", []string{"expectation-broken", "not-linearizable", "porcupine-illegal", "purged-seen", "read-unconfirmed", "stale-read"}},
	{"order, and no duplicates", []string{"batch-twice", "pipeline-duplicate", "pipeline-order", "publish-overtaken", "stored-twice"}},
	{"deliveries and acks", []string{
		"consumer-count", "consumer-max-ack-pending", "consumer-order", "consumer-redelivered", "delivery-uncounted", "leader-without-majority",
		"max-deliver", "replaced-leader-delivers",
	}},
	{"mirrors and sources", []string{
		"copied-twice", "copy-acked-before-commit", "copy-differs", "copy-doubles", "copy-loses", "mirror-differs", "mirror-lacks", "mirror-mixes",
		"move-loses", "move-repeats", "source-repeats",
	}},
	{"corrupt data", []string{"corrupt-served", "corrupt-skipped", "not-mended"}},
	{"backups", []string{"backup", "restore", "restored-in-part", "round-trip"}},
	{"MQTT", []string{"mqtt-confirmed-before-commit", "mqtt-doubled", "mqtt-lost", "mqtt-order", "mqtt-queue-lost", "mqtt-session-lost"}},
}

// breakNoPromise are the classes of late answers and needless warnings. They still fail their run.
var breakNoPromise = []string{"answered-late", "problem-without-cause", "warning-without-cause"}

// promiseNote returns what follows the detail of a finding: the promise that its class breaks, or "" if the class does not tell.
func promiseNote(class string) string {
	if slices.Contains(breakNoPromise, class) {
		return " (breaks no promise of the guarantees)"
	}
	for i, promise := range promises {
		if slices.Contains(promise.classes, class) {
			return fmt.Sprintf(" (breaks promise %d of the guarantees: %s)", i+1, promise.topic)
		}
	}
	return ""
}
