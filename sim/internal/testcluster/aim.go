package testcluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"weir/sim/internal/sched"
)

// Aim makes a fault of a schedule wait for a message between a client and a server. weirtest.Aim explains it.
type Aim struct {
	// Message is the kind of message to wait for. If it is 0, the fault is not aimed, and the other fields are ignored.
	Message Message
	// Skip is the number of such messages that pass first.
	Skip int
	// NewSubject counts only the first message of each kind on each subject since Play, to find a rare message among frequent ones.
	// Subjects that differ only in tokens with digits, such as "orders.1" and "orders.2", count as one.
	NewSubject bool
	// ItsServer counts only the messages of the fault's Servers, and makes the fault hit only the server to which the message's client is
	// connected. A Disconnect always counts in this way, and breaks only the message's connection.
	ItsServer bool
	// Delay, if it is positive, lets the message arrive, and begins the fault that much later.
	Delay time.Duration
	// Lasts, if it is positive, ends the fault that long after it has begun, unless At+For comes first.
	Lasts time.Duration
}

// literal returns the aim as a Go expression, without the fields that are zero.
func (a Aim) literal() string {
	fields := []string{"Message: weirtest." + strings.Join(a.Message.constants(), " | weirtest.")}
	if a.Skip != 0 {
		fields = append(fields, fmt.Sprint("Skip: ", a.Skip))
	}
	if a.NewSubject {
		fields = append(fields, "NewSubject: true")
	}
	if a.ItsServer {
		fields = append(fields, "ItsServer: true")
	}
	if a.Delay != 0 {
		fields = append(fields, "Delay: "+durationExpression(a.Delay))
	}
	if a.Lasts != 0 {
		fields = append(fields, "Lasts: "+durationExpression(a.Lasts))
	}
	return "weirtest.Aim{" + strings.Join(fields, ", ") + "}"
}

// moment says when an aimed fault begins, as in "at ack 3".
func (a Aim) moment() string {
	text := fmt.Sprintf("%v %d", a.Message, a.Skip+1)
	if a.NewSubject {
		text += " with a new subject"
	}
	if a.Delay > 0 {
		return fmt.Sprintf("%v after %s", a.Delay, text)
	}
	return "at " + text
}

// FaultsMet implements weirtest.Cluster.FaultsMet.
func (c *Cluster) FaultsMet() (n int) {
	for _, site := range c.withSites() {
		site.mu.Lock()
		n += site.faultsMet
		site.mu.Unlock()
	}
	return n
}

// aimedFault is a fault of a schedule that waits for its message.
type aimedFault struct {
	*Fault
	number      uint64 // in Cluster.played
	from, until int64  // At and At+For on the servers' clock
	counted     int
	seen        map[subjectKey]bool // for NewSubject
}

// counts reports whether a message of a server is one of those that the fault waits for, and remembers the message's subject.
func (f *aimedFault) counts(m message, server int, now int64) bool {
	if f.Aim.Message&m.kind == 0 || f.followsMessage() && !f.hits(server) {
		return false
	}
	if f.Aim.NewSubject {
		key := m.subjectKey()
		if f.seen[key] {
			return false
		}
		f.seen[key] = true
	}
	return now >= f.from
}

// followsMessage reports whether the fault's message decides which server is hit.
func (f *Fault) followsMessage() bool {
	return f.Aim.Message != 0 && (f.Aim.ItsServer || f.Kind == Disconnect)
}

// pass lets messages arrive that travel together on a connection, and begins the faults that wait for them. It calls deliver for the
// consecutive ranges of the messages that are not lost.
func (c *Cluster) pass(l *conn, messages []message, deliver func(from, to int)) {
	from := 0
	for i, m := range messages {
		f := c.takeFaultAimedAt(m, l.server)
		if f == nil {
			continue
		}
		if from < i {
			deliver(from, i)
			from = i
		}
		c.beginAimed(f, l, m)
		if l.broken {
			return
		}
	}
	if from < len(messages) {
		deliver(from, len(messages))
	}
}

// takeFaultAimedAt counts a message for all waiting faults. It removes and returns the first fault that is due, or returns nil.
func (c *Cluster) takeFaultAimedAt(m message, server int) (due *aimedFault) {
	c.aimed = slices.DeleteFunc(c.aimed, func(f *aimedFault) bool { return c.now+int64(f.Aim.Delay) >= f.until })
	for _, f := range c.aimed {
		if !f.counts(m, server, c.now) {
			continue
		}
		f.counted++
		if due == nil && f.counted > f.Aim.Skip {
			due = f
		}
	}
	c.aimed = slices.DeleteFunc(c.aimed, func(f *aimedFault) bool { return f == due })
	return due
}

// beginAimed begins a fault whose message is about to arrive, or schedules its beginning.
func (c *Cluster) beginAimed(f *aimedFault, l *conn, m message) {
	// From here on it is an ordinary fault, whose target is known.
	aim := f.Aim
	if f.followsMessage() {
		f.Servers = []int{l.server}
	}
	f.Aim = Aim{}

	begins := c.now + int64(aim.Delay)
	if aim.Lasts > 0 {
		c.queue.Push(sched.Event{At: begins + int64(aim.Lasts), Kind: evFaultEnd, N: f.number})
	}

	what := f.String()
	if f.Kind == Disconnect {
		what = "the connection breaks"
	}
	switch {
	case aim.Delay > 0:
		c.noteMet(l, "%s, %v after %s arrives", what, aim.Delay, m.name)
		c.queue.Push(sched.Event{At: begins, Kind: evAimedFault, N: f.number, Node: uint32(l.server), Conn: uint64(l.id)})
		return
	case f.Kind.endsConnections() && f.hits(l.server):
		c.noteMet(l, "%s, and %s is lost", what, m.name)
		l.broken = true
	default:
		c.noteMet(l, "%s, just before %s arrives", what, m.name)
	}
	c.beginAt(f.Fault, l)
}

// beginAt puts a fault in force that has met its message on a connection. The connection is nil if it has ended since.
func (c *Cluster) beginAt(f *Fault, l *conn) {
	c.begun.addCertain()
	switch {
	case f.Kind != Disconnect:
		c.begin(f)
	case l != nil:
		// The client may still read what has arrived so far.
		l.broken = true
		c.delivered = append(c.delivered, delivery{to: l, end: true})
	}
}
