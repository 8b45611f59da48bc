package session

import (
	"bytes"

	"weir/model/subject"
	"weir/node/event"
	"weir/node/msgtrace"
	"weir/node/route"
	"weir/transport/wire"
)

// What clients send each other need not enter the engine, see package direct. While the engine rests, several may work with sessions at a
// time. They only read what the engine decides about: who a client is and what it subscribes to. What they change, the counts and what is on
// its way to a client, they change for one session one after the other: Parcel.Arrive and Direct.Sent.

// Direct is the part of a session that routers use outside the engine.
type Direct struct {
	session *Session
	// unsettled counts published messages that have not been added to the account's totals yet.
	unsettled Dispatch
}

// Direct returns the session as routers use it.
func (s *Session) Direct() *Direct { return &s.direct }

// MayPublish reports whether messages of the client may go to other clients without the engine: none of them is answered.
func (d *Direct) MayPublish() bool {
	s := d.session
	return s.reason == 0 && s.leaf == nil && s.admitted && s.timers.authAt == 0 && !s.connect.Verbose
}

// Routable reports whether an operation of a client that MayPublish is a message for others, and no error. Permissions to answer are
// used up, which is left to the engine, as are headers by which a client may have the server do more than it may do itself, see policy.
func (d *Direct) Routable(op *wire.Op) bool {
	s := d.session
	if op.Kind != wire.KindPub || op.Subject[0] == '$' || reserved(op.Subject, false) || reservedReply(op.Reply) {
		return false
	}
	if op.Header != nil && (!s.headers || !msgtrace.Parse(op.Header, s.table.Tracing.Dest).IsZero()) || s.connect.Pedantic && !subject.ValidLiteral(op.Subject) {
		return false
	}
	p := s.identity.Permissions
	return p == nil || p.MayPublish(op.Subject) && !bytes.Contains(op.Header, serverFields)
}

// serverFields begins the names of the fields that mean something to servers.
var serverFields = []byte("Nats-")

// AwaitsNotice reports whether the client is to be told when nobody takes a message.
func (d *Direct) AwaitsNotice(op *wire.Op) bool {
	s := d.session
	return len(op.Reply) > 0 && s.connect.NoResponders
}

// Accepts reports whether a subscription of the client takes every message of another one, or of the client itself if that is who
// publishes, without the engine: no permission is to be checked or granted, and it does not end with the message.
func (d *Direct) Accepts(sub *route.Sub, from *Session) bool {
	s := d.session
	return s.reason == 0 && sub.Max == 0 && !s.policy.filtered && s.policy.replies == nil && len(s.lagging.subs) == 0 && (s != from || s.connect.Echo)
}

// Parcel is what one client gets of messages that were routed together.
type Parcel struct {
	// To is the client.
	To *Session
	// Bytes are the messages, encoded.
	Bytes []byte

	traffic Traffic
	taken   []taken
}

// taken counts messages to one subscription.
type taken struct {
	sub      *route.Sub
	messages uint64
}

// Open begins a parcel for a client. It writes to the buffer.
func (p *Parcel) Open(to *Session, buffer []byte) {
	p.To, p.Bytes, p.traffic = to, buffer[:0], Traffic{}
}

// Add adds a message for a subscription of the client and returns how many bytes of it count.
func (p *Parcel) Add(sub *route.Sub, op *wire.Op) int {
	m := wire.Msg{Subject: op.Subject, Sid: sub.Sid, Reply: op.Reply, Header: op.Header, Payload: op.Payload}
	p.Bytes = wire.AppendMsg(p.Bytes, &m, p.To.headers)
	bytes := len(op.Payload)
	if p.To.headers {
		bytes += len(op.Header)
	}
	p.traffic.out(bytes)
	if last := len(p.taken) - 1; last >= 0 && p.taken[last].sub == sub {
		p.taken[last].messages++
	} else {
		p.taken = append(p.taken, taken{sub, 1})
	}
	return bytes
}

// Arrive counts the parcel as on its way to the client, of whose earlier bytes so many have been sent since Flushed. It reports false when that is more than may wait for the client: then the parcel is
// dropped, and the client is closed by the next Flushed. stallNanos is how long the publisher has to wait because the client is congested.
func (p *Parcel) Arrive(now event.Time, flushed int) (fits bool, stallNanos int64) {
	s := p.To
	for i := range p.taken {
		p.taken[i].sub.Delivered += p.taken[i].messages
	}
	s.stats.OutMsgs += p.traffic.OutMsgs
	s.stats.OutBytes += p.traffic.OutBytes
	s.stats.LastActivityWall = now.Wall
	s.flightBytes += len(p.Bytes) - flushed
	if s.Congested() {
		stallNanos = min(int64(p.traffic.OutMsgs)*s.stallNanos(), stallMaxNanos)
	}
	return s.PendingBytes() <= s.config.PendingBytesMax, stallNanos
}

// Close forgets what the parcel refers to. The owner has taken Bytes.
func (p *Parcel) Close() {
	clear(p.taken)
	p.To, p.Bytes, p.taken = nil, nil, p.taken[:0]
}

// Dispatch counts messages that a client has published without the engine: In is what it sent, Out what others got.
type Dispatch struct {
	Traffic
	// Matches and Hits are those of route.Stats.
	Matches, Hits uint64
	// Stalls is how often the client has to wait.
	Stalls uint64
}

// Sent counts what the client has published. It reports whether the account has to be told by Settle: it does not know of anything yet that
// the client has sent without the engine.
func (d *Direct) Sent(now event.Time, sent *Dispatch) (first bool) {
	s := d.session
	s.stats.InMsgs += sent.InMsgs
	s.stats.InBytes += sent.InBytes
	s.stats.Stalls += sent.Stalls
	s.stats.LastActivityWall, s.timers.lastIn = now.Wall, now.Mono
	first = d.unsettled == Dispatch{}
	d.unsettled.add(sent)
	return first
}

// Settle tells the account of what the client has published without the engine. The engine does not work meanwhile, and nobody else does.
func (d *Direct) Settle() {
	s := d.session
	s.traffic.Add(&d.unsettled.Traffic)
	s.table.Count(d.unsettled.Matches, d.unsettled.Hits)
	d.unsettled = Dispatch{}
}

func (d *Dispatch) add(o *Dispatch) {
	d.Traffic.Add(&o.Traffic)
	d.Matches += o.Matches
	d.Hits += o.Hits
}

// Add adds the counts of others.
func (t *Traffic) Add(o *Traffic) {
	t.InMsgs += o.InMsgs
	t.InBytes += o.InBytes
	t.OutMsgs += o.OutMsgs
	t.OutBytes += o.OutBytes
}
