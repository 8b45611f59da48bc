package forward

import (
	"weir/node/broker/bridge"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// A reader can unsubscribe while deliveries are on their way to its server. Only that server knows that they have reached nobody, so it gives
// each of them back to the leader (delivery/giveback.go).
//
// Under the ack policies "all" and "none", the reader must not get a later delivery instead, as it would if it subscribed again at once. So
// after one such delivery has been given back, the others on the same way follow it, until the leader has answered a round trip. The leader
// sends nothing new before that.

// way is the deliveries that a leader sends to one subject for one consumer, which its token stands for.
type way struct {
	leader  ident.Server
	token   uint64
	subject []byte
}

// returningTo is a way as the key of Forwarder.returning, which has the ways whose deliveries are all given back at present.
type returningTo struct {
	leader  ident.Server
	token   uint64
	subject string
}

func (fw *Forwarder) isReturning(w way) bool {
	return len(fw.returning) > 0 && fw.returning[returningTo{w.leader, w.token, string(w.subject)}]
}

// giveBack returns the delivery in a frame to the leader of a stream.
func (fw *Forwarder) giveBack(w way, group ident.Group, traits bridge.Traits, f *peerwire.Frame) {
	fw.Peers.Send(w.leader, &peerwire.Frame{Kind: peerwire.GiveBack, Group: group, Token: w.token, Subject: f.Subject, Reply: f.Reply})
	if !traits.Has(bridge.InOrder) || fw.isReturning(w) {
		return
	}

	key := returningTo{w.leader, w.token, string(w.subject)}
	fw.returning[key] = true
	fw.RoundTrip(w.leader, func(bool) { delete(fw.returning, key) })
}

// Admits reports whether a message that another server has routed here is to reach its subscribers. That is false only for some deliveries
// and statuses of consumers.
func (fw *Forwarder) Admits(from ident.Server, f *peerwire.Frame) bool {
	d := bridge.DeliveryOf(f)
	if d == (bridge.Delivery{}) {
		return fw.Readers.Admits(from, f.Account, f.Subject, f.Reply, f.Header)
	}
	if fw.overtaken.isRepeated(fw.Step.Mono, f.Group, d.Term, f.Reply) {
		return false
	}

	if d.GiveBackToken != 0 {
		w := way{leader: from, token: d.GiveBackToken, subject: f.Subject}
		if a := fw.Accounts.Account(string(f.Account)); a == nil || !a.HasReaderHere(f.Subject, int(d.Spelled)) || fw.isReturning(w) {
			fw.giveBack(w, f.Group, d.Traits, f)
			return false
		}
	}
	fw.overtaken.notePassed(fw.Step.Mono, f.Group, &d, f.Reply)
	return true
}

// spelledBy returns Message.spelled for a pull request that has just come from a connection.
func spelledBy(a bridge.Account, conn ident.Conn, reply []byte) uint8 {
	if len(reply) == 0 || isAddress(reply) {
		return 0
	}
	return uint8(min(a.Spelled(conn, reply), spelledLimit))
}

const (
	// lingerNanos is how long a client is trusted to wait beyond the end of its fetch. nats.go waits for twice as long.
	lingerNanos = int64(500e6)
	// catchUpNanos is how long a server takes to read what its clients have sent while it stood still.
	catchUpNanos = int64(1e9)
)

// givenUp returns the pull request of a delivery if its client may have given it up while this server stood still, and otherwise nil. A server
// that resumes reads its sockets in any order, so it can see the delivery before the client's UNSUB. That matters only where the client's next
// fetch would pass over the message.
func (fw *Forwarder) givenUp(at *address, m *bridge.Message) *keptRequest {
	pause := fw.Step.Standstill
	if !m.Delivery.Traits.Has(bridge.InOrder) || fw.Step.Mono > pause.Until+catchUpNanos || !fw.keeps(at) {
		return nil
	}

	var k *keptRequest
	if at.kind == kindLocalPull {
		k = fw.Relay.kept.local.byNumber[at.number]
	} else if l := fw.Relay.queues[at.group]; l != nil {
		k = l.sent.requests.byNumber[at.number]
	}
	if k == nil || k.times.AskedAt > pause.From {
		return nil
	}

	endsAt := k.expiresAt
	if endsAt == 0 && k.owed.NoWait {
		endsAt = k.times.AskedAt
	}
	// A server without a cluster also makes no step while it waits for its disk. Only a timer that it has missed shows a pause.
	paused := fw.Clustered || pause.From < k.expiresAt
	if paused && endsAt != 0 && endsAt < pause.Until-lingerNanos {
		return k
	}
	return nil
}
