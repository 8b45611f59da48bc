package totals

import (
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// crew lets the operator stop the workers.
type crew struct {
	// shift counts the stops and the resumptions, so it is odd while the workers are stopped. A delivery is dropped when its shift ends.
	shift int
	// replays counts the beginnings and the ends of replays, so it is odd during one.
	replays int
	// busy counts the workers that hold deliveries.
	busy int
}

// stop returns when no worker sends anything but pull requests.
func (c *crew) stop(tasks scenario.Tasks) {
	c.shift++
	for c.busy > 0 {
		tasks.Sleep(ackWait / 4)
	}
}

func (c *crew) resume()       { c.shift++ }
func (c *crew) stopped() bool { return c.shift%2 == 1 }

// delivery is an order as a worker has got it.
type delivery struct {
	order int
	reply string
	time  int64
}

// worker is one of the competing workers.
type worker struct {
	story  *story
	client *client
	number int64
	rand   *keyed.Rand
	// shift and replays are those of the crew when the worker asked for the deliveries that it holds.
	shift, replays int
	batches        int
}

func (w *worker) run() {
	crew := &w.story.crew
	for !w.story.done() {
		if crew.stopped() {
			w.client.Sleep(ackWait / 4)
			continue
		}

		w.shift, w.replays = crew.shift, crew.replays
		if orders := w.fetch(); len(orders) > 0 {
			crew.busy++
			w.process(orders)
			crew.busy--
		}
	}
}

func (w *worker) fetch() (orders []delivery) {
	pull := scenario.Pull{Consumer: input + "." + durable, Inbox: "_T.orders", Batch: 1, ExpiresNanos: int64(time.Second)}
	pull.Each = func(a *scenario.Answer) {
		meta, _ := response.ParseDelivery(a.Reply)
		order, _ := strconv.Atoi(string(a.Payload))
		if !slices.ContainsFunc(orders, func(d delivery) bool { return d.order == order }) {
			orders = append(orders, delivery{order: order, reply: string(a.Reply), time: meta.Time})
		}
	}

	w.client.Fetch(pull)
	if len(orders) == 0 {
		w.client.Pause()
	} else if w.rand.Chance(500) {
		pull.Batch, pull.ExpiresNanos = 2, int64(ackWait/20)
		w.client.Fetch(pull)
	}
	return slices.Clone(orders)
}

// process writes orders to all outputs and acknowledges them, unless the worker dies first.
func (w *worker) process(orders []delivery) {
	if w.story.Values[together] != 0 && !w.increment(orders) {
		return
	}
	for _, d := range orders {
		counted := w.story.Values[together] != 0 || w.increment([]delivery{d})
		if !counted || !w.update(d) || !w.ship(d) || !w.survives() {
			return
		}
		// A consumer that has gone back does not confirm an earlier ack. The checker of answers cannot tell such an ack from that of a
		// delivery on credit, so the worker leaves the order to the replay.
		if w.replays == w.story.crew.replays && w.replays%2 == 0 {
			w.client.Request(scenario.Request{Subject: d.reply, Body: []byte("+ACK")})
		}
	}
}

// survives reports whether the worker takes its next step. It may die instead, or first pause until others have got its orders.
func (w *worker) survives() bool {
	dies := w.rand.Chance(25)
	if w.rand.Chance(25) {
		w.client.Sleep(time.Duration(w.rand.Between(1, 3)) * ackWait)
	}
	return !dies && w.shift == w.story.crew.shift && !w.story.done()
}

// The methods that write to an output report whether the worker has got that done, and lives on.

// increment adds orders to the counter in one write. If the stream cannot take them together, it adds each by itself.
func (w *worker) increment(orders []delivery) bool {
	o, sum := w.story.counter, new(big.Int)
	for _, d := range orders {
		sum.Add(sum, amountOf(d.order))
	}

	for w.survives() {
		switch w.send(o, &write{orders: orders, subject: o.totalSubject(), fields: []string{"Nats-Incr: " + sum.String()}}) {
		case settled:
			return true
		case divide:
			return w.increment(orders[:1]) && w.increment(orders[1:])
		}
	}
	return false
}

// update adds an order to the bucket.
func (w *worker) update(d delivery) bool {
	o := w.story.bucket
	for w.shift == w.story.crew.shift {
		total, revision := o.total(w.client)
		if !w.survives() {
			break
		}
		if w.send(o, &write{
			orders: []delivery{d}, subject: o.totalSubject(), payload: fmt.Sprintf(`{"val":"%v"}`, total.Add(total, amountOf(d.order))),
			fields: []string{fmt.Sprint("Nats-Expected-Last-Subject-Sequence: ", revision)},
		}) == settled {
			return true
		}
	}
	return false
}

// ship stores the two shipments of an order, in an atomic batch or each under its label.
func (w *worker) ship(d delivery) bool {
	o := w.story.queue
	if w.story.Values[together] != 0 {
		return w.shipAtomically(o, d)
	}

	for labels := o.labels; w.survives(); {
		if w.send(o, &write{orders: []delivery{d}, label: labels[0], subject: shipmentSubject(d.order, labels[0])}) == settled {
			labels = labels[1:]
		}
		if len(labels) == 0 {
			return true
		}
	}
	return false
}

func (w *worker) shipAtomically(o *output, d delivery) bool {
	for w.survives() {
		w.batches++
		id := fmt.Sprint("Nats-Batch-Id: ", w.number, "-", w.batches)
		w.client.Publish(scenario.Request{Subject: shipmentSubject(d.order, o.labels[0]), Header: scenario.Header(id, "Nats-Batch-Sequence: 1")})
		if w.send(o, &write{
			orders: []delivery{d}, subject: shipmentSubject(d.order, o.labels[1]),
			fields: []string{id, "Nats-Batch-Sequence: 2", "Nats-Batch-Commit: 1"},
		}) == settled {
			return true
		}
	}
	return false
}

// write is a message that names orders as its inputs. fields are its other headers.
type write struct {
	orders                  []delivery
	label, subject, payload string
	fields                  []string
}

func (w *write) inputs() (inputs []sentInput) {
	for _, d := range w.orders {
		inputs = append(inputs, sentInput{labelled{d.order, w.label}, d.time})
	}
	return inputs
}

func (w *write) request() scenario.Request {
	fields, listed := slices.Clone(w.fields), ordersField+":"
	for _, d := range w.orders {
		fields = append(fields, strings.TrimSpace("Weir-Once: "+d.reply+" "+w.label))
		listed += fmt.Sprint(" ", d.order)
	}
	return scenario.Request{Subject: w.subject, Header: scenario.Header(append(fields, listed)...), Body: []byte(w.payload)}
}

// verdict is what a worker has to do after a write.
type verdict string

const (
	settled verdict = "settled" // The output has the write, or will never take it.
	repeat  verdict = "repeat"
	divide  verdict = "divide" // Its inputs need writes of their own.
)

// send makes one attempt at a write, and checks the answer.
func (w *worker) send(o *output, wr *write) verdict {
	inputs := wr.inputs()
	for _, in := range inputs {
		if !slices.Contains(o.sent, in) {
			o.sent = append(o.sent, in)
		}
	}

	var ack struct {
		Error     *response.Error
		Seq       uint64
		Duplicate bool
	}
	answered := w.client.Request(wr.request()).Decode(&ack)
	switch {
	case !answered:
		w.client.Pause()
		return repeat
	case ack.Error != nil:
		return w.afterRefusal(o, inputs, ack.Error)
	case ack.Duplicate:
		if why := o.whyNoOriginal(w.client, wr, ack.Seq); why != "" {
			w.story.fail("duplicate-without-original", "%s calls the write of %v a duplicate of sequence %d, but %s", o.name, inputs, ack.Seq, why)
		}
		return settled
	}

	for _, in := range inputs {
		if first := o.storedAt(in.labelled); first != 0 {
			w.story.fail("input-counted-twice", "%s has stored order %d at the sequences %d and %d", o.name, in.order, first, ack.Seq)
		}
		o.stored = append(o.stored, storedWrite{in.labelled, ack.Seq})
	}
	return settled
}

func (w *worker) afterRefusal(o *output, inputs []sentInput, err *response.Error) verdict {
	switch {
	case len(inputs) > 1 && (err.ErrCode == partlyDone || err.ErrCode == tooOld):
		return divide
	case err.ErrCode == tooOld:
		in := inputs[0]
		if newer := o.newerThan(in); newer < w.story.remembered {
			w.story.fail("input-refused-early", "%s calls order %d too old after %d newer inputs, but must remember %d",
				o.name, in.order, newer, w.story.remembered)
		}
		o.refused[in.labelled] = true
		return settled
	case err.ErrCode >= onceErrorsFrom && err.ErrCode <= onceErrorsTo && err.Code < 500:
		w.story.fail("input-refused", "%s refuses the write of %v: %s", o.name, inputs, err.Description)
	case err.ErrCode != wrongLastSequence:
		w.client.Pause()
	}
	return repeat
}
