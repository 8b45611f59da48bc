// Package backup transfers stream archives between the server and clients, for `nats stream backup` and `nats stream restore`.
//
// An archive is the state of its stream at one log index, whatever happens during the transfer. A restored stream appears completely or not
// at all. Flow control bounds the buffered data in both directions. Reading, packing and unpacking are storage operations, so engine steps
// only pass bytes along.
//
// Access to the stream is injected through the callbacks of Backup and Restore.
package backup

import (
	"slices"

	"weir/node/event"
)

// SessionsMax bounds concurrent backups, and separately concurrent restores.
const SessionsMax = event.PinsMax / 2

// World is the part of the server that this package uses.
type World interface {
	// Shared reports whether the server has several accounts.
	Shared() bool
	// Now is the time of the step.
	Now() event.Time
	// Random returns a pseudo-random number.
	Random() uint64
	// Publish publishes a message of the server in the account. It keeps nothing of m, and reports false if nothing took it.
	Publish(account string, m *Message) bool
	// Congested reports whether the subscribers of the subject, or the servers on the way to them, are falling behind.
	Congested(account, subject string) bool
	// HasInterest reports whether any subscription in the account matches the subject.
	HasInterest(account, subject string) bool
	// Watch reports changes of literal interest in the subject to Desk.Interest, until Unwatch. It returns the current state.
	Watch(account, subject string, session uint64) bool
	// Unwatch ends Watch.
	Unwatch(session uint64)
	// Listen delivers client messages that match the pattern to Desk.Received, until Unlisten.
	Listen(account, pattern string, session uint64)
	// Unlisten ends Listen.
	Unlisten(session uint64)
	// Order submits a storage operation. done, if not nil, gets its completion.
	Order(op *event.Op, done func(*event.Completion))
	// WakeAt asks for a Tick at a time on the monotone clock.
	WakeAt(mono int64)
	// Log writes a line for the operator.
	Log(level event.Level, text string)
}

// Message is a NATS message to or from the client.
type Message struct {
	Subject, Reply  string
	Header, Payload []byte
}

// Desk runs the backup and restore sessions. It is not safe for concurrent use.
type Desk struct {
	world     World
	sending   []*sending
	receiving []*receiving
	last      uint64 // the last session
	tickAt    int64  // the Tick that was asked for; 0: none
	captureAt int64  // the same for backups whose consumers are still being recorded
}

// NewDesk returns a Desk without sessions.
func NewDesk(world World) *Desk { return &Desk{world: world} }

// tickNanos is the interval between timeout checks.
const tickNanos = int64(250e6)

func (d *Desk) arm() {
	if d.tickAt == 0 && len(d.sending)+len(d.receiving) > 0 {
		d.tickAt = d.world.Now().Mono + tickNanos
		d.world.WakeAt(d.tickAt)
	}
}

// captureNanos is the pause between two slices of Backup.Capture.
const captureNanos = int64(1e6)

// captureLater has a later step continue the backups that have not packed anything yet.
func (d *Desk) captureLater() {
	if d.captureAt == 0 {
		d.captureAt = d.world.Now().Mono + captureNanos
		d.world.WakeAt(d.captureAt)
	}
}

// Tick continues to record the consumers of backups, and ends the sessions whose client has timed out.
func (d *Desk) Tick() {
	if d.captureAt != 0 && d.captureAt <= d.world.Now().Mono {
		d.captureAt = 0
		for _, s := range slices.Clone(d.sending) {
			if s.first && s.ack != "" {
				s.pump()
			}
		}
	}
	if d.tickAt == 0 || d.tickAt > d.world.Now().Mono {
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
func (d *Desk) Interest(session uint64, interested bool) {
	for _, s := range d.sending {
		if s.id == session {
			s.interest(interested)
			return
		}
	}
}

// Received handles a client message for a session.
func (d *Desk) Received(session uint64, m *Message) {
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

// hasRoom reports whether an account may add a session. It may hold no more than it leaves free, so that others can always start one.
func hasRoom[S any](sessions []S, isOwn func(S) bool) bool {
	own := 0
	for _, s := range sessions {
		if isOwn(s) {
			own++
		}
	}
	return own < SessionsMax-len(sessions)
}
