package forward

import (
	"slices"
	"time"

	"weir/model/jsapi"
)

// A leader counts the expiry of a pull request from the arrival of the request, but the client counts from when it has sent it. A request
// that has waited here for an election would so outlast its client's patience, and take messages that nobody waits for any more. So the
// leader gets only the time that is left.

const (
	// queuedPullSlack is the wait that is not worth encoding a request again.
	queuedPullSlack = 10 * time.Millisecond
	// queuedPullRest is the time that is left to a request in any case, unless it has asked for less. A client whose requests always wait
	// behind its own publishes would otherwise never get a message.
	queuedPullRest = 250 * time.Millisecond
)

// lessQueuedTime returns a queued message as it is to leave now. For a pull request with an expiry, that is a copy whose expiry is shorter by
// its time in the queue. If the leader returns the copy, only its next stay in the queue is taken off.
func lessQueuedTime(now int64, m *Message) *Message {
	queued := time.Duration(now - m.queuedAt)
	if !m.Request || queued < queuedPullSlack || !isPull(m) {
		return m
	}
	pull, refusal := jsapi.ParsePullRequest(pullBody(m))
	if refusal != "" || pull.Expires <= queuedPullRest {
		return m
	}

	pull.Expires = max(pull.Expires-queued, queuedPullRest)
	pull.IdleHeartbeat = min(pull.IdleHeartbeat, pull.Expires/2) // a leader refuses a longer interval

	var prefix []byte
	if acksAndPulls(m) {
		prefix = slices.Concat(nextAck, []byte(" "))
	}
	shortened := *m
	shortened.Payload = jsapi.AppendJSON(prefix, pull)
	return &shortened
}
