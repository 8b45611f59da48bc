package testcluster

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/sched"
)

// Kind is a kind of fault.
type Kind uint8

// The kinds of faults, which package weirtest describes.
const (
	PowerOff Kind = iota
	Pause
	Partition
	PartitionOneWay
	SlowDisk
	DiskFull
	Disconnect
	HungDisk
	ThinLink
	SilentPowerOff
	Shutdown
	CutLink
	StallLink
	Stall
	Crash

	kinds
)

var kindNames = [kinds]string{
	"power off", "pause", "partition", "partition one way", "slow disk", "disk full", "disconnect", "hung disk", "thin link",
	"silent power off", "shutdown", "cut link", "stall link", "stall", "crash",
}

// String returns the name in words.
func (k Kind) String() string { return kindNames[k] }

// constant returns the name of the kind in Go.
func (k Kind) constant() string {
	name := ""
	for word := range strings.FieldsSeq(k.String()) {
		name += strings.ToUpper(word[:1]) + word[1:]
	}
	return name
}

// endsConnections reports whether the clients of a server that is hit lose their connections.
func (k Kind) endsConnections() bool {
	return k == Disconnect || k == Crash || k == PowerOff || k == SilentPowerOff
}

// hitsOneClient reports whether an aimed fault of the kind hits only the client of its message.
func (k Kind) hitsOneClient() bool { return k == Disconnect || k == Stall || k == Crash }

// Fault is a temporary failure.
type Fault struct {
	// Kind is the kind of fault.
	Kind Kind
	// Site names the site that is hit. If it is "", the fault hits the cluster that plays it. CutLink and StallLink need a site.
	Site string
	// Servers are the targets; empty means all.
	Servers []int
	// At is when the fault begins, counted from Play, and For is how long it lasts; 0 is until Heal.
	At, For time.Duration
	// By is how much longer each use of a SlowDisk takes, or each way over a ThinLink.
	By time.Duration
	// BitsPerSecond is the bandwidth of a ThinLink; 0 is unlimited.
	BitsPerSecond int64
	// Aim, unless it is zero, makes the fault wait for a message between At and At+For.
	Aim Aim
}

// String describes the fault in words.
func (f Fault) String() string {
	text := f.Kind.String()
	if f.BitsPerSecond > 0 {
		text += fmt.Sprintf(" at %d bit/s", f.BitsPerSecond)
	}
	if f.By > 0 {
		text += fmt.Sprintf(" by %v", f.By)
	}
	text += " of " + f.target()
	if f.Site != "" {
		text += " at the site " + f.Site
	}
	if f.Aim.Message == 0 {
		return text
	}
	if f.Aim.Lasts > 0 {
		text += fmt.Sprintf(" for %v,", f.Aim.Lasts)
	}
	return text + " " + f.Aim.moment()
}

// target says what the fault hits.
func (f Fault) target() string {
	var names []string
	for _, s := range f.Servers {
		names = append(names, name(s))
	}
	servers := strings.Join(names, ", ")
	if !f.followsMessage() {
		return cmp.Or(servers, "all servers")
	}

	text := "the client's server"
	if f.Kind.hitsOneClient() {
		text = "the client"
	}
	if servers != "" {
		text += " (only " + servers + ")"
	}
	return text
}

// GoString returns the fault as a Go expression with named kinds and units of time. It is what the verb %#v prints.
func (f Fault) GoString() string { return "weirtest.Fault" + f.literal() }

// literal returns the fault as the braces of a composite literal, without the optional fields that are zero.
func (f Fault) literal() string {
	fields := []string{"Kind: weirtest." + f.Kind.constant()}
	if f.Site != "" {
		fields = append(fields, fmt.Sprintf("Site: %q", f.Site))
	}
	if len(f.Servers) > 0 {
		fields = append(fields, fmt.Sprintf("Servers: %#v", f.Servers))
	}
	fields = append(fields, "At: "+durationExpression(f.At), "For: "+durationExpression(f.For))
	if f.By != 0 {
		fields = append(fields, "By: "+durationExpression(f.By))
	}
	if f.BitsPerSecond != 0 {
		fields = append(fields, fmt.Sprintf("BitsPerSecond: %d", f.BitsPerSecond))
	}
	if f.Aim.Message != 0 {
		fields = append(fields, "Aim: "+f.Aim.literal())
	}
	return "{" + strings.Join(fields, ", ") + "}"
}

// durationExpression returns a duration as a Go expression in the largest unit that divides it.
func durationExpression(d time.Duration) string {
	switch {
	case d == 0:
		return "0"
	case d%time.Second == 0:
		return fmt.Sprintf("%d * time.Second", d/time.Second)
	case d%time.Millisecond == 0:
		return fmt.Sprintf("%d * time.Millisecond", d/time.Millisecond)
	case d%time.Microsecond == 0:
		return fmt.Sprintf("%d * time.Microsecond", d/time.Microsecond)
	}
	return fmt.Sprintf("%d * time.Nanosecond", d)
}

// Schedule is a number of faults, in any order. They may overlap.
type Schedule []Fault

// String returns a line for each fault.
func (s Schedule) String() string {
	var text strings.Builder
	for _, f := range s {
		fmt.Fprintf(&text, "at %v for %v: %v\n", f.At, f.For, f)
	}
	return text.String()
}

// GoString returns the schedule as a Go expression with a line for each fault. Package faultgen prints a counterexample in this form.
func (s Schedule) GoString() string {
	if len(s) == 0 {
		return "weirtest.Schedule{}"
	}

	var text strings.Builder
	for _, f := range s {
		fmt.Fprintf(&text, "\t%s, // %v\n", f.literal(), f)
	}
	return "weirtest.Schedule{\n" + text.String() + "}"
}

// hits reports whether the fault is about a server.
func (f *Fault) hits(server int) bool {
	return len(f.Servers) == 0 || slices.Contains(f.Servers, server)
}

// cuts reports whether the fault keeps one server from sending to another.
func (f *Fault) cuts(from, to int) bool {
	switch {
	case f.Kind != Partition && f.Kind != PartitionOneWay:
		return false
	case len(f.Servers) == 0:
		return true
	case f.Kind == PartitionOneWay:
		return f.hits(from) && !f.hits(to)
	}
	return f.hits(from) != f.hits(to)
}

// Play implements weirtest.Cluster.Play.
func (c *Cluster) Play(schedule Schedule) {
	c.t.Helper()
	targets := make([]*Cluster, len(schedule))
	for i, f := range schedule {
		if targets[i] = c; f.Site != "" {
			targets[i] = c.Site(f.Site)
		}
		targets[i].checkFault(f)
		if problem := schedule.aimProblem(i); problem != "" {
			c.t.Fatalf("weirtest: %s in %#v", problem, f)
		}
	}
	// The hub has the first turn of the loop, so faults that are due at once begin in the same round everywhere.
	c.hub().do(func() {
		var previous *aimedFault
		for i, f := range schedule {
			f.Site = "" // the timeline names the place of every line
			previous = targets[i].schedule(&f, previous)
		}
	})
}

// schedule queues the beginning and the end of a fault, or lets it wait for its message. previous is what it has returned for the
// preceding fault of the schedule. It returns nil for a fault that is not aimed.
func (c *Cluster) schedule(f *Fault, previous *aimedFault) (aimed *aimedFault) {
	c.played = append(c.played, f)
	n := uint64(len(c.played) - 1)
	from, until := c.now+int64(f.At), int64(math.MaxInt64)
	if f.For > 0 {
		until = from + int64(f.For)
	}

	if f.Aim.Message == 0 {
		c.queue.Push(sched.Event{At: from, Kind: evFault, N: n})
	} else {
		aimed = &aimedFault{Fault: f, number: n, from: from, until: until, previous: previous, seen: map[subjectKey]bool{}}
		c.aimed = append(c.aimed, aimed)
	}
	if f.For > 0 {
		c.queue.Push(sched.Event{At: until, Kind: evFaultEnd, N: n})
	}
	return aimed
}

// drawnKinds is the number of kinds that RandomFaults draws. Another would change the run of every seed that a user has noted.
const drawnKinds = int(Disconnect) + 1

// The shape of drawn schedules.
const (
	gapMean  = 4 * time.Second // between the beginnings of two faults
	lastMean = 2 * time.Second
	slowMean = 50 * time.Millisecond
)

// RandomFaults implements weirtest.Cluster.RandomFaults.
func (c *Cluster) RandomFaults(during time.Duration) Schedule {
	c.mu.Lock()
	c.draws++
	r := c.key.Rand("faults", c.draws)
	c.mu.Unlock()
	var schedule Schedule
	for at := span(r, gapMean); at < during; at += span(r, gapMean) {
		f := Fault{Kind: Kind(r.Below(drawnKinds)), At: at, For: min(span(r, lastMean), during-at)}
		if !r.Chance(200) {
			f.Servers = []int{r.Below(len(c.servers))}
		}
		if f.Kind == SlowDisk {
			f.By = span(r, slowMean)
		}
		schedule = append(schedule, f)
	}
	return schedule
}

// span draws a time, in whole milliseconds so that people can read it.
func span(r *keyed.Rand, mean time.Duration) time.Duration {
	return time.Duration(1+r.Exp(int(mean/time.Millisecond))) * time.Millisecond
}
