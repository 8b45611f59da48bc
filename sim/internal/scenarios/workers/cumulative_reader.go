package workers

import (
	"fmt"
	"slices"
	"time"

	"weir/linearizability/consumers"
	"weir/linearizability/history"
	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
	"weir/sim/internal/sites"
)

// reader is the only client of a consumer in CumulativeRow.
type reader struct {
	*replay
	name, ackPolicy string
	// first is the message with which its consumer begins.
	first uint64
	// holder is nil unless the reader leaves its messages unanswered.
	holder *holder
	// batch is the size of its pull requests, or 0 for a push consumer. During the replay, it acknowledges every ackEvery-th message.
	batch    int
	ackEvery uint64
	// restless says that it subscribes anew for each fetch, and now and then leaves a fetch or its deliver subject early. As in a drain, it
	// still takes what the server has sent by then, because no server can know what a client does with a message.
	restless bool

	server int
	client *sites.Client
	// unsubscribe is nil while it has no subscription.
	unsubscribe func()
	// noticesAt is when it will give up a connection that has broken, or 0.
	noticesAt time.Duration
	// pulls numbers the pull requests. The latest was sent at pulledAt, and is owed that many messages.
	pulls    int
	pulledAt time.Duration
	owed     int

	seen     consumers.History
	received map[uint64]bool
	// receivedFirst has the messages that have come with the delivery count 1.
	receivedFirst map[uint64]bool
	// counts has the delivery count with which each message has last come on the present connection.
	counts map[uint64]uint64
	// breaks has the last message that the reader got on each connection that has broken.
	breaks []uint64
}

// recover connects if the reader has noticed that it has no connection, and replaces a pull request that has ended without its messages.
func (r *reader) recover() {
	if r.client != nil && r.disconnected() && r.noticesAt == 0 {
		r.breaks = append(r.breaks, r.lastReceived())
		r.noticesAt = r.Now() + keyed.Pick(r.rand, time.Millisecond, 3*time.Second)
	}
	if r.client == nil || r.noticesAt != 0 && r.Now() >= r.noticesAt {
		r.noticesAt = 0
		r.server = r.accepting(r.server)
		r.client = r.Hub.Connect(r.server)
		r.unsubscribe = nil
		clear(r.counts)
	}
	if r.unsubscribe == nil || r.batch > 0 && r.Now() > r.pulledAt+1100*time.Millisecond {
		r.read()
	}
}

// leave ends the subscription, if there is one.
func (r *reader) leave() {
	if r.unsubscribe != nil {
		r.unsubscribe()
		r.unsubscribe = nil
	}
}

func (r *reader) acks() bool { return r.ackPolicy != "none" }

// missing returns how many of its messages the reader has not got yet.
func (r *reader) missing() int { return r.stored - int(r.first-1) - len(r.received) }

func (r *reader) disconnected() bool { return r.client == nil || r.client.Interrupted() }

func (r *reader) lastReceived() uint64 {
	if n := len(r.seen.Deliveries); n > 0 {
		return r.seen.Deliveries[n-1].Seq
	}
	return 0
}

// read subscribes if necessary, and sends the next pull request of a pull consumer.
func (r *reader) read() {
	r.pulls++
	inbox := fmt.Sprint(r.name, ".", r.pulls)
	pattern := r.name + ".*"
	switch {
	case r.batch == 0:
		pattern = r.name + ".pushed"
	case r.restless:
		pattern = inbox
		r.leave()
	}
	if r.unsubscribe == nil {
		r.unsubscribe = r.client.Subscribe(pattern, "", r.take)
	}
	if r.batch == 0 {
		return
	}

	r.pulledAt, r.owed = r.Now(), r.batch
	request := fmt.Appendf(nil, `{"batch":%d,"expires":%d}`, r.batch, time.Second)
	r.client.PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+r.stream+"."+r.name, inbox, request)
}

func (r *reader) take(m *sites.Message) {
	d, delivered := response.ParseDelivery([]byte(m.Reply))
	if !delivered {
		return // a status, after which recover pulls again
	}
	refused := r.holder != nil && r.holder.take(d.StreamSeq, m.Reply)
	if r.failures == 0 && !refused && (d.Count > 1 || r.received[d.StreamSeq]) {
		r.Fail("consumer-early", "%s: message %d has come again, and leaders have only stepped down", r.seen.Name, d.StreamSeq)
	}
	if !r.acks() {
		r.checkRepeat(d.StreamSeq, d.Count)
	}
	if before := r.counts[d.StreamSeq]; d.Count < before {
		r.Fail("consumer-count", "%s: delivery %d of message %d has followed delivery %d", r.seen.Name, d.Count, d.StreamSeq, before)
	}
	r.received[d.StreamSeq], r.counts[d.StreamSeq] = true, d.Count
	seen := d.Seen(0, int64(r.Now()))
	seen.MayBeRepeat = r.failures > 0 && !refused
	r.seen.Deliveries = append(r.seen.Deliveries, seen)

	if r.acks() && r.holder == nil && (d.StreamSeq%r.ackEvery == 0 || d.StreamSeq > replayMessages || d.Count > 1) {
		r.respond(d.StreamSeq, m.Reply, "+ACK")
	}
	r.owed--
	switch leaves := r.restless && r.rand.Chance(100); {
	case r.batch > 0 && (leaves || r.owed == 0):
		r.read()
	case leaves:
		r.leave() // recover subscribes again
	}
}

// respond sends an ack or a NAK, without asking for a confirmation.
func (r *reader) respond(seq uint64, reply, body string) {
	r.seen.Acks = append(r.seen.Acks, consumers.Ack{Call: int64(r.Now()), Return: history.Never, Seq: seq, Nak: body == "-NAK"})
	r.client.Publish(reply, []byte(body))
}

// checkRepeat judges a delivery without acks.
func (r *reader) checkRepeat(seq, count uint64) {
	switch {
	case !r.received[seq]:
	case r.failures == r.stops:
		r.Fail("consumer-early", "%s: message %d has come again after an orderly stop", r.seen.Name, seq)
	case count == 1 && r.receivedFirst[seq]:
		r.Fail("consumer-count", "%s: message %d has come again with the delivery count 1", r.seen.Name, seq)
	}
	if count == 1 {
		r.receivedFirst[seq] = true
	}
}

// awaitDrained waits until the consumer says that nothing is left, and until its last messages have had the time to arrive.
func (r *reader) awaitDrained() {
	hasAll := func() bool { return r.missing() == 0 }
	for end := r.Now() + 2*replayPatience; !r.Failed(); {
		r.await(time.Second, hasAll)
		var info answer
		r.api("CONSUMER.INFO."+r.stream+"."+r.name, "", &info)
		if info.Pending+info.AckPending == 0 {
			r.await(time.Second, hasAll)
			return
		}
		if r.Now() > end {
			r.Fail(sites.NoProgress, "%s still has %d new and %d pending messages", r.seen.Name, info.Pending, info.AckPending)
		}
		r.await(200*time.Millisecond, func() bool { return false })
	}
}

func (r *reader) judge() {
	for seq := r.first; seq <= uint64(r.stored); seq++ {
		r.seen.Stream.Messages = append(r.seen.Stream.Messages, consumers.Message{Seq: seq})
	}
	if r.acks() {
		r.CheckConsumer(&r.seen)
		return
	}
	// A broken connection excuses the one gap that begins where the connection has ended.
	for seq := uint64(1); seq <= uint64(r.stored); seq++ {
		beginsGap := !r.received[seq] && (seq == 1 || r.received[seq-1])
		if beginsGap && !slices.Contains(r.breaks, seq-1) {
			r.Fail("consumer-lost", "%s: message %d never came, although the reader stayed connected", r.seen.Name, seq)
			return
		}
	}
}
