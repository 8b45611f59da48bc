package failover

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"weir/sim/internal/excuse"
	"weir/sim/internal/response"
	"weir/sim/internal/sites"
	"weir/spec/assert"
)

// terms is the body of a pull request.
type terms struct {
	Batch     int           `json:"batch"`
	MaxBytes  int           `json:"max_bytes,omitempty"`
	Expires   time.Duration `json:"expires,omitempty"`
	Heartbeat time.Duration `json:"idle_heartbeat,omitempty"`
	NoWait    bool          `json:"no_wait,omitempty"`
	Group     string        `json:"group,omitempty"`
}

func (t terms) String() string {
	body, err := json.Marshal(t)
	assert.True(err == nil, "numbers and strings can be encoded")
	return string(body)
}

// pull is a pull request with an inbox of its own, and what has come there.
type pull struct {
	terms
	client   *client
	consumer string
	inbox    string
	each     func(*pull, *sites.Message)

	sentAt, heardAt time.Duration
	// delayed says that the request was sent around an election. It may have waited for the leader, where its heartbeats begin.
	delayed bool
	// filledAt is when the consumer was given enough messages to complete it, or 0.
	filledAt time.Duration

	messages, bytes int
	// status is the message that has ended it, or nil.
	status *sites.Message
}

func (p *pull) String() string {
	return fmt.Sprintf("the pull request %v for %s that %s sent at %v", p.terms, p.consumer, p.client.name, p.sentAt)
}

// newPull returns a pull request that the caller is about to send. each gets its deliveries.
func (c *client) newPull(consumer string, t terms, each func(*pull, *sites.Message)) *pull {
	p := &pull{terms: t, client: c, consumer: consumer, each: each, sentAt: c.Now(), heardAt: c.Now()}
	p.inbox = c.subscribe(p.receive)
	c.pulls = append(c.pulls, p)
	return p
}

// pull sends a pull request.
func (c *client) pull(consumer string, t terms, each func(*pull, *sites.Message)) *pull {
	p := c.newPull(consumer, t, each)
	c.conn.PublishRequest(c.api+"CONSUMER.MSG.NEXT."+c.stream+"."+consumer, p.inbox, []byte(t.String()))
	return p
}

// ended reports whether the client expects nothing more.
func (p *pull) ended() bool {
	return p.status != nil || p.messages >= p.Batch || p.MaxBytes > 0 && p.bytes >= p.MaxBytes
}

const idleHeartbeat = 100

func (p *pull) receive(m *sites.Message) {
	c := p.client
	p.heardAt = c.Now()
	switch {
	case p.ended() && c.conn.Interrupted() && hasStatus(m, "409 Leadership Change"):
		// The client's server may have restarted, and then cannot know that the next leader has finished the request.
		c.trace.CountExcuse(excuse.StatusAfterEnd)
	case p.completesOutageStatus(m):
		p.status = m
	case p.status != nil:
		c.Fail("pull-overserved", "%v has got %q after its end, %q", p, m, p.status)
	case m.Reply != "":
		p.messages++
		p.bytes += len(m.Subject) + len(m.Reply) + len(m.Header) + len(m.Payload)
		if p.messages > p.Batch || p.MaxBytes > 0 && p.bytes > p.MaxBytes {
			c.Fail("pull-overserved", "%v has got %d messages of %d bytes", p, p.messages, p.bytes)
		}
		p.each(p, m)
	case p.ended() && !hasStatus(m, "409 Batch Completed"):
		c.Fail("pull-overserved", "%v is complete, and has got %q", p, m)
	case response.Status(m.Header) != idleHeartbeat:
		p.status = m
	}
}

// completesOutageStatus reports whether m is the second of the two statuses that end a request with heartbeats after an outage.
func (p *pull) completesOutageStatus(m *sites.Message) bool {
	hasFirst := p.Heartbeat > 0 && p.status != nil && hasStatus(p.status, "409 Batch Completed")
	countsNothing := hasStatus(m, "408 Request Timeout") && response.Field(m.Header, "Nats-Pending-Messages") == "0"
	// Under random faults any request may fail, because the scenario does not see every outage that they cause.
	mayFail := p.client.excused(p.sentAt) || p.client.HasFaults()
	return hasFirst && countsNothing && mayFail
}

func hasStatus(m *sites.Message, status string) bool {
	return bytes.HasPrefix(m.Header, []byte("NATS/1.0 "+status))
}

// passingTime is how long after it was sent a request can still be on its way to the leader, or back from one that has resigned.
const passingTime = 200 * time.Millisecond

// checkDeadlines reports whether the request has ended, with an answer or without.
//
// A client relies on its pull requests for as long as it is connected. So an outage excuses an error or a late expiry, but not silence,
// unless the client has missed two heartbeats during the outage.
func (p *pull) checkDeadlines() (ended bool) {
	c, now := p.client, p.client.Now()
	if p.ended() {
		p.checkStatus()
		return true
	}
	if c.gone() && c.excused(p.sentAt) {
		return true
	}

	if now-p.sentAt < passingTime && !c.ofStream.steady(c.server) {
		p.delayed = true
	}
	servedAt := max(p.sentAt, c.ofStream.servers[c.server].unservedAt)
	expiryBegan, heartbeatsBegan := p.sentAt, p.sentAt
	if c.excused(p.sentAt) {
		expiryBegan = servedAt
	}
	// A leader that outlasts a pause reads the request only afterwards, and cannot tell how long the request has lain in its socket.
	if p.delayed {
		expiryBegan = max(expiryBegan, c.ofStream.pausedUntil)
	}
	if c.excused(p.sentAt) || p.delayed {
		heartbeatsBegan = servedAt
	}

	var missing string
	switch overdue := func(due time.Duration) bool { return c.ofStream.overdue(c.server, due) }; {
	case (p.Expires > 0 || p.NoWait) && overdue(expiryBegan+p.Expires):
		missing = "its end"
	case p.Heartbeat > 0 && overdue(max(heartbeatsBegan, p.heardAt)+p.Heartbeat):
		missing = "a heartbeat"
	case p.filledAt != 0 && overdue(max(p.filledAt, p.heardAt)):
		missing = "the messages that its consumer has"
	default:
		return false
	}
	if c.excused(p.sentAt) && p.lapsedBy(servedAt+passingTime) {
		c.trace.CountExcuse(excuse.PullLapsed)
		return true
	}
	c.Fail(unanswered, "%v has got %d messages, and still waits for %s", p, p.messages, missing)
	return true
}

// lapsedBy reports whether a server may assume at a time that the client misses its second heartbeat. It may be half an interval early.
func (p *pull) lapsedBy(at time.Duration) bool {
	return p.Heartbeat > 0 && at-p.heardAt >= p.Heartbeat*3/2
}

// checkStatus judges the status that has ended the request, if any.
func (p *pull) checkStatus() {
	c, m := p.client, p.status
	if m == nil || c.excused(p.sentAt) {
		return
	}

	expired := p.Expires > 0 && p.heardAt >= p.sentAt+p.Expires && hasStatus(m, "408 Request Timeout")
	exhausted := p.NoWait && (hasStatus(m, "404") || hasStatus(m, "408"))
	full := p.MaxBytes > 0 && (hasStatus(m, "409 Message Size Exceeds MaxBytes") || hasStatus(m, "409 Batch Completed"))
	if !expired && !exhausted && !full {
		c.Fail(failed, "%v has ended with %q at %v", p, m, p.heardAt)
	}

	// Consume of nats.go subtracts these figures from what it expects, and would drift if they were wrong.
	differs := func(field string, want int) bool {
		got := response.Field(m.Header, field)
		return got != "" && got != strconv.Itoa(want)
	}
	if differs("Nats-Pending-Messages", p.Batch-p.messages) || differs("Nats-Pending-Bytes", max(p.MaxBytes-p.bytes, 0)) {
		c.Fail(pullMiscounted, "%v has got %d messages of %d bytes, and then %q", p, p.messages, p.bytes, m)
	}
}

// fillPulls publishes twice the messages that the open pull requests are owed. A request that was forgotten then stays open, and one that
// waits twice gets too many.
func (r *round) fillPulls(inspector *client) {
	for _, c := range r.consumers {
		owed := 0
		for _, p := range c.pulls {
			if !p.ended() {
				owed += p.Batch - p.messages
				p.filledAt = r.Now()
			}
		}
		for range 2*owed + workerBatch {
			inspector.publish(r.subject(c.name), true)
		}
	}

	r.await(patience, func() bool { return len(r.pulls) == 0 })
	r.awaitAnswers()
}
