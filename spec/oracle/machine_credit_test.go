package oracle_test

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/spec/oracle"
)

// TestCreditAgreesWithOracle is TestMachineAgreesWithOracle for consumers whose leaders deliver on credit.
func TestCreditAgreesWithOracle(t *testing.T) { rapid.Check(sampled(t), short(startCredit)) }

func startCredit(t *rapid.T) *machineRun {
	r := newMachineRun(t, drawConfig(t))
	r.often = slices.Repeat([]string{"sent", "sent", "on credit", "on credit", "publish", "publish", "ack", "expedite"}, 8)

	config := &jsapi.ConsumerConfig{Name: "c1", Durable: "c1", AckPolicy: jsapi.AckExplicit, MaxAckPending: oneOf(t, "max_ack_pending", -1, 3, 8)}
	config.MaxDeliver = oneOf(t, "max_deliver", -1, -1, 2, 3)
	r.putConsumerConfig(command.CreateOnly, config)
	return r
}

// sent draws a record of deliveries on credit, which need not be a plausible one.
func (r *machineRun) sent() {
	if len(r.oracle.Consumers) == 0 {
		return
	}
	c := rapid.SampledFrom(r.oracle.Consumers).Draw(r.t, "consumer")

	last := c.Delivered
	last.Consumer += oneOf[uint64](r.t, "deliveries", 0, 0, 1, 3)
	last.Stream += oneOf[uint64](r.t, "messages", 0, 1, 4)
	if oneOf(r.t, "settle", false, false, false, true) {
		last = oracle.Position{Consumer: math.MaxUint64, Stream: math.MaxUint64}
	}
	r.record(c, last, oneOf[uint64](r.t, "credit", 0, 2, 6, 5000))
}

func (r *machineRun) record(c *oracle.Consumer, last oracle.Position, credit uint64) {
	c.Sent(r.now, last, credit)
	sent := command.Command{Kind: command.Sent, Consumer: r.ids[c.Name], StreamSeq: last.Stream, ConsumerSeq: last.Consumer, Count: credit}
	r.do(sent, fmt.Sprintf("%s has sent up to %+v, and asks for %d", c.Name, last, credit), "0 delivered, stop 0")
}

// expedite ends the ack wait of any pending message, which has an effect only if a settlement has reserved it, or under the ack
// policy "all". Without acks it undoes the unconfirmed deliveries.
func (r *machineRun) expedite() {
	if len(r.oracle.Consumers) == 0 {
		return
	}
	c := rapid.SampledFrom(r.oracle.Consumers).Draw(r.t, "consumer")
	if len(c.Pending)+len(c.Unconfirmed) == 0 {
		return
	}

	var seq uint64
	if len(c.Pending) > 0 {
		seq = rapid.SampledFrom(c.Pending).Draw(r.t, "message").Seq
	}
	c.Expedite(r.now, seq)
	r.do(command.Command{Kind: command.Expedite, Consumer: r.ids[c.Name], StreamSeq: seq}, fmt.Sprintf("%s expedites %d", c.Name, seq), "")
}

// onCredit delivers as a leader does: in two parts from the applied state, whose record follows another command. Unless that resets the
// consumer or changes it, neither the record nor a settlement in its place may leave a message that was sent for a first delivery.
func (r *machineRun) onCredit() {
	if r.flush(); len(r.oracle.Consumers) == 0 {
		return
	}
	c := rapid.SampledFrom(r.oracle.Consumers).Draw(r.t, "consumer")

	var out effect.List
	leader := consumer.Ahead{State: r.machine.ConsumerByName(c.Name)}
	for range 2 {
		leader.Last = leader.Deliver(1, oneOf[uint64](r.t, "count", 1, 2, 9), &out)
	}
	if len(out.Effects) == 0 {
		return
	}

	waiting := c.NumPending()
	for i, h := range out.Effects {
		made := uint64(i + 1)
		r.compare("delivery on credit", fmt.Sprint(h.ConsumerSeq, h.Pending), fmt.Sprint(c.Delivered.Consumer+made, waiting-made))
		r.handoffs = append(r.handoffs, delivered{c.Name, h.Seq, h.ConsumerSeq, 1})
	}

	oneOf(r.t, "before the record", r.tick, r.delete, r.purge, r.pass)()
	last := oracle.Position{Consumer: leader.Last.Consumer, Stream: leader.Last.Stream}
	if oneOf(r.t, "crash", false, true) {
		r.record(c, oracle.Position{Consumer: math.MaxUint64, Stream: math.MaxUint64}, 0)
	} else {
		r.record(c, last, 4)
	}
	r.flush()

	after := r.machine.ConsumerByName(c.Name)
	if next, _, ok := after.NextNew(); ok && next <= last.Stream || after.Delivered().Consumer < last.Consumer {
		r.fail("%s has sent up to %+v, but is at %+v and goes on with message %d", c.Name, last, after.Delivered(), next)
	}
}

// TestRepeatsAgreeWithOracle is TestMachineAgreesWithOracle for a consumer with the ack policy "all" whose leaders often fail.
func TestRepeatsAgreeWithOracle(t *testing.T) { rapid.Check(sampled(t), short(startRepeats)) }

func startRepeats(t *rapid.T) *machineRun {
	r := newMachineRun(t, drawConfig(t))
	r.often = slices.Repeat([]string{"publish", "deliver", "deliver", "ack", "expedite", "expedite"}, 8)

	config := &jsapi.ConsumerConfig{Name: "c1", Durable: "c1", AckPolicy: jsapi.AckAll, MaxDeliver: oneOf(t, "max_deliver", -1, 1, 2, 2, 3)}
	r.putConsumerConfig(command.CreateOnly, config)
	return r
}
