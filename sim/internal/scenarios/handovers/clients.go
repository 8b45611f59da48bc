package handovers

import (
	"bytes"
	"fmt"

	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/sim/world"
)

// startClients connects a synchronous publisher, an asynchronous one and a worker to a server.
func (r *run) startClients(server int) {
	(&publisher{run: r, client: r.ConnectTo(server, ""), server: world.Name(server)}).oneByOne()
	(&publisher{run: r, client: r.ConnectTo(server, ""), server: world.Name(server)}).withoutWaiting()

	w := &worker{run: r, client: r.ConnectTo(server, ""), name: world.Name(server)}
	options := keyed.Pick(r.rand,
		`"ack_policy":"explicit"`,
		`"ack_policy":"explicit","max_ack_pending":1`, // a single lost delivery stops it
		`"ack_policy":"none","mem_storage":true,"num_replicas":1`)
	config := fmt.Sprintf(`{"stream_name":%q,"config":{"name":%q,"inactive_threshold":%d,%s}}`, stream, w.name, 300*second, options)
	r.request("CONSUMER.CREATE."+stream+"."+w.name, config, w.start)
}

// publisher is a connection that never repeats a publish.
type publisher struct {
	*run
	client scenario.Client
	server string
	sent   []publish
}

// publish is a message with the connection that it was sent on, and its sequence once it is acknowledged.
type publish struct{ connection, seq uint64 }

func (p *publisher) oneByOne() {
	p.client.WhenReady(func() { p.publish(func() { p.after(1, 200, p.oneByOne) }) })
}

func (p *publisher) withoutWaiting() {
	p.client.WhenReady(func() {
		p.publish(func() {})
		p.after(1, 120, p.withoutWaiting)
	})
}

func (p *publisher) publish(ended func()) {
	number, connection := len(p.sent), p.client.Connection()
	p.sent = append(p.sent, publish{connection: connection})
	p.published++
	p.unanswered++

	p.client.Once(scenario.Request{Subject: stream, Body: fmt.Append(nil, number), Wait: patience}, func(a *scenario.Answer) {
		defer ended()
		p.unanswered--
		ack, ok := resultOf(a)
		// Two followers can draw the same timeout and split the vote. The next election may end after a publish has stopped waiting,
		// and those behind it are refused with it. To avoid that, the followers could take turns to campaign, as they do when the leader's
		// connection closes.
		splitVote := p.Values["case"] == pauses && p.World.Invariants.ElectionRepeatedSince(groupOf(p.Plan), p.World.Now()-patience)
		if splitVote && a != nil && bytes.Contains(a.Payload, []byte("the message was not stored")) {
			return
		}
		if !ok {
			p.Wrong("publish-failed", "publish %d at %s got %s, though nothing has died", number, p.server, describe(a))
			return
		}

		for i, other := range p.sent {
			ordered := other.seq != 0 && other.connection == connection
			if ordered && (i < number) != (other.seq < ack.Seq) {
				p.Wrong("publish-overtaken", "publishes %d and %d at %s have the sequences %d and %d", i, number, p.server, other.seq, ack.Seq)
			}
		}
		p.sent[number].seq = ack.Seq
		p.acknowledged++
	})
}

func describe(a *scenario.Answer) string {
	if a == nil {
		return "no answer"
	}
	return fmt.Sprintf("status %d, %q", a.Status, a.Payload)
}

// worker pulls as Consume of nats.go does: again as soon as a request has ended.
type worker struct {
	*run
	client   scenario.Client
	name     string
	servedAt int64
	// consumerSeq is that of the last delivery.
	consumerSeq uint64
}

func (w *worker) start(response.Result) {
	w.servedAt = w.World.Now()
	w.pull()
}

// conflict is the status of "Leadership Change" and "Server Shutdown".
const conflict = 409

func (w *worker) pull() {
	w.unanswered++
	pull := scenario.Pull{Consumer: stream + "." + w.name, Inbox: "_H." + w.name, Batch: 20, ExpiresNanos: second, Each: w.take}
	w.client.Pull(pull, func(last *scenario.Answer) {
		w.unanswered--
		// A pull request follows the leadership. Only a paused server may have had to give up on the election.
		dismissed := last != nil && last.Status == conflict && w.Values["case"] != pauses
		if last == nil || last.Status == response.NoResponders || dismissed {
			w.Wrong("pull-unanswered", "a pull request at %s got %s, though nothing has died", w.name, describe(last))
			w.after(100, 500, w.pull)
		} else if !w.over() {
			w.checkServed()
			w.pull()
		}
	})
}

func (w *worker) take(delivery *scenario.Answer) {
	w.checkServed()
	w.servedAt = w.World.Now()
	w.checkSequence(delivery)
	w.client.Respond(delivery, "+ACK")
}

// checkSequence finds a delivery that a leader has recorded and not sent. That need not stall the worker: the next leader releases the
// message if it can, and the client of an ordered consumer starts over.
func (w *worker) checkSequence(delivery *scenario.Answer) {
	d, _ := response.ParseDelivery(delivery.Reply)
	if d.ConsumerSeq != w.consumerSeq+1 && w.Values["case"] == stepDowns {
		const format = "the worker at %s got consumer sequence %d after %d, and leaders have only stepped down"
		w.Wrong("delivery-skipped", format, w.name, d.ConsumerSeq, w.consumerSeq)
	}
	w.consumerSeq = d.ConsumerSeq
}

// checkServed judges the time since the last delivery. The publishers see to it that there is always another message.
func (w *worker) checkServed() {
	if idle := w.World.Now() - w.servedAt; idle > second && w.Values["case"] == stepDowns {
		w.Wrong("consumer-stalled", "the worker at %s got no message for %d ms, and leaders have only stepped down", w.name, idle/millisecond)
	}
}
