package modelcheck

import (
	"fmt"

	"weir/node/replica/raftwire"
)

// narrate describes each step of a path, with the changes of leadership and the applied entries that it causes.
func (m *model) narrate(c cluster, path []step) []string {
	var lines []string
	for _, s := range path {
		line, before := m.describe(&c, s), c
		m.take(&c, s)
		for i := range servers {
			was, is := m.locals[before.servers[i]], m.locals[c.servers[i]]
			if is.leader && !was.leader {
				line += fmt.Sprintf("; it leads term %d", is.term)
			}
			if len(is.applied) > len(was.applied) {
				line += fmt.Sprintf("; it applies entry %d", len(is.applied))
			}
		}
		lines = append(lines, line)
	}
	return lines
}

var serverSteps = map[Event]string{
	Propose: "proposes a command", Read: "starts a read", Heartbeat: "sends heartbeats", Timeout: "times out and campaigns",
	Crash: "loses its power and restarts", Pause: "is paused while its wall clock stands still", Delay: "has a stalled disk",
	sync: "syncs a write", Rollback: "and server 2 lose their newest entries in a power failure of the cluster",
	Lapse: "campaigns after all leases have ended", Forward: "confirms and forwards a read",
}

var linkSteps = map[Event]string{
	deliver: "receives", Drop: "never receives", Duplicate: "will receive a second copy of", Delay: "has to wait for",
}

// describe describes a step that is about to be taken.
func (m *model) describe(c *cluster, s step) string {
	switch {
	case s.kind == release:
		return "the delays end"
	case s.kind == Change:
		return fmt.Sprintf("server %d proposes to %s server %d", s.lane+1, changes[s.change].verb, changes[s.change].id)
	case s.lane < servers:
		return fmt.Sprintf("server %d %s", s.lane+1, serverSteps[s.kind])
	}
	p := &m.packets[m.queues[c.links[s.lane-servers]].head]
	return fmt.Sprintf("server %d %s %s from server %d", p.to, linkSteps[s.kind], p.describe(), p.from)
}

func (p *packet) describe() string {
	if p.request != nil {
		return fmt.Sprintf("a read (confirmed for term %d)", p.request.confirmation.Term)
	}
	if b := (raftwire.Beat{}); p.beat {
		if must(raftwire.NextBeat(p.data, &b)); b.Response {
			return fmt.Sprintf("MsgHeartbeatResp (term %d)", b.Term)
		}
		return fmt.Sprintf("MsgHeartbeat (term %d, commit %d)", b.Term, b.Commit)
	}
	m := must(raftwire.ParseMessage(p.data))
	text := fmt.Sprintf("%v (term %d", m.GetType(), m.GetTerm())
	for _, field := range []struct {
		name  string
		value uint64
	}{{"index", m.GetIndex()}, {"entries", uint64(len(m.Entries))}, {"commit", m.GetCommit()}} {
		if field.value != 0 {
			text += fmt.Sprintf(", %s %d", field.name, field.value)
		}
	}
	if m.GetReject() {
		text += ", rejected"
	}
	return text + ")"
}
