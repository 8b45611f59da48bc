package integration

import (
	"fmt"
	"testing"
	"time"

	"weir/node/event"
	"weir/spec/gate"
)

// timedDisks lets each sync of a lockstep take a time, during which the servers and their clients go on.
type timedDisks struct {
	*lockstep
	takes   time.Duration
	running []timedSync // by server
	// elapsed is the time since the disks were created.
	elapsed time.Duration
	// syncs counts the syncs that have begun on all servers.
	syncs int
}

type timedSync struct {
	ops    []event.Op
	endsAt time.Duration
}

// advance lets some time pass, and the servers do all that takes no time.
func (d *timedDisks) advance(by time.Duration) {
	d.elapse(by)
	d.elapsed += by
	for i, r := range d.rigs {
		inputs := append(r.written, event.Input{Kind: event.Woke})
		r.written = nil
		if s := &d.running[i]; len(s.ops) > 0 && s.endsAt <= d.elapsed {
			for _, c := range r.node.Storage().Do(s.ops, nil) {
				inputs = append(inputs, event.Input{Kind: event.Done, Done: c})
			}
			s.ops = nil
		}
		r.node.StepAll(inputs)
	}
	d.begin()
	for len(d.queue) > 0 {
		d.hop()
		d.begin()
	}
}

// begin starts the idle disks on the operations that wait.
func (d *timedDisks) begin() {
	for i, r := range d.rigs {
		s := &d.running[i]
		if len(s.ops) > 0 || len(r.ops) == 0 {
			continue
		}
		s.endsAt = d.elapsed
		if awaitsSync(r) {
			s.endsAt += d.takes
			d.syncs++
		}
		s.ops, r.ops = r.ops, nil
	}
}

// puller acks its messages, and asks for refill more whenever it has finished that many.
type puller struct {
	*caller
	refill   int
	buffered []string
	finished int
}

// work finishes up to 50 messages.
func (p *puller) work() {
	p.buffered = append(p.buffered, ackSubjects.FindAllString(p.rig.read(p.id), -1)...)
	n := min(len(p.buffered), 50)
	for _, subject := range p.buffered[:n] {
		p.publish(subject, "", "+ACK")
		p.finished++
		if p.finished%p.refill == 0 {
			p.publish(nextC, p.inbox, fmt.Sprint(p.refill))
		}
	}
	p.buffered = p.buffered[n:]
}

// messagesPerSync returns the rate at which a single server serves a puller that begins with a request for window messages. The puller
// works in rounds, of which that many fit into a sync.
func messagesPerSync(t *testing.T, sync time.Duration, rounds, window, refill int) int {
	const messages = 8000
	l := newLockstep(t, 1, "")
	l.fill(messages+2000, 1)
	p := &puller{caller: l.caller(0), refill: refill}
	p.createWorker("")
	disks := l.withSyncsOf(sync)

	p.publish(nextC, p.inbox, fmt.Sprint(window))
	for p.finished < messages && disks.elapsed < 100*sync {
		disks.advance(sync / time.Duration(rounds))
		p.work()
		disks.begin()
	}
	return p.finished * int(sync) / int(disks.elapsed)
}

// A message holds its place under max_ack_pending for two syncs, and credit may take 750 of the 1,000 places. That allows 375 messages for
// each sync. A client that gets no credit has only the 500 that it has asked for, in two syncs.
func TestPullsDuringASyncGetItsCredit(t *testing.T) {
	gate.Only(t, "moves a lot of data")

	cases := []struct {
		name                         string
		sync                         time.Duration
		rounds, window, refill, want int
	}{
		{name: "Consume that is slow for its disk", sync: 2 * time.Millisecond, rounds: 8, window: 500, refill: 250, want: 340},
		{name: "Consume", sync: 2 * time.Millisecond, rounds: 20, window: 500, refill: 250, want: 360},
		{name: "Consume with long syncs", sync: 300 * time.Millisecond, rounds: 40, window: 500, refill: 250, want: 360},
		{name: "Consume with syncs too long for the pace", sync: 700 * time.Millisecond, rounds: 40, window: 500, refill: 250, want: 360},
		{name: "Fetch beyond all credit", sync: 10 * time.Millisecond, rounds: 40, window: 1000, refill: 1000, want: 440},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			if got := messagesPerSync(t, c.sync, c.rounds, c.window, c.refill); got < c.want {
				t.Errorf("%d messages for each sync, want at least %d", got, c.want)
			}
		})
	}
}
