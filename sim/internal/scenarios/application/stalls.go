package application

import (
	"slices"
	"time"

	"weir/sim/question"
)

const raiseDuration = "raise duration"

// noteStall records a wait that a success ends now.
func (r *run) noteStall(g *group, who string, since time.Duration) {
	stall := r.now() - since
	g.stall = max(g.stall, stall)
	if usual := r.q.SyncTime + r.q.Latency + r.q.ClientLatency; stall < 100*time.Millisecond+10*usual {
		return
	}

	r.tell(r.now(), who, "goes on after a stall of %v", question.Rounded(stall)).Routine = stall < time.Second
	// The client may have recovered only because the end of the duration has ended a fault.
	if since < r.q.Duration && r.now() >= r.q.Duration && r.hasEndlessFault() {
		r.noteCutOff(g, raiseDuration)
	}
}

// noteOpenStall records a wait that ends now only because a client stops. remedy says how the plan can measure all of the wait.
func (r *run) noteOpenStall(g *group, who string, since time.Duration, remedy string) {
	stall := r.now() - since
	g.stall = max(g.stall, stall)
	r.tell(r.now(), who, "stops in a stall of at least %v", question.Rounded(stall))
	r.noteCutOff(g, remedy)
}

// noteCutOff marks the longest stall of a group as a lower bound, and says what to change.
func (r *run) noteCutOff(g *group, remedy string) {
	g.stallCutOff = true
	name := r.q.ClientName(g.index)
	if r.hasEndlessFault() {
		remedy += `, and end each fault with "for"`
	}
	r.note("%s was still stalled at the end; to see the whole stall, %s", name, remedy)

	if slices.ContainsFunc(r.clients, func(c *client) bool { return c.g == g && c.deadConnection }) {
		r.note("%s was still waiting on a dead connection; with a shorter ping_interval it would reconnect sooner", name)
	}
}

// hasEndlessFault reports whether a fault lasts for as long as the plan does.
func (r *run) hasEndlessFault() bool {
	return slices.ContainsFunc(r.q.Faults, func(f question.Fault) bool { return f.For == 0 && f.Kind != question.Disconnect })
}

// tellDeadConnections is called when a server loses power, which closes none of its connections.
func (r *run) tellDeadConnections(server int) {
	told := map[*group]bool{}
	for _, c := range r.clients {
		if c.Connection() == 0 || c.Server() != server || c.deadConnection {
			continue
		}
		c.deadConnection = true
		line := r.tell(r.now(), c.name, "waits on a dead connection to server %d, until a reset or two unanswered pings (ping_interval: %v)",
			server+1, c.g.PingInterval)
		line.Routine = told[c.g]
		told[c.g] = true
	}
}
