// Package devices is the MQTT clients of a simulation. They speak both versions, go to any server, and judge what they see:
//
//   - What was acknowledged to a publisher reaches every subscriber, and the stream that captures it (publisher.go, subscriber.go).
//   - A message of QoS 2 arrives once, and those of one topic and QoS arrive in order.
//   - A durable session is never lost, and what it has not acknowledged comes first on its next connection, with the same packet ids.
//   - A will is published once, and a connection that has lost its session is acknowledged nothing (owners.go).
//   - Retained messages are linearizable, by Porcupine (retained.go).
//   - A subscriber does not go back to an older value, whatever the QoS and retain flag of the newer one (gauge.go).
//
// Two further clients send random packets, and leave the checks to the invariants (random.go).
package devices

import (
	"slices"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
	"weir/transport/mqttwire"
)

// Times of the clients.
const (
	pollEvery = 200 * time.Millisecond
	// deliveryTime is how long subscribers wait for what they lack once all faults are over and all is published. It covers the wills of a
	// server that is gone.
	deliveryTime = 40 * time.Second
)

// Fleet is all MQTT clients of a run.
type Fleet struct {
	// client gives the time, takes the findings, and is the NATS side.
	client scenario.Client
	dial   Dial
	plan   *plan.Plan

	all         []*device
	publishers  []*publisher
	subscribers []*subscriber
	testator    *testator
	rivals      *rivals
	registers   *registers
	gauge       *gauge
	random      []*randomDevice
	// messages are all that were published, wills included, by their payload.
	messages map[string]*message
	sent     []*message
	// consumedAt is when a subscriber last got a message for the first time.
	consumedAt int64
	finished   bool
}

// message is something that subscribers may get.
type message struct {
	topic, payload string
	qos            uint8
	// number is the position among all messages.
	number int
	// due says that it has to arrive: it was acknowledged, or it is a will that nothing has revoked.
	due bool
	// mayBeLate says that it was repeated, and that an earlier connection may have been refused it and then been granted later messages.
	mayBeLate bool
	// lifetime is its expiry interval, or 0. It begins between sentAt and ackedAt.
	lifetime        time.Duration
	sentAt, ackedAt int64
}

// Start runs the plan's MQTT script.
func Start(client scenario.Client, dial Dial, p *plan.Plan) *Fleet {
	f := &Fleet{client: client, dial: dial, plan: p, messages: map[string]*message{}}
	f.subscribers = []*subscriber{newSubscriber(f, "exactly", 2), newSubscriber(f, "at-least", 1)}
	f.registers = newRegisters(f)
	client.Go(f.story)
	return f
}

func (f *Fleet) story() {
	f.createCapturingStream()
	f.await(f.prepared)
	f.begin()
	for _, key := range f.plan.MQTT.Steps {
		f.step(keyed.Key(key).Rand("mqtt"))
		f.sleep(time.Duration(f.plan.MQTT.EveryMillis) * time.Millisecond)
	}

	f.await(f.client.Steady)
	f.conclude()
	f.judge()
	f.retireAll()
	f.finished = true
}

// Done reports whether the clients have finished, or given up on a damaged server.
func (f *Fleet) Done() bool { return f.finished || f.client.Rotten() }

func (f *Fleet) prepared() bool {
	return f.subscribers[0].subscribed && f.subscribers[1].subscribed && f.registers.prepared()
}

func (f *Fleet) begin() {
	f.publishers = []*publisher{newPublisher(f, "a"), newPublisher(f, "b")}
	f.testator = newTestator(f)
	f.rivals = newRivals(f)
	f.gauge = newGauge(f)
	f.random = []*randomDevice{newRandomDevice(f, "random-a"), newRandomDevice(f, "random-b")}
}

func (f *Fleet) step(r *keyed.Rand) {
	p := keyed.Pick(r, f.publishers...)
	for range r.Below(4) {
		p.publish(r)
	}
	switch r.Below(10) {
	case 0:
		p.publishUnder(capturedTopics, 2) // it misses the PUBREC, so the stream is given the message again
		p.drop()
	case 1, 2:
		keyed.Pick(r, f.subscribers...).drop()
	case 3, 4:
		f.testator.depart(r.Chance(300))
	case 5, 6:
		f.rivals.takeTurns()
	}
	f.rivals.publish()
	f.registers.step(r)
	f.gauge.step(r)
	for _, d := range f.random {
		d.step(r)
	}
}

// conclude waits until everything has arrived.
func (f *Fleet) conclude() {
	f.testator.retire()
	f.rivals.retire()
	for _, d := range f.random {
		d.retire()
	}
	f.registers.readAll()
	f.await(func() bool { return f.publishers[0].idle() && f.publishers[1].idle() && f.registers.idle() })

	complete := func() bool { return f.subscribers[0].complete() && f.subscribers[1].complete() }
	f.awaitDeliveries(complete)
	f.gauge.conclude()
	// A will that is not due may arrive meanwhile, and its exchange has to end too.
	f.awaitDeliveries(complete)
}

func (f *Fleet) judge() {
	for _, s := range f.subscribers {
		s.judge()
	}
	f.registers.judge()
	f.judgeCapturingStream()
}

// newMessage registers a message with a payload that no other has.
func (f *Fleet) newMessage(topic string, qos uint8) *message {
	m := &message{topic: topic, qos: qos, number: len(f.sent), sentAt: f.client.Now()}
	m.payload = topic + "#" + digits(m.number)
	f.messages[m.payload] = m
	f.sent = append(f.sent, m)
	return m
}

func (m *message) packet(id uint16) *mqttwire.Packet {
	p := &mqttwire.Packet{Type: mqttwire.PUBLISH, QoS: m.qos, ID: id, Topic: []byte(m.topic), Payload: []byte(m.payload)}
	if m.lifetime != 0 {
		p.Properties = p.Properties.AppendInt(mqttwire.MessageExpiryInterval, uint32(m.lifetime/time.Second))
	}
	return p
}

// hasFault reports whether the plan has a fault of a kind.
func (f *Fleet) hasFault(kind string) bool {
	return slices.ContainsFunc(f.plan.Faults, func(fault plan.Fault) bool { return fault.Kind == kind })
}

// after runs do later, unless the clients are done by then.
func (f *Fleet) after(d time.Duration, do func()) {
	f.client.At(f.client.Now()+int64(d), func() {
		if !f.Done() {
			do()
		}
	})
}

// sleep waits, and gives up if the clients are done by then.
func (f *Fleet) sleep(d time.Duration) { f.client.Await(func(done func()) { f.after(d, done) }) }

// await waits until a condition holds.
func (f *Fleet) await(holds func() bool) {
	for !holds() {
		f.sleep(pollEvery)
	}
}

func (f *Fleet) retireAll() {
	for _, d := range f.all {
		d.retire()
	}
}

// awaitDeliveries waits until a condition holds, or for deliveryTime without a new message. A busy disk delays messages and loses none.
func (f *Fleet) awaitDeliveries(holds func() bool) {
	began := f.client.Now()
	f.await(func() bool { return holds() || f.client.Now() > max(began, f.consumedAt)+int64(deliveryTime) })
}

// expect reports a finding unless ok.
func (f *Fleet) expect(ok bool, class, format string, args ...any) {
	if !ok && !f.client.Rotten() {
		f.client.Wrong(class, format, args...)
	}
}
