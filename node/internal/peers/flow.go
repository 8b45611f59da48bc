package peers

import (
	"fmt"

	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// Limits on the message bytes in flight to a server. They are far below the connection's queue limit, which other frames share.
const (
	// WindowBytes is the level above which publishers are slowed down and stream messages wait.
	WindowBytes = 8 << 20
	// WindowBytesMax is the level above which messages are dropped.
	WindowBytesMax = 24 << 20
	// OwnBytesMax takes its place for the replies and deliveries of the server itself, which have no publisher that could be slowed down.
	OwnBytesMax = 64 << 20
	// ReserveBytes is each account's allowance while the server is congested, so that one account filling the window does not cause drops
	// for the others. At most ReservesMax accounts get one.
	ReserveBytes = 2 << 20
	ReservesMax  = 16
	// takenBytes is the number of received bytes after which a window update is sent.
	takenBytes = 256 << 10
)

// flow counts the bytes of messages to and from a server since the session began.
type flow struct {
	// sent counts bytes sent; taken those that the peer has confirmed. Invariant: taken <= sent.
	sent, taken uint64
	// received counts bytes received; reported those confirmed to the peer. Invariant: reported <= received.
	received, reported uint64
	// dropped counts messages that were dropped since too much was under way.
	dropped uint64
	// congestedBytes counts the bytes per account since the congestion began; it is empty otherwise. It has at most ReservesMax entries.
	congestedBytes map[string]uint64
}

func (f *flow) underWay() uint64 { return f.sent - f.taken }

// SentBytes returns how many bytes of messages the server has been sent in this session.
func (p *Peer) SentBytes() uint64 { return p.flow.sent }

// KeepsUp reports whether the server should get more messages: no more than WindowBytes are under way to it.
func (p *Peer) KeepsUp() bool { return p.flow.underWay() <= WindowBytes }

// Blocked reports whether messages to the server are dropped: more than WindowBytesMax are under way to it.
func (p *Peer) Blocked() bool { return p.flow.underWay() > WindowBytesMax }

// admits reports whether a message may be sent: the server is not Blocked, or the message is within the reserve of its account.
func (p *Peer) admits(f *peerwire.Frame) bool {
	if p.KeepsUp() {
		return true
	}
	sent, known := p.flow.congestedBytes[string(f.Account)]
	if !known && len(p.flow.congestedBytes) == ReservesMax {
		return !p.Blocked()
	}
	if sent += peerwire.MsgCost(f); p.Blocked() && sent > ReserveBytes {
		return false
	}
	if p.flow.congestedBytes == nil {
		p.flow.congestedBytes = map[string]uint64{}
	}
	p.flow.congestedBytes[string(f.Account)] = sent
	return true
}

// Pass sends a frame with a message, which fits into the protocol, to a server. It reports false, and the frame is dropped, when the
// server is Blocked and the account of the message has used up its reserve.
func (t *Table) Pass(p *Peer, f *peerwire.Frame) bool {
	if !p.admits(f) {
		if p.flow.dropped == 0 {
			t.config.Log(event.Warn, fmt.Sprintf("Server %s is too slow; dropping messages to it", p.ID.Short()))
		}
		p.flow.dropped++
		return false
	}
	p.flow.sent += peerwire.MsgCost(f)
	t.appendMessage(p.ID, f)
	return true
}

// PassOwn is Pass for a message of the server itself. It counts for HasRoom.
func (t *Table) PassOwn(p *Peer, f *peerwire.Frame) bool {
	if p.flow.underWay() > OwnBytesMax {
		return t.Pass(p, f)
	}
	p.Count(f)
	t.appendMessage(p.ID, f)
	return true
}

// grownBytes is the size up to which messages let a buffer grow. A burst of small messages thus stays in one buffer, which is still small
// enough to be reused.
const grownBytes = 256 << 10

// appendMessage adds a frame with a message to the output for a server. It fills a large buffer, but does not grow it.
func (t *Table) appendMessage(to ident.Server, f *peerwire.Frame) {
	out := t.Frames(to)
	bytes := int(peerwire.MsgCost(f)) + len(f.Account) + len(f.Queue)
	if len(*out) >= bufferBytes && len(*out)+bytes > max(cap(*out), grownBytes) {
		t.byID[to].open()
	}
	*out = peerwire.Append(*out, f)
}

// Count counts a frame with a message that this server sends at its own pace, by Send.
func (p *Peer) Count(f *peerwire.Frame) {
	cost := peerwire.MsgCost(f)
	p.flow.sent += cost
	p.sender.ownBytes += int(cost)
}

// Passed counts a received message frame and sends a window update when one is due.
func (t *Table) Passed(p *Peer, f *peerwire.Frame) {
	p.flow.received += peerwire.MsgCost(f)
	if p.flow.received-p.flow.reported >= takenBytes {
		p.flow.reported = p.flow.received
		t.Send(p.ID, &peerwire.Frame{Kind: peerwire.Taken, TakenBytes: p.flow.received})
	}
}

// Taken handles a window update. After an error the session must end.
func (t *Table) Taken(p *Peer, f *peerwire.Frame) error {
	if f.TakenBytes < p.flow.taken || f.TakenBytes > p.flow.sent {
		return fmt.Errorf("%w: %d of %d bytes taken, %d before", peerwire.ErrMalformed, f.TakenBytes, p.flow.sent, p.flow.taken)
	}
	p.flow.taken = f.TakenBytes
	if !p.KeepsUp() {
		return nil
	}
	clear(p.flow.congestedBytes)
	if p.flow.dropped > 0 {
		t.config.Log(event.Warn, fmt.Sprintf("Server %s has caught up; %d messages were dropped", p.ID.Short(), p.flow.dropped))
		p.flow.dropped = 0
	}
	return nil
}

// KeepsUp reports whether there is a session with the server, and it should get more messages.
func (t *Table) KeepsUp(id ident.Server) bool {
	p := t.byID[id]
	return p != nil && p.KeepsUp()
}
