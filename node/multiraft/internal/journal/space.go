package journal

import (
	"cmp"
	"errors"
	"time"

	"weir/disk/wal"
	"weir/node/event"
	"weir/node/internal/step"
)

// Appends complete in order, so one that finds no space holds up the deletion that would make some. The log therefore takes only what fits
// into the room that it surely has, and the less there is, the more it has to be worth it.

// Claim ranks writes by how much of the log's reserve they must leave to more important ones, in sixteenths.
type Claim int64

// The claims. Requests to the API, such as purges and deletes, have no claim to check, and may take all.
const (
	// Bulk is for the messages of a stream with a large backlog. It leaves space for a batch that goes beyond it.
	Bulk Claim = 12
	// Message is for other messages.
	Message Claim = 8
	// Consume is for deliveries, acknowledgements and expiry.
	Consume Claim = 2
	// Follow is for the entries of a stream that another server leads.
	Follow Claim = 1

	claimUnit = 16
)

const (
	// probeInterval is the time between two probes while space is short.
	probeInterval = time.Second
	// shortDwell is how long space stays short unless messages are removed. What the log gives back at first would soon be taken again, and
	// each change moves leaders.
	shortDwell = 5 * time.Second
	// unreclaimedInterval is the time between two warnings that the log exceeds its bound.
	unreclaimedInterval = time.Minute
)

// errShort is reported while the disk has space only for deletions.
var errShort = errors.New("the disk is full: new messages are rejected, purges and deletes still work")

// What the server logs when it runs out of file descriptors or memory, and when that is over.
const (
	exhaustedText = "The log cannot open a file; JetStream rejects new messages and keeps trying: "
	exhaustedEnds = "The log can open files again"
)

// space is what the journal knows of the disk space.
type space struct {
	event.LogSpace
	short      bool
	shortUntil int64                       // monotonic time before which short stays set
	timed      bool                        // the timer for the next probe is set
	probe      bool                        // probe with the next Flush
	trim       bool                        // that probe trims the log
	erasure    event.LogErasure            // what else it does
	waiting    []func(*event.Completion)   // for that probe
	probes     [][]func(*event.Completion) // those that wait for each probe under way, oldest first
	quietUntil int64                       // monotonic time before which no further failure to reclaim segments is logged

	// shortEnds and fullEnds begin the lines that will report the end of Short and of Full.
	shortEnds, fullEnds string
}

// Short returns an error while the disk has space only for writes that free space, or the log cannot open its next segment.
func (j *Journal) Short() error {
	if j.space.short {
		return cmp.Or(j.space.Exhausted, errShort)
	}
	return nil
}

// Space returns the last known state of the log's files.
func (j *Journal) Space() event.LogSpace { return j.space.LogSpace }

// HasRoom reports whether the log could take the pending appends and that many more bytes on a full disk, and still keep what the claim must
// leave. If not, the completion of an append or of a probe may change that.
func (j *Journal) HasRoom(claim Claim, bytes int) bool {
	s := &j.space
	if s.Reserve == 0 {
		return true
	}
	bytes += j.writeBytes + j.stalledBytes
	for i := range j.appends {
		if !j.appends[i].stalled {
			bytes += j.appends[i].bytes
		}
	}
	return s.Room-int64(bytes) > s.Reserve*int64(claim)/claimUnit
}

// noteLeft records what space an append or a probe has left.
func (j *Journal) noteLeft(c *event.Completion) {
	s := &j.space
	s.LogSpace = c.Space
	if c.Unreclaimed != nil && j.step.Mono >= s.quietUntil {
		s.quietUntil = j.step.Mono + int64(unreclaimedInterval)
		j.step.Log(event.Warn, "The log cannot give back its oldest segments: "+c.Unreclaimed.Error())
	}

	short := c.Short || j.step.Mono < s.shortUntil
	if short && !s.timed {
		s.timed = true
		j.step.Timers.Set(j.step.Mono+int64(probeInterval), step.TimerSpaceProbe, 0)
	}
	if short == s.short {
		return
	}
	s.short = short
	if !s.short {
		j.step.Log(event.Info, s.shortEnds+": JetStream accepts messages again")
		return
	}
	if s.Exhausted != nil {
		s.shortEnds = exhaustedEnds
		j.step.Log(event.Error, exhaustedText+s.Exhausted.Error())
		j.env.Short()
		return
	}
	s.shortEnds = "Disk space recovered"
	s.shortUntil = j.step.Mono + int64(shortDwell)
	j.step.Log(event.Error, "The disk is full: JetStream rejects new messages until space is freed; purges and deletes still work")
	j.env.Short()
}

// ProbeIfShort handles the timer of probes.
func (j *Journal) ProbeIfShort() {
	j.space.timed = false
	j.space.probe = j.space.probe || j.space.short
}

// Probe makes the next Flush check the disk space.
func (j *Journal) Probe() { j.space.probe = true }

// NoteFreed reports that messages have given their space back, which may end a shortage at once.
func (j *Journal) NoteFreed() {
	j.space.shortUntil = 0
	j.space.probe = j.space.probe || j.space.short
}

// Trim makes the next Flush move the end of the log into a small segment. Writes that are added after then has been called follow it.
func (j *Journal) Trim(then func()) {
	j.space.trim = true
	j.afterProbe(then)
}

// Barrier adds a write, and calls then once it and all earlier ones are durable, even if the log is synced only at intervals.
func (j *Journal) Barrier(w wal.Write, then func()) {
	j.Persist(w, func(event.Ticket) { j.afterProbe(then) })
}

func (j *Journal) afterProbe(then func()) {
	j.space.probe = true
	j.space.waiting = append(j.space.waiting, func(c *event.Completion) {
		if c.Err == nil { // the next append reports a log that has failed
			then()
		}
	})
}

// Erase makes the next Flush take a step towards removing erased messages from the log. The caller waits for then before it asks for another.
func (j *Journal) Erase(erasure event.LogErasure, then func(*event.Completion)) {
	j.space.probe, j.space.erasure = true, erasure
	j.space.waiting = append(j.space.waiting, then)
}

func (j *Journal) flushProbe(out *event.Outputs) {
	s := &j.space
	if !s.probe || j.full != nil || j.failure != nil {
		return
	}
	out.Storage = append(out.Storage, event.Op{Kind: event.Probe, Ticket: j.Ticket(), Trim: s.trim, Erasure: s.erasure})
	s.probes = append(s.probes, s.waiting)
	s.waiting = nil
	s.probe = false
	s.trim, s.erasure = false, 0
}

// Probed handles the completion of a probe.
func (j *Journal) Probed(c *event.Completion) {
	waiting := j.space.probes[0]
	j.space.probes = j.space.probes[1:]
	j.noteLeft(c)
	for _, then := range waiting {
		then(c)
	}
}
