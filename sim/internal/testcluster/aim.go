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
	// Operation, unless it is "", counts only the messages of one operation. It is a verb, such as "ack", or a verb and a subject in which
	// "*" stands for any token: "publish orders.*", "put BUCKET.key", "delete BUCKET.key", "get BUCKET.key", "receive STREAM.consumer",
	// "ack STREAM.consumer" or "reply SUBJECT". An answer belongs to the operation of its request. To tell writes to one subject apart,
	// add the sorted names of all their headers, as in "with Nats-Msg-Id+Weir-Once", or add "without headers".
	Operation string
	// Client, unless it is "", counts only the messages of the connections with this name or MQTT client ID.
	Client string
	// Next counts only the messages that follow the message of the preceding fault in the schedule, which must be aimed too.
	Next bool
	// Skip is the number of such messages that pass first.
	Skip int
	// NewSubject counts only the first message of each kind on each subject since Play, to find a rare message among frequent ones.
	// Subjects that differ only in tokens with digits, such as "orders.1" and "orders.2", count as one.
	NewSubject bool
	// ItsServer counts only the messages of the fault's Servers, and makes the fault hit only the server to which the message's client is
	// connected. Disconnect, Stall and Crash always count in this way, and hit only the message's connection.
	ItsServer bool
	// Delay, if it is positive, lets the message arrive, and begins the fault that much later.
	Delay time.Duration
	// Lasts, if it is positive, ends the fault that long after it has begun, unless At+For comes first.
	Lasts time.Duration
	// Overtaken, if it is positive, ends a Stall as soon as other connections have written that often to the subject or key of its message.
	Overtaken int
}

// aimProblem says what is wrong with the aim of the fault with an index, or returns "".
func (s Schedule) aimProblem(i int) string {
	switch f, aim := s[i], s[i].Aim; {
	case aim.Skip < 0 || aim.Delay < 0 || aim.Lasts < 0 || aim.Overtaken < 0:
		return "Skip, Delay, Lasts and Overtaken cannot be negative"
	case aim.Message == 0 && (f.Kind == Stall || f.Kind == Crash):
		return "Stall and Crash need Aim.Message"
	case f.Kind == Stall && aim.Delay > 0:
		return "a Stall holds back its own message, so it cannot have a Delay"
	case f.Kind != Stall && aim.Overtaken > 0:
		return "only a Stall can be Overtaken"
	case aim.Next && (i == 0 || s[i-1].Aim.Message == 0):
		return "Next needs a preceding fault that is aimed"
	}
	return ""
}

// literal returns the aim as a Go expression, without the fields that are zero.
func (a Aim) literal() string {
	fields := []string{"Message: weirtest." + strings.Join(a.Message.constants(), " | weirtest.")}
	if a.Operation != "" {
		fields = append(fields, fmt.Sprintf("Operation: %q", a.Operation))
	}
	if a.Client != "" {
		fields = append(fields, fmt.Sprintf("Client: %q", a.Client))
	}
	if a.Next {
		fields = append(fields, "Next: true")
	}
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
	if a.Overtaken != 0 {
		fields = append(fields, fmt.Sprint("Overtaken: ", a.Overtaken))
	}
	return "weirtest.Aim{" + strings.Join(fields, ", ") + "}"
}

// moment says when an aimed fault begins, as in "at ack 3".
func (a Aim) moment() string {
	text := fmt.Sprintf("%v %d", a.Message, a.Skip+1)
	if a.Operation != "" {
		text += fmt.Sprintf(" of %q", a.Operation)
	}
	if a.Client != "" {
		text += fmt.Sprintf(" of the client %q", a.Client)
	}
	if a.Next {
		text += " after the preceding fault"
	}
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
	number      uint64      // in Cluster.played
	from, until int64       // At and At+For on the servers' clock
	previous    *aimedFault // for Next
	met         bool
	counted     int
	seen        map[subjectKey]bool // for NewSubject
}

// counts reports whether a message on a connection is one of those that the fault waits for, and remembers the message's subject.
func (f *aimedFault) counts(m message, l *conn, now int64) bool {
	switch aim := &f.Aim; {
	case aim.Message&m.kind == 0, f.followsMessage() && !f.hits(l.server):
		return false
	case aim.Operation != "" && !m.operation.Fits(aim.Operation), aim.Client != "" && aim.Client != l.owner:
		return false
	case aim.Next && !f.previous.met, f.Kind == Crash && !l.canCrash():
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
	return f.Aim.Message != 0 && (f.Aim.ItsServer || f.Kind.hitsOneClient())
}

// pass lets messages arrive that travel together on a connection, and begins the faults that wait for them. It calls deliver for the
// consecutive ranges of the messages that are not lost. If the connection stalls, the remaining calls come when the stall ends.
func (c *Cluster) pass(l *conn, messages []message, deliver func(from, to int)) {
	c.passRest(l, messages, 0, 0, deliver)
}

// passRest continues pass. The messages before from have been delivered, and those before next have been counted.
func (c *Cluster) passRest(l *conn, messages []message, from, next int, deliver func(from, to int)) {
	for i := next; i < len(messages); i++ {
		m := messages[i]
		c.record(l, m)
		c.overtake(l, m)
		f := c.takeFaultAimedAt(m, l)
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
		if l.stalled != nil {
			l.whenFlowing(func() { c.passRest(l, messages, i, i+1, deliver) })
			return
		}
	}
	if from < len(messages) {
		deliver(from, len(messages))
	}
}

// takeFaultAimedAt counts a message for all waiting faults. It removes and returns the first fault that is due, or returns nil.
func (c *Cluster) takeFaultAimedAt(m message, l *conn) (due *aimedFault) {
	c.aimed = slices.DeleteFunc(c.aimed, func(f *aimedFault) bool { return c.now+int64(f.Aim.Delay) >= f.until })
	for _, f := range c.aimed {
		if !f.counts(m, l, c.now) {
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
	f.Aim, f.met = Aim{}, true

	begins := c.now + int64(aim.Delay)
	if aim.Lasts > 0 {
		c.queue.Push(sched.Event{At: begins + int64(aim.Lasts), Kind: evFaultEnd, N: f.number})
	}

	what := f.String()
	switch f.Kind {
	case Disconnect:
		what = "the connection breaks"
	case Crash:
		what = "the process is killed"
	}
	switch {
	case f.Kind == Stall:
		c.noteMet(l, m, "the connection stalls, and holds back %s", m.name)
		c.beginStall(f, l, m, aim.Overtaken)
		return
	case aim.Delay > 0:
		c.noteMet(l, m, "%s, %v after %s arrives", what, aim.Delay, m.name)
		c.queue.Push(sched.Event{At: begins, Kind: evAimedFault, N: f.number, Node: uint32(l.server), Conn: uint64(l.id)})
		return
	case f.Kind.endsConnections() && f.hits(l.server):
		c.noteMet(l, m, "%s, and %s is lost", what, m.name)
		l.broken = true
	default:
		c.noteMet(l, m, "%s, just before %s arrives", what, m.name)
	}
	c.beginAt(f.Fault, l)
}

// beginAt puts a fault in force that has met its message on a connection. The connection is nil if it has ended since.
func (c *Cluster) beginAt(f *Fault, l *conn) {
	c.begun.addCertain()
	switch {
	case !f.Kind.hitsOneClient():
		c.begin(f)
	case l != nil:
		// A process dies before its connection closes, or it could react. A supervised program crashes because of the close.
		if f.Kind == Crash && l.process != nil {
			l.process.Kill()
		}
		// The client may still read what has arrived so far.
		l.broken = true
		c.delivered = append(c.delivered, delivery{to: l, end: true})
	}
}
