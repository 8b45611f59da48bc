// Package backup transfers stream archives between the server and clients, for `nats stream backup` and `nats stream restore`.
//
// An archive is the state of its stream at one log index, whatever happens during the transfer. A restored stream appears completely or not
// at all. Flow control bounds the buffered data in both directions. Reading, packing and unpacking are storage operations, so engine steps
// only pass bytes along.
//
// Moments let a client get the archives of all streams of an account as of one instant.
//
// Access to the stream is injected through the callbacks of Backup and Restore.
package backup

import (
	"slices"

	"weir/node/event"
	"weir/node/internal/step"
)

// SessionsMax bounds concurrent backups, and separately concurrent restores.
const SessionsMax = event.PinsMax / 2

// Env is the part of the server that this package uses.
type Env interface {
	// Shared reports whether the server has several accounts.
	Shared() bool
	// Publish publishes a message of the server in the account. It keeps nothing of m, and reports false if nothing took it.
	Publish(account string, m *Message) bool
	// Congested reports whether the subscribers of the subject, or the servers on the way to them, are falling behind.
	Congested(account, subject string) bool
	// HasInterest reports whether any subscription in the account matches the subject.
	HasInterest(account, subject string) bool
	// Watch reports changes of literal interest in the subject to Sessions.Interest, until Unwatch. It returns the current state.
	Watch(account, subject string, session uint64) bool
	// Unwatch ends Watch.
	Unwatch(session uint64)
	// Listen delivers client messages that match the pattern to Sessions.Received, until Unlisten.
	Listen(account, pattern string, session uint64)
	// Unlisten ends Listen.
	Unlisten(session uint64)
	// Submit submits a storage operation. done, if not nil, gets its completion.
	Submit(op *event.Op, done func(*event.Completion))
}

// Message is a NATS message to or from the client.
type Message struct {
	Subject, Reply  string
	Header, Payload []byte
}

// Sessions runs the backup and restore sessions. It is not safe for concurrent use.
type Sessions struct {
	env       Env
	step      *step.Context
	sending   []*sending
	receiving []*receiving
	last      uint64 // the last session
	tickAt    int64  // the Tick that was asked for; 0: none
	captureAt int64  // the same for backups whose consumers are still being recorded
}

// New returns Sessions of which none is open. The owner calls Tick when a timer of the kind step.TimerArchives expires.
func New(env Env, context *step.Context) *Sessions { return &Sessions{env: env, step: context} }

// tickNanos is the interval between timeout checks.
const tickNanos = int64(250e6)

func (d *Sessions) arm() {
	if d.tickAt == 0 && len(d.sending)+len(d.receiving) > 0 {
		d.tickAt = d.step.Mono + tickNanos
		d.step.Timers.Set(d.tickAt, step.TimerArchives, 0)
	}
}

// captureNanos is the pause between two slices of Backup.Capture.
const captureNanos = int64(1e6)

// captureLater has a later step continue the backups that have not packed anything yet.
func (d *Sessions) captureLater() {
	if d.captureAt == 0 {
		d.captureAt = d.step.Mono + captureNanos
		d.step.Timers.Set(d.captureAt, step.TimerArchives, 0)
	}
}

// Tick continues to record the consumers of backups, and ends the sessions whose client has timed out.
func (d *Sessions) Tick() {
	if d.captureAt != 0 && d.captureAt <= d.step.Mono {
		d.captureAt = 0
		for _, s := range slices.Clone(d.sending) {
			if s.first && s.ack != "" {
				s.pump()
			}
		}
	}
	if d.tickAt == 0 || d.tickAt > d.step.Mono {
		return
	}
	d.tickAt = 0
	for _, s := range slices.Clone(d.sending) {
		s.tick()
	}
	for _, r := range slices.Clone(d.receiving) {
		r.tick()
	}
	d.arm()
}

// Interest reports that a session's client has subscribed or unsubscribed.
func (d *Sessions) Interest(session uint64, interested bool) {
	for _, s := range d.sending {
		if s.id == session {
			s.interest(interested)
			return
		}
	}
}

// Received handles a client message for a session.
func (d *Sessions) Received(session uint64, m *Message) {
	for _, s := range d.sending {
		if s.id == session {
			s.acknowledged()
			return
		}
	}
	for _, r := range d.receiving {
		if r.id == session {
			r.received(m)
			return
		}
	}
}

// token formats two random numbers as a subject token.
func token(a, b uint64) string {
	const digits = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	text := make([]byte, 22)
	for i := range text {
		from := &a
		if i%2 == 1 {
			from = &b
		}
		text[i] = digits[*from%uint64(len(digits))]
		*from /= uint64(len(digits))
	}
	return string(text)
}

// mayAdd reports whether an account may add a session. It may hold no more than it leaves free, so that others can always start one.
func mayAdd[S any](sessions []S, isOwn func(S) bool) bool {
	own := 0
	for _, s := range sessions {
		if isOwn(s) {
			own++
		}
	}
	return own < SessionsMax-len(sessions)
}
