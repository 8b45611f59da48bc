package application

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"weir/model/jsapi"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// This file imitates when nats.go sends pull requests; see its jetstream/pull.go. A test in sim/weirtest compares the two.

// puller is a way of the library to get messages for a worker.
type puller interface {
	start()
	connectionChanged(connected bool)
	// arrived is called at once for all that reaches the inbox. handled is called later, when the worker has dealt with it in its turn.
	arrived(arrival)
	handled(arrival)
}

const (
	statusHeartbeat = 100
	statusExpired   = 408

	missedHeartbeats = "no heartbeat received"
)

// arrival is a delivery or a status.
type arrival struct {
	// message is nil for a status. needed says that no other delivery was taking care of the message.
	message *message
	reply   string
	needed  bool

	status int
	text   string
	// unserved is the number of messages that the request of a status has not got.
	unserved int
}

func statusOf(a *scenario.Answer) arrival {
	unserved, _ := strconv.Atoi(response.Field(a.Header, "Nats-Pending-Messages")) // 0 without the header
	return arrival{status: a.Status, text: statusText(a), unserved: unserved}
}

// refusesService reports whether a status says that the servers cannot serve the consumer now.
func (a arrival) refusesService() bool {
	interrupted := strings.HasPrefix(a.text, jsapi.StatusLeadershipChange) || strings.HasPrefix(a.text, jsapi.StatusServerShutdown)
	return a.status >= 500 || interrupted
}

// sendPull asks for messages, and for heartbeats unless their interval is 0.
func (w *worker) sendPull(batch int, heartbeat time.Duration) {
	if w.r.done {
		return
	}
	p := scenario.Pull{Consumer: w.g.Stream + "." + w.g.consumer.name, Batch: batch, ExpiresNanos: int64(w.g.Timeout)}
	if heartbeat > 0 {
		p.Members = fmt.Sprintf(`,"idle_heartbeat":%d`, heartbeat)
	}
	w.pulledAt = w.r.now()
	w.beginRequest(batch)
	w.SendPull(p)
}

// consumeCall is a call of Consume with PullMaxMessages and PullExpiry. All its requests share one inbox.
type consumeCall struct {
	*worker
	// pending counts the messages that it has asked for and not yet handled.
	pending int
}

func (c *consumeCall) start() {
	c.OpenInbox(c.receive)
	c.startOver()
}

// startOver forgets the requests so far, although the servers may still serve them.
func (c *consumeCall) startOver() {
	c.abandonRequest()
	c.pending = 0
	c.refill()
}

// refill asks for more once less than half of a batch is pending, and waits for two heartbeats.
func (c *consumeCall) refill() {
	if 2*c.pending < c.g.Batch {
		c.sendPull(c.g.Batch-c.pending, c.g.Timeout/2)
		c.pending = c.g.Batch
	}
	c.pullTimer.set(c.r, c.g.Timeout, func() {
		// The library stops this timer while its handler runs.
		if len(c.queue) == 0 {
			c.failed(missedHeartbeats)
			c.startOver()
		}
	})
}

func (c *consumeCall) connectionChanged(connected bool) {
	if connected {
		c.startOver()
	} else {
		c.pullTimer.stop()
	}
}

func (c *consumeCall) arrived(arrival) {}

func (c *consumeCall) handled(a arrival) {
	switch {
	case a.message != nil:
		c.pending--
	case a.status == statusHeartbeat:
	case a.status == statusExpired || strings.HasPrefix(a.text, jsapi.StatusBatchCompleted):
		c.pending = max(c.pending-a.unserved, 0)
	case strings.HasPrefix(a.text, jsapi.StatusLeadershipChange):
		c.failed(a.text)
		c.pending = 0
	default:
		// The request still counts as pending, so only missed heartbeats or a reconnect bring the next one.
		c.failed(a.text)
	}
	c.refill()
}

const (
	// fetchHeartbeat is the interval of heartbeats for a fetch that waits at least twice as long. A shorter fetch has none.
	fetchHeartbeat = 5 * time.Second
	// fetchGrace is how much longer than its expiry a fetch without heartbeats bears silence.
	fetchGrace = time.Second
	// fetchRetryWait is how long the application pauses after a fetch has failed.
	fetchRetryWait = 100 * time.Millisecond
)

// fetchLoop calls Fetch with FetchMaxWait, works through the batch, and calls it again. Each call has an inbox of its own.
type fetchLoop struct {
	*worker
	// missing counts the messages that the call still waits for, and is 0 once the call has ended.
	missing int
	pause   time.Duration
}

func (f *fetchLoop) heartbeat() time.Duration {
	if f.g.Timeout < 2*fetchHeartbeat {
		return 0
	}
	return fetchHeartbeat
}

func (f *fetchLoop) start() {
	f.missing, f.pause = f.g.Batch, 0
	f.OpenInbox(f.receive)
	f.sendPull(f.g.Batch, f.heartbeat())
	f.awaitAnswer()
}

func (f *fetchLoop) awaitAnswer() {
	silence, cause := f.g.Timeout+fetchGrace, "timeout"
	if f.heartbeat() > 0 {
		silence, cause = 2*fetchHeartbeat, missedHeartbeats
	}
	f.pullTimer.set(f.r, silence, func() {
		f.failed(cause)
		f.end()
		f.fetchIfIdle()
	})
}

// connectionChanged does nothing, because Fetch goes on waiting for a request that was lost with its server.
func (f *fetchLoop) connectionChanged(bool) {}

func (f *fetchLoop) arrived(a arrival) {
	switch {
	case a.status == statusHeartbeat:
		f.awaitAnswer()
	case a.message != nil && f.missing > 1:
		f.missing--
		f.awaitAnswer()
	case a.message != nil || a.status == statusExpired:
		f.end()
	default:
		f.failed(a.text)
		f.pause = fetchRetryWait
		f.end()
	}
}

func (f *fetchLoop) end() {
	f.missing = 0
	f.pullTimer.stop()
	f.abandonRequest()
	f.CloseInbox()
}

func (f *fetchLoop) handled(arrival) { f.fetchIfIdle() }

func (f *fetchLoop) fetchIfIdle() {
	if f.missing == 0 && len(f.queue) == 0 {
		f.pullTimer.set(f.r, f.pause, f.start)
	}
}
