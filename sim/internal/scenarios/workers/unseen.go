package workers

import (
	"encoding/json"

	"weir/sim/internal/excuse"
	"weir/sim/internal/scenario"
)

// A job may stay unseen for two reasons (rule 10 of linearizability/consumers): an advisory has reported that the job has reached
// max_deliver, or a cumulative ack has covered a job that was lost on the worker's own connection. This file collects the evidence for
// both. The consumers that it concerns have one worker each.

// unseen is what that worker knows about the jobs that it may not have got.
type unseen struct {
	worker scenario.Client
	// connection is the worker's latest, which it has had since connectedAt.
	connection  uint64
	connectedAt int64
	// abandonedAt is when the worker last gave up a pull request, and abandonedBy the server process that it had asked.
	abandonedAt int64
	abandonedBy uint32

	// highest is the highest job so far, and highestAskedAt the time of its request. No later job was sent before that time.
	highest        uint64
	highestAskedAt int64
	// overtaken has the jobs that were missing when a later job came.
	overtaken map[uint64]overtaken
	// givenUp has the jobs that an advisory has named.
	givenUp map[uint64]bool
}

// request says when a worker has sent a pull request, and to which process of which server.
type request struct {
	at      int64
	server  int
	process uint32
	// down says that the server was starting or stopping then.
	down bool
}

// overtaken describes a job that was missing when a later job came.
type overtaken struct {
	sentAfter int64
	// broken is the fault of the connection on which the job was sent, or "".
	broken excuse.Name
}

// listen subscribes to the advisories of a consumer with max_deliver, on each new connection of its worker.
func (c *consumer) listen(worker scenario.Client) {
	u := &c.unseen
	if c.workers > 1 || worker.Connection() == u.connection {
		return
	}
	u.worker, u.connection, u.connectedAt = worker, worker.Connection(), c.World.Now()
	if c.maxDeliver == 0 {
		return
	}
	worker.Subscribe("givenup", "$JS.EVENT.ADVISORY.CONSUMER.MAX_DELIVERIES."+stream+"."+c.name, func(m *scenario.Answer) {
		var advisory struct {
			Job uint64 `json:"stream_seq"`
		}
		if err := json.Unmarshal(m.Payload, &advisory); err != nil {
			c.Wrong("consumer-invented", "%s: an advisory is %q", c.name, m.Payload)
		}
		u.givenUp[advisory.Job] = true
	})
}

// noteOvertaken follows the arrival of a job that was asked for at a time.
func (c *consumer) noteOvertaken(job uint64, asked int64) {
	u := &c.unseen
	if c.workers > 1 || job <= u.highest {
		return
	}
	for missing := max(u.highest+1, c.firstJob); missing < job; missing++ {
		u.overtaken[missing] = overtaken{sentAfter: u.highestAskedAt, broken: c.breakSince(u.highestAskedAt)}
	}
	u.highest, u.highestAskedAt = job, asked
}

// noteAbandoned follows a pull request that the worker has given up. If its server has gone down meanwhile, that excuses nothing, because
// the leader has to deliver the jobs again.
func (c *consumer) noteAbandoned(asked request) {
	wentDown := c.World.Machines() > 1 && !asked.down && c.wasDown(asked.server, asked.at)
	if !wentDown {
		c.unseen.abandonedAt, c.unseen.abandonedBy = c.World.Now(), asked.process
	}
}

// wasDown reports whether a server has been stopping, stopped or starting since a time.
func (c *consumer) wasDown(server int, since int64) bool {
	return c.World.Disconnection(1<<server, since) == excuse.ServerDown
}

// breakSince returns the fault by which the worker's own connection can have lost a job since a time, or "". What was lost before the
// latest failure of a leader does not count, because the next leader has to deliver it again.
func (c *consumer) breakSince(since int64) excuse.Name {
	u := &c.unseen
	for _, s := range c.World.Invariants.Successions(c.group) {
		if s.At >= since && !s.HandedOver && c.World.Machines() > 1 {
			since = s.At
		}
	}

	restarted := c.World.Machines() == 1 && u.abandonedBy != u.worker.Incarnation()
	if u.abandonedAt < since || restarted {
		return ""
	}
	return excuse.ConnectionFault
}

// lostInBreak is consumers.History.LostInBreak.
func (c *consumer) lostInBreak(job uint64) bool {
	cause := c.unseen.overtaken[job].broken
	if cause != "" {
		c.admin.Excuse(cause)
	}
	return cause != ""
}

// reportedAsGivenUp is consumers.History.GivenUp. An advisory is a core message, so it need not arrive if a fault has met it.
func (c *consumer) reportedAsGivenUp(job uint64) bool {
	u := &c.unseen
	if u.givenUp[job] {
		return true
	}

	advisedAfter := u.highestAskedAt
	if o, found := u.overtaken[job]; found {
		advisedAfter = o.sentAfter
	}
	if !c.HasFaults() { // random faults step clocks, which can end an ack wait early
		advisedAfter += ackWait
	}
	mayBeLost := u.connectedAt >= advisedAfter || !c.admin.KeptLeader(stream, advisedAfter)
	if mayBeLost {
		c.admin.Excuse(excuse.CoreMessageLost)
	}
	return mayBeLost
}
