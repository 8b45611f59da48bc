package backup

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"weir/disk/msgstore"
	"weir/model/archive"
	"weir/model/jsapi"
	"weir/node/event"
	"weir/spec/ident"
)

// Limits on chunk and window sizes, as in the reference server.
const (
	chunkBytesDefault  = 128 << 10
	chunkBytesMin      = 1 << 10
	chunkBytesMax      = 1 << 20
	windowBytesDefault = 8 << 20
	windowBytesMax     = 32 << 20
)

const (
	// interestNanos is the time allowed for the client to subscribe.
	interestNanos = int64(2e9)
	// ackNanos is the time allowed for an acknowledgement while sending is blocked.
	ackNanos = int64(5e9)
	// uploadNanos replaces it for an incremental backup, whose client uploads between two acknowledgements, with retries. A client that has
	// gone is noticed at once, by its subscription.
	uploadNanos = int64(20 * 60e9)
	// pieceBytes is about how many bytes of messages one operation packs, readyBytesMax how many packed ones may wait for the
	// client, beyond one chunk.
	pieceBytes    = 1 << 20
	readyBytesMax = 2 << 20
)

// Backup describes a backup session. All fields reflect the same index of the stream's log.
type Backup struct {
	// Account and Stream name the stream, Group is its group.
	Account, Stream string
	Group           ident.Group
	// View locates the messages; State is the matching stream state.
	View  *msgstore.View
	State archive.State
	// Config is the stream's configuration.
	Config *jsapi.StreamConfig
	// CapturedBytes is about how much memory the copies of consumers, MQTT sessions and the like take.
	CapturedBytes int
	// SharedBytes each return a part of CapturedBytes that the stream still has too. They require that sending has not begun.
	SharedBytes []func() int
	// Messages is the stream itself, which unlike the other fields moves on.
	Messages Messages
	// Consumers are the consumers to include.
	Consumers []archive.Consumer
	// Capture, unless it is nil, does one slice of recording their progress, and reports whether that is complete.
	Capture func() (done bool)
	// Deliver is the subject to which chunks go.
	Deliver string
	// ChunkBytes and WindowBytes are the requested sizes; 0 selects the defaults.
	ChunkBytes, WindowBytes int
	// Began is called before the first chunk is sent, or with the error that prevents the backup.
	Began func(error)
	// Ended is called after the last chunk is sent, or with the error that stopped the backup.
	Ended func(error)
	// Current reports whether the messages are still where View says.
	Current func() bool
	// RemovedBytes returns the size of the blocks that only View still needs. It requires Current, and that sending has not begun.
	RemovedBytes func() int

	// identity is the first part of a base; see Describe.
	identity []byte
}

// sending is a backup in progress.
type sending struct {
	sessions *Sessions
	order    *Backup
	id       uint64
	pin      event.PinID

	chunk, window int // bytes of a chunk, chunks under way
	ack           string
	ready         []byte // packed and not sent
	packing, done bool   // an operation is under way; everything is packed
	first         bool   // nothing is packed yet
	sent, acked   int    // full chunks
	began         int64
	patience      int64 // nanoseconds for an acknowledgement
	heard         bool  // the client has subscribed, or its time to do so is up
	movedAt       int64 // monotone time at which a chunk was last sent or acknowledged
}

var errTooMany = errors.New("too many backups in progress")

// CheckSend returns the error with which Send would refuse a further backup of an account, or nil.
func (d *Sessions) CheckSend(account string) error {
	if !mayAdd(d.sending, func(s *sending) bool { return d.env.Shared() && s.order.Account == account }) {
		return errTooMany
	}
	return nil
}

// Send sends a stream to a client.
func (d *Sessions) Send(order *Backup) {
	if err := d.CheckSend(order.Account); err != nil {
		order.Began(err)
		return
	}
	d.last++
	s := &sending{sessions: d, order: order, id: d.last, first: true, patience: ackNanos}
	if increment := order.State.Increment; increment != nil {
		order.View.SkipThrough(increment.After)
		s.patience = uploadNanos
	}
	s.chunk = min(max(orDefault(order.ChunkBytes, chunkBytesDefault), chunkBytesMin), chunkBytesMax)
	window := min(max(orDefault(order.WindowBytes, windowBytesDefault), chunkBytesMin), windowBytesMax)
	s.window = max(window, s.chunk) / s.chunk
	d.sending = append(d.sending, s)
	if blocks := order.View.Blocks(); len(blocks) > 0 {
		op := event.Op{Kind: event.Hold, Group: order.Group, Save: event.Checkpoint{Blocks: blocks}}
		d.env.Submit(&op, func(c *event.Completion) {
			s.pin = c.Pinned.Pin
			s.begin(c.Err)
		})
		return
	}
	s.begin(nil)
}

func orDefault(n, standard int) int {
	if n == 0 {
		return standard
	}
	return n
}

// begin answers the request and starts to send.
func (s *sending) begin(err error) {
	if err != nil {
		s.sessions.forget(s)
		s.order.Began(err)
		return
	}
	env, random := s.sessions.env, &s.sessions.step.Random
	s.ack = "$JS.SNAPSHOT.ACK." + s.order.Stream + "." + token(random.Uint64(), random.Uint64())
	env.Listen(s.order.Account, s.ack+".>", s.id)
	s.order.Began(nil)
	s.began = s.sessions.step.Mono
	s.sessions.arm()
	// Clients subscribe after they get the response. Wait for that literal subscription: an existing wildcard inbox subscription would drop
	// the chunks.
	s.heard = env.Watch(s.order.Account, s.order.Deliver, s.id)
	s.pump()
}

// interest handles the client subscribing or leaving.
func (s *sending) interest(interested bool) {
	if !interested {
		s.fail("408 No Interest", errNoInterest)
		return
	}
	s.heard = true
	s.pump()
}

var errNoInterest = errors.New("no interest")

// pump sends as much as the window allows and requests more data.
func (s *sending) pump() {
	for s.heard && len(s.ready) >= s.chunk && !s.blocked() {
		s.sent++
		s.movedAt = s.sessions.step.Mono
		if !s.send(s.ready[:s.chunk], s.ack+"."+strconv.Itoa(s.chunk)+"."+strconv.Itoa(s.sent)) {
			return
		}
		s.ready = s.ready[s.chunk:]
	}
	switch {
	case s.packing:
	case s.done && s.heard && len(s.ready) < s.chunk:
		s.finish()
	case !s.done && len(s.ready) < readyBytesMax:
		s.pack()
	}
}

// blocked reports whether the next chunk has to wait for an acknowledgement. A window can exceed what the way to the client holds, so
// during congestion it shrinks to one chunk.
func (s *sending) blocked() bool {
	return s.sent-s.acked >= s.window || s.sent > s.acked && s.sessions.env.Congested(s.order.Account, s.order.Deliver)
}

// send sends a chunk and reports whether the backup goes on. It fails if the chunk is dropped, since the client would not notice the hole.
func (s *sending) send(chunk []byte, reply string) bool {
	env := s.sessions.env
	taken := env.Publish(s.order.Account, &Message{Subject: s.order.Deliver, Reply: reply, Payload: chunk})
	switch {
	case !slices.Contains(s.sessions.sending, s): // the chunk has ended the client's subscription
	case taken:
		return true
	case !env.HasInterest(s.order.Account, s.order.Deliver):
		s.fail("408 No Interest", errNoInterest)
	default:
		s.fail("500 "+errDropped.Error(), errDropped)
	}
	return false
}

var errDropped = errors.New("a chunk was dropped on its way to the client; start the backup again")

// pack submits the next piece of the archive for packing.
func (s *sending) pack() {
	if !s.order.Current() {
		s.fail("500 the stream has moved", errors.New("the stream has moved"))
		return
	}
	if s.order.Capture != nil && !s.order.Capture() {
		s.sessions.captureLater()
		return
	}
	order := &event.Packing{Pin: s.pin, First: s.first, Now: s.sessions.step.Wall}
	if s.first {
		s.order.State.Time = order.Now
		order.State = new(s.order.State)
		s.order.State.EncodeMQTT, s.order.State.EncodeOnce, s.order.SharedBytes = nil, nil, nil
		order.Consumers = s.order.Consumers
		s.order.Consumers, s.order.Capture = nil, nil
	}
	taken, more := s.order.View.Take(pieceBytes)
	order.Locs, order.Messages, order.Last = taken.Locs, taken.Messages, !more
	s.first, s.done, s.packing = false, !more, true
	op := event.Op{Kind: event.Pack, Group: s.order.Group, Pack: order}
	s.sessions.env.Submit(&op, func(c *event.Completion) {
		s.packing = false
		switch {
		case !slices.Contains(s.sessions.sending, s):
		case c.Err != nil:
			s.fail("500 "+oneLine(c.Err.Error()), c.Err)
		default:
			s.ready = append(s.ready, c.Data...)
			s.pump()
		}
	})
}

// oneLine makes a text fit for the status of a header.
func oneLine(text string) string {
	line := []byte(text)
	for i, b := range line {
		if b < ' ' {
			line[i] = ' '
		}
	}
	return string(line)
}

// acknowledged notes that the client has a chunk.
func (s *sending) acknowledged() {
	if s.acked < s.sent {
		s.acked++
		s.movedAt = s.sessions.step.Mono
		s.pump()
	}
}

// finish sends the rest, and the empty message that ends an archive.
func (s *sending) finish() {
	if len(s.ready) > 0 && !s.send(s.ready, "") {
		return
	}
	var header []byte
	if s.sent > 0 {
		header = []byte("NATS/1.0 204\r\n\r\n")
	}
	s.end(header, nil)
}

func (s *sending) fail(status string, why error) { s.end([]byte("NATS/1.0 "+status+"\r\n\r\n"), why) }

func (s *sending) end(header []byte, why error) {
	s.sessions.forget(s)
	s.sessions.env.Unlisten(s.id)
	s.sessions.env.Unwatch(s.id)
	s.sessions.env.Publish(s.order.Account, &Message{Subject: s.order.Deliver, Header: header})
	if why != nil {
		s.sessions.step.Log(event.Warn, fmt.Sprintf("Backup of stream '%s > %s' failed: %v", s.order.Account, s.order.Stream, why))
	}
	s.order.Ended(why)
}

// forget ends a session and releases its pinned blocks.
func (d *Sessions) forget(s *sending) {
	d.sending = slices.DeleteFunc(d.sending, func(o *sending) bool { return o == s })
	if s.pin != 0 {
		d.env.Submit(unpin(s.order.Group, s.pin), nil)
	}
}

func unpin(group ident.Group, pin event.PinID) *event.Op {
	return &event.Op{Kind: event.Unpin, Group: group, Snapshot: event.Snapshot{Pin: pin}}
}

// tick checks the client's timeouts.
func (s *sending) tick() {
	now := s.sessions.step.Mono
	switch {
	case s.ack == "": // the blocks are not held yet
	case !s.heard && now-s.began < interestNanos:
	case !s.sessions.env.HasInterest(s.order.Account, s.order.Deliver):
		s.fail("408 No Interest", errNoInterest)
	case s.blocked() && now-s.movedAt >= s.patience:
		s.fail("408 No Flow Response", errors.New("no flow response"))
	default: // assume a wildcard subscription if none was heard of; or congestion may have ended
		s.heard = true
		s.pump()
	}
}
