package simulate

import (
	"fmt"
	"slices"

	"weir/sim/plan"
	"weir/sim/question"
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
		"lost-message", "not-durable", "queue-lost", "stuck-stream-lost",
	}},
	{"linearizability", []string{
		"expectation-broken", "not-linearizable", "porcupine-illegal", "purged-seen", "read-unconfirmed", "stale-no-messages", "stale-read",
	}},
	{"order, and no duplicates", []string{"batch-twice", "pipeline-duplicate", "pipeline-order", "publish-overtaken", "stored-twice"}},
	{"deliveries and acks", []string{
		"consumer-count", "consumer-max-ack-pending", "consumer-max-deliver", "consumer-order", "consumer-redelivered",
		"leader-without-majority", "max-deliver", "queue-max-deliver", "queue-redelivered", "replaced-leader-delivers",
	}},
	{"mirrors and sources", []string{
		"copied-twice", "copy-acked-before-commit", "copy-differs", "copy-doubles", "copy-loses", "mirror-differs", "mirror-lacks", "mirror-mixes",
		"move-loses", "move-repeats", "source-repeats",
	}},
	{"corrupt data", []string{"corrupt-served", "corrupt-skipped", "not-mended"}},
	{"backups", []string{"backup", "restore", "restored-in-part", "round-trip"}},
	{"MQTT", []string{"mqtt-confirmed-before-commit", "mqtt-doubled", "mqtt-lost", "mqtt-order", "mqtt-queue-lost", "mqtt-session-lost"}},
	{"access rules", []string{"checked-leak", "checked-pull", "reload-denies", "reload-keeps-user", "reload-permits", "rights-borrowed"}},
}

// breakNoPromise are the classes of late answers and needless warnings. They still fail their run.
var breakNoPromise = []string{"answered-late", "problem-without-cause", "warning-without-cause"}

// promiseNote returns what follows the detail of a finding: the promise that its class breaks, or "" if the class does not tell.
// If the plan gives up durability, the note names that exception instead, because a lost write can show as any broken promise.
func promiseNote(p *plan.Plan, class string) string {
	if slices.Contains(breakNoPromise, class) {
		return " (breaks no promise of the guarantees)"
	}
	for i, promise := range promises {
		if !slices.Contains(promise.classes, class) {
			continue
		}
		if exception := durabilityException(p); exception != "" {
			return fmt.Sprintf(" (the guarantees allow a loss with %s)", exception)
		}
		return fmt.Sprintf(" (breaks promise %d of the guarantees: %s)", i+1, promise.topic)
	}
	return ""
}

// durabilityException names a setting with which the faults of a user's plan may lose acknowledged writes, or returns "". The checkers of
// a generated plan report only the losses that its settings do not allow.
func durabilityException(p *plan.Plan) string {
	q := question.Of(p)
	if q == nil {
		return ""
	}
	hasFault := func(kinds ...string) bool {
		return slices.ContainsFunc(q.Faults, func(f question.Fault) bool { return slices.Contains(kinds, f.Kind) })
	}

	if q.SyncInterval > 0 && hasFault(question.PowerCut) {
		return "unsafe_ack_before_sync"
	}
	for _, s := range q.Streams {
		switch {
		case s.PersistMode == "async" && hasFault(question.PowerCut, question.Kill):
			return "persist_mode: async"
		case s.Storage == "memory" && q.Servers == 1 && hasFault(question.PowerCut, question.Kill, question.Restart):
			return "memory storage on a single server"
		}
	}
	return ""
}
