package journal

import (
	"cmp"
	"errors"
	"slices"

	"weir/disk/vfs"
	"weir/disk/wal"
	"weir/node/event"
	"weir/node/internal/step"
)

const (
	// retryElectionsMax bounds the delay between appends to a full disk, which starts at one election timeout and doubles.
	retryElectionsMax = 8
	// StalledBytesMax bounds the appends buffered while the disk is full. A leader proposes nothing then; a follower drops further entries,
	// which its leader resends.
	StalledBytesMax = 16 << 20
)

// Failure returns the error that has permanently stopped the log, or nil.
func (j *Journal) Failure() error { return j.failure }

// Full returns the lack of space or of file descriptors that currently blocks the log, or nil.
func (j *Journal) Full() error { return j.full }

// CanBuffer reports whether a follower can accept more entries, on disk or in the buffer.
func (j *Journal) CanBuffer() bool { return j.stalledBytes < StalledBytesMax }

// failed handles an append that failed.
func (j *Journal) failed(p persisting, err error) {
	if j.failure != nil {
		return
	}
	if wal.Passing(err) {
		j.awaitSpace(p)
		if j.full == nil {
			j.noteFull(err)
		}
		return
	}
	j.failure = err
	j.stalled = nil
	j.step.Log(event.Error, "Log write failed; JetStream rejects writes until the server is restarted: "+err.Error())
	j.env.Failed(err)
}

// awaitSpace keeps an append that waits for space.
func (j *Journal) awaitSpace(p persisting) {
	if !p.stalled {
		p.stalled = true
		j.stalledBytes += p.bytes
	}
	j.stalled = append(j.stalled, p)
}

// noteFull starts buffering appends because the disk is full.
func (j *Journal) noteFull(err error) {
	j.full = err
	if j.fullNanos == 0 {
		text := "The disk is full; JetStream rejects writes until space is freed: "
		j.space.fullEnds = "Disk space recovered"
		if errors.Is(err, vfs.ErrExhausted) {
			text, j.space.fullEnds = exhaustedText, exhaustedEnds
		}
		j.step.Log(event.Error, text+err.Error())
	}
	j.fullNanos = min(max(2*j.fullNanos, j.electionNanos), retryElectionsMax*j.electionNanos)
	j.step.Timers.Set(j.step.Mono+j.fullNanos, step.TimerAppendRetry, 0)
	j.env.Full()
}

// noteSpace notes that an append was successful.
func (j *Journal) noteSpace() {
	if j.fullNanos != 0 && j.full == nil && len(j.stalled) == 0 {
		j.fullNanos = 0
		j.step.Log(event.Info, j.space.fullEnds+": JetStream accepts writes again")
	}
}

// Retry resubmits the appends that found no space, once none is in flight.
func (j *Journal) Retry() {
	if j.failure != nil || len(j.stalled) == 0 {
		return
	}
	if len(j.appends) > 0 {
		j.step.Timers.Set(j.step.Mono+j.electionNanos, step.TimerAppendRetry, 0)
		return
	}
	// Ticket order restores the original order of failed and buffered appends.
	slices.SortFunc(j.stalled, func(a, b persisting) int { return cmp.Compare(a.ticket, b.ticket) })
	j.retries = append(j.retries, j.stalled...)
	j.stalled = nil
	j.full = nil
}

// retryBeforeStop makes one more attempt without waiting for the timer. There may be space by now, and a stream with persist_mode async has
// acknowledged the messages of these appends already.
func (j *Journal) retryBeforeStop() {
	if !j.retriedAtStop && len(j.stalled) > 0 && len(j.appends) == 0 {
		j.retriedAtStop = true
		j.Retry()
	}
}

// flushRetries hands out the appends that are tried again, before anything newer.
func (j *Journal) flushRetries(out *event.Outputs) {
	for i := range j.retries {
		p := j.retries[i]
		out.Storage = append(out.Storage, event.Op{Kind: event.Persist, Ticket: p.ticket, Writes: p.writes, Resume: i == 0})
		j.appends = append(j.appends, p)
		j.appendBytes += p.bytes
	}
	clear(j.retries)
	j.retries = j.retries[:0]
}
