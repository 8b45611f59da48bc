package recording

import (
	"regexp"
	"strconv"
	"strings"

	"weir/spec/ident"
)

// numbered finds a group in the words of a checker.
var numbered = regexp.MustCompile(`\bgroup \d+\b`)

// named puts the names of streams where a checker's text has the numbers of groups.
func (r *Recorder) named(detail string) string {
	return numbered.ReplaceAllStringFunc(detail, func(words string) string {
		_, digits, _ := strings.Cut(words, " ")
		number, err := strconv.Atoi(digits)
		if err != nil {
			return words
		}
		if i, known := r.sites[0].groupOf[ident.Group(number)]; known {
			return r.groups[i].Name
		}
		return words
	})
}

// meanings explain the classes of findings to people who read them for the first time.
var meanings = map[string]string{
	"ack-crosses-reset":           "An ack from before the reset of a consumer has ended a delivery from after the reset.",
	"acknowledged-before-durable": "A server reported that entries are on its disk before they were.",
	"acknowledged-lost":           "A message was acknowledged and is not there any more.",
	"answer-metadata":             "An answer or a delivery describes itself wrongly, for example with a timestamp that its message never had.",
	"answered-late":               "A request that no fault had touched was answered only after its client should have given up.",
	"answered-twice":              "One request got two answers.",
	"applied-before-commit":       "A server has acted on an entry that no majority has yet. The next leader may not know it.",
	"applied-differently":         "Two servers have applied different entries at the same place.",
	"assertion":                   "An assertion in the server has failed.",
	"bad-move":                    "A drain or rebalance moved a replica to a server that was offline, being emptied, or too full.",
	"batch-torn":                  "An atomic batch was stored in part, or out of order.",
	"catalog-removed":             "A server removed or replaced a corrupt catalog instead of keeping it for repair.",
	"checkpoint-before-blocks":    "A checkpoint became durable before the message blocks that it refers to.",
	"committed-before-durable":    "An entry counts as committed although no majority has it on disk.",
	"committed-of-earlier-term":   "An entry of an earlier term was committed by counting its copies. Another server can still become the leader and replace it.",
	"compacted-before-durable":    "The log dropped entries that no durable checkpoint contains. A power failure at that moment would lose them.",
	"confirmed-before-commit":     "A server confirmed a change that was not committed yet. A crash at that moment would have undone it.",
	"consumer-count":              "The delivery count of a message did not increase.",
	"consumer-lost":               "A consumer never delivered a stored message.",
	"consumer-order":              "A consumer numbered its deliveries wrongly: a delivery was forgotten, or made twice.",
	"consumer-redelivered":        "A message was delivered again after its acknowledgement had been confirmed.",
	"delivery-skipped":            "A leader recorded a delivery, and stepped down without sending the message.",
	"copy-acked-before-commit":    "A mirror or source acknowledged a message to its origin before it had stored the message.",
	"core-lost":                   "A core message did not reach a subscriber that should have received it.",
	"corrupt-served":              "A reader got a message that a fault had altered on the disk.",
	"corrupt-skipped":             "A reader was not told that a corrupt message had been left out.",
	"count-refused":               "A counter includes an addition that was refused.",
	"digest":                      "One index of the log has had two different states, so entries were lost, replaced or applied differently.",
	"digest-of-twin":              "A stream or catalog restored from its checkpoint differs from the original.",
	"dropped-unasked":             "A server deleted a replica without a current catalog telling it to.",
	"end-forgotten":               "A server deleted a replica before the decision was durable; a restart would create it again without its votes.",
	"entry-astray":                "A log entry of a deleted stream reached another stream.",
	"erased-survives":             "A message was erased, and a minute later a file of a server still holds it.",
	"erasure-ignored":             "A client was told that a message was erased, but the servers only deleted it.",
	"expectation-broken":          "A conditional publish was accepted although its condition did not hold.",
	"failover-unanswered":         "A client got no answer after an election, although its own server and a majority stayed up.",
	"fired-for-the-past":          "A schedule fired, and its next time is already in the past.",
	"fired-wrong":                 "A schedule published a message that it should not have.",
	"identity-reused":             "A server with an empty disk uses its old identity. The other servers count on votes and entries that it no longer has.",
	"invented":                    "A client read a message that no client had written in that form.",
	"jwt-admits":                  "A client logged in although its access had been revoked.",
	"jwt-crosses":                 "A message crossed from one account to another after the import had been withdrawn.",
	"jwt-keeps-user":              "A connection was still served after a new account JWT had ended its access.",
	"leader-incomplete":           "A new leader lacks an entry that was committed.",
	"lease-outlives-stream":       "A server answered reads from its lease after the stream had been deleted.",
	"lease-outlives-term":         "A new leader was elected while the old one still held its read lease.",
	"livelock":                    "The servers keep each other busy for ever.",
	"log-matching":                "Two logs have different entries with the same index and term.",
	"log-unrecoverable":           "A log segment was freed while recovery still needed it.",
	"mirror-lacks":                "A mirror is missing a message of its origin.",
	"mirror-mixes":                "A mirror holds messages of a deleted stream and of its successor.",
	"misled":                      "A server kept serving a group after it had lost the leadership.",
	"move-loses":                  "A stream is missing messages that it took over from a queue.",
	"never-expires":               "A stream has no timer for a message that is to expire by max_age.",
	"no-leader":                   "A group had no leader for too long although a majority was healthy.",
	"no-progress":                 "The servers did not finish their work although all faults had ended.",
	"not-durable":                 "A power cut, tried on a copy of the disk, lost something that the server had reported as durable.",
	"not-linearizable":            "No order of the operations explains all the answers that clients got.",
	"not-settled":                 "The replicas did not converge after the faults had ended.",
	"oracle":                      "A second, simpler implementation of streams computes a different state from the same entries.",
	"pipeline-refused-stored":     "A publish was refused, but its message was stored.",
	"problem-without-cause":       "A server lists a problem with its health that no fault explains.",
	"promoted-unaware":            "A learner became a voter before its log held the entry that added it.",
	"publish-overtaken":           "A message was stored ahead of an earlier message of the same connection.",
	"pull-overserved":             "A pull request got more than it had asked for.",
	"read-unconfirmed":            "A read was answered before a majority had confirmed the leader.",
	"reader-skipped":              "An ordered consumer has left out a stored message, and has shown its client no gap.",
	"refuses-to-start":            "The server refuses to start from the data on its disk.",
	"replaced-leader-delivers":    "A leader served a pull request that was sent after the election of its successor.",
	"restored-in-part":            "A stream was restored from an archive that was cut off.",
	"right-replica-stopped":       "The memory of one server was corrupted, and another server, whose state was correct, gave up its replica.",
	"section-unmarked":            "An incremental checkpoint leaves out a part of the state that has changed.",
	"serves-by-old-catalog":       "A restarted server served a stream before its catalog had caught up.",
	"settled-early":               "A move of replicas was reported as complete before the new members were sure to know of it.",
	"solo-publish":                "A publish got an answer that differs from the specification.",
	"stale-no-messages":           "A fetch was told that there are no messages, although a message had been acknowledged before it.",
	"stale-read":                  "An answer does not show a change that had been acknowledged before the question.",
	"stored-twice":                "One message was stored twice.",
	"two-changes":                 "A second change of the membership began before the first one was applied. There can be two majorities that know nothing of each other.",
	"two-leaders":                 "Two servers lead in the same term.",
	"two-pinned":                  "A consumer that pins one client delivered to another.",
	"unanswered":                  "A request that no fault had touched got no answer.",
	"unserved":                    "A request that no fault had touched was refused, because the server was unavailable or nobody listened.",
	"vote-before-durable":         "A vote was sent that is not on the disk. After a power cut the server could vote again in the same term.",
	"vote-changed":                "A server changed or forgot its vote within a term.",
	"vote-lost":                   "A vote that was on the disk is gone after a restart.",
	"warning-without-cause":       "A server has logged a warning or an error that no fault explains.",
}
