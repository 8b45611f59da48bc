package recording

import (
	"fmt"
	"regexp"
	"strings"

	"weir/disk/memfs"
	"weir/sim/trace"
	"weir/spec/ident"
)

// machineTag begins the log lines of a cluster. It counts from 0, and the lane already names the server.
var machineTag = regexp.MustCompile(`^\d: `)

// events adds every record of the trace with its lane, a text, and the event that led to it.
func (b *builder) events() {
	out, before := &b.out.Events, int64(0)
	arrived := map[int]int{} // the event that a message was sent in, by the event of its arrival
	for i := range b.messages {
		if m := &b.messages[i]; m.effect != None {
			arrived[m.effect] = m.cause
		}
	}
	for i := range b.records {
		r := &b.records[i]
		lane, cause, text := b.describe(i, r, arrived)
		out.At, out.Code, out.Lane = append(out.At, r.At-before), append(out.Code, int(r.Code)), append(out.Lane, lane)
		out.Text, out.Cause = append(out.Text, b.texts.add(text)), append(out.Cause, cause)
		before = r.At
	}
}

// begins makes an event the one that the present step deals with.
func (b *builder) begins(i, lane int) int {
	b.input, b.at = i, lane
	return lane
}

// describe returns the lane of an event, its cause, and what a person reads.
func (b *builder) describe(i int, r *trace.Record, arrived map[int]int) (lane, cause int, text string) {
	machine, incarnation := life(r)
	at := int(machine)
	switch r.Code {
	case trace.Opened, trace.ToNode, trace.ToClient, trace.Closed:
		return b.connection(i, r)
	case trace.Boot:
		cause = None
		if crash, known := b.crashed[machine]; known {
			cause = crash
		}
		return b.begins(i, at), cause, fmt.Sprintf("starts (start %d)", incarnation)
	case trace.Crash:
		b.crashed[machine] = i
		return at, b.fault, crashText(memfs.Strategy(r.B - 1))
	case trace.FromPeer:
		cause = None
		if sent, known := arrived[i]; known {
			cause = sent
		}
		return b.begins(i, at), cause, "hears from " + b.servers[r.B].Name
	case trace.PeerUp, trace.PeerDown:
		what := map[trace.Code]string{trace.PeerUp: "connected with", trace.PeerDown: "has lost its connection to"}[r.Code]
		return b.begins(i, at), None, what + " " + b.servers[r.B].Name
	case trace.ToPeer:
		return at, b.input, "sends to " + b.servers[r.B].Name
	case trace.Role:
		return at, b.input, b.role(i, r)
	case trace.DiskStart:
		worker := int(r.A)
		b.starts[r.A] = i
		return worker / workers, b.given(i, worker), "disk begins:" + r.Text
	case trace.DiskEnd:
		return b.begins(i, int(r.A)/workers), b.starts[r.A], "disk has finished"
	case trace.Fault, trace.FaultEnd:
		b.begins(i, None)
		b.fault = i
		what := map[trace.Code]string{trace.Fault: "", trace.FaultEnd: "ends: "}[r.Code]
		if r.A >= uint64(len(b.plan.Faults)) {
			return None, None, what + r.Text // injected, or of a user's plan
		}
		return None, None, what + b.places[i].site.fault(&b.plan.Faults[r.A])
	case trace.Phase:
		return None, None, phaseText(r)
	case trace.Call, trace.Return, trace.Unknown, trace.Deliver:
		return b.atClient(r)
	case trace.Woke:
		return b.begins(i, b.server(i)), None, "a timer fires"
	case trace.Log:
		text = machineTag.ReplaceAllString(r.Text, "")
		b.terms.noteLog(text)
		return b.at, b.input, text
	case trace.Digest:
		return b.at, b.input, fmt.Sprintf("digest %016x", r.B)
	}
	return b.at, b.input, r.Text
}

// server is the lane of the server that deals with an event.
func (b *builder) server(i int) int {
	for len(b.ended) > 0 && b.ended[0].event < i {
		b.ended = b.ended[1:]
	}
	if len(b.ended) == 0 {
		return None
	}
	return b.ended[0].where
}

// given is the event that gave a worker what it begins with.
func (b *builder) given(i, worker int) int {
	for len(b.gave) > 0 && b.gave[0].event < i {
		b.work[b.gave[0].where] = b.step(b.gave[0].event)
		b.gave = b.gave[1:]
	}
	if from, known := b.work[worker]; known {
		return from
	}
	return b.input
}

// step is the event that a step dealt with in which another one happened.
func (b *builder) step(i int) int {
	if i >= 0 && b.out.Events.Cause[i] != None {
		switch b.records[i].Code {
		case trace.ToPeer, trace.ToClient, trace.Role, trace.Log, trace.Digest, trace.DiskStart:
			return b.out.Events.Cause[i]
		}
	}
	return i
}

// connection describes what happens to a connection at its server.
func (b *builder) connection(i int, r *trace.Record) (lane, cause int, text string) {
	if end := b.leafEnds[ident.Conn(r.A)]; end != nil {
		return b.onLeaf(i, r, end)
	}
	if r.Code == trace.ToClient {
		return b.owner[r.A], b.input, line([]byte(r.Text))
	}
	if r.Code != trace.ToNode {
		lane, known := b.owner[r.A]
		if !known {
			lane = b.server(i)
			b.owner[r.A] = lane
		}
		what := map[trace.Code]string{trace.Opened: "a client connects", trace.Closed: "a client is gone"}[r.Code]
		return b.begins(i, lane), None, what
	}
	cause = None
	if waiting := b.toServer[ident.Conn(r.A)]; len(waiting) > 0 {
		m := &b.messages[waiting[0]]
		b.toServer[ident.Conn(r.A)] = waiting[1:]
		m.effect, m.arrives, cause = i, r.At, m.cause
	}
	return b.begins(i, b.owner[r.A]), cause, line([]byte(r.Text))
}

// atClient describes what a client did or saw.
func (b *builder) atClient(r *trace.Record) (lane, cause int, text string) {
	i := len(b.out.Events.At)
	client := int(r.A)
	if r.Code != trace.Deliver {
		client = b.numbers[r.A]
	}
	cause = None
	if m, known := b.toClient[arrival{client, r.At}]; known && r.Code != trace.Call {
		b.messages[m].effect, cause = i, b.messages[m].cause
	}
	switch r.Code {
	case trace.Call:
		b.called[r.B], text = i, "asks: "+r.Text
	case trace.Return:
		text = fmt.Sprintf("has the answer to operation %d", r.B)
	case trace.Deliver:
		text = fmt.Sprintf("gets message %d", r.B)
	case trace.Unknown:
		b.gaveUp[r.B] = r.At
		b.next++
		b.numbers[b.next] = client
		cause, text = b.called[r.B], fmt.Sprintf("has no answer to operation %d", r.B)
	}
	return b.client(client), cause, text
}

// phaseText says which part of the run begins.
func phaseText(r *trace.Record) string {
	texts := [...]string{"the run begins", "no more faults from here on", "everything is read back", "the run is over", "violation: "}
	return texts[min(int(r.A), len(texts)-1)] + r.Text
}

// role says how the role of a replica has changed, and notes an election.
func (b *builder) role(i int, r *trace.Record) string {
	_, term, _ := strings.Cut(r.Text, "in term ")
	group := b.places[i].site.group(ident.Group(r.B))
	name := b.groups[group].Name
	if !r.Leads() {
		return fmt.Sprintf("does not lead %s, term %s", name, term)
	}

	text, setback := fmt.Sprintf("leads %s in term %s", name, term), b.terms.elect(group, term)
	b.out.Elections = append(b.out.Elections, Election{Event: i, Group: group, Setback: b.texts.add(setback)})
	if setback != "" {
		text += "; " + setback
	}
	return text
}

// losesPower begins the text of a crash that is a power cut.
const losesPower = "loses power"

// crashText says how a server ended and what its disk has kept.
func crashText(kept memfs.Strategy) string {
	switch kept {
	case memfs.KeepAll:
		return "is killed; its disk keeps everything written"
	case memfs.LoseAll:
		return losesPower + "; its disk keeps only what was synced"
	}
	return losesPower + "; its disk keeps a part of what was not synced (" + kept.String() + ")"
}
