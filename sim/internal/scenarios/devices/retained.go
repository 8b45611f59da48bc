package devices

import (
	"fmt"
	"math"
	"slices"

	"github.com/anishathalye/porcupine"

	"weir/sim/internal/keyed"
	"weir/transport/mqttwire"
)

// retainedTopics are registers: a retained publish writes one, and a subscription reads it.
var retainedTopics = [...]string{"state/0", "state/1"}

// registers are the clients that write and read retained messages, and their history.
type registers struct {
	fleet   *Fleet
	users   []*user
	history []*access
	// confirmed is set for a topic once a write has been acknowledged. From then on every read has to bring a message.
	confirmed [len(retainedTopics)]bool
}

// access is a write or a read. One without an answer ends at math.MaxInt64.
type access struct {
	user, topic int
	write       bool
	// value is the position of the write in the history, from 1; for a read 0 until it is answered.
	value        int
	call, answer int64
}

// user carries out its accesses one at a time. It gives up a write when its connection ends, and repeats a read.
type user struct {
	*device
	registers *registers
	waiting   []access
	current   *access
}

func newRegisters(f *Fleet) *registers {
	rs := &registers{fleet: f}
	for i := range 3 {
		u := &user{registers: rs}
		u.device = newDevice(f, "user-"+digits(i), u)
		u.connect()
		rs.users = append(rs.users, u)
	}
	return rs
}

// prepared reports whether all topics have a message, and writes those that lack one.
func (rs *registers) prepared() bool {
	topic := slices.Index(rs.confirmed[:], false)
	if topic >= 0 && rs.idle() {
		rs.users[0].add(access{topic: topic, write: true})
	}
	return topic < 0
}

func (rs *registers) idle() bool {
	return !slices.ContainsFunc(rs.users, func(u *user) bool { return u.current != nil || len(u.waiting) > 0 })
}

func (rs *registers) step(r *keyed.Rand) {
	topic := r.Below(len(retainedTopics))
	for _, u := range rs.users {
		if r.Chance(400) && len(u.waiting) == 0 {
			u.add(access{topic: topic, write: r.Chance(400)})
		}
	}
}

func (rs *registers) readAll() {
	for topic := range retainedTopics {
		rs.users[0].add(access{topic: topic})
	}
}

func (u *user) add(a access) {
	u.waiting = append(u.waiting, a)
	u.next()
}

func (u *user) next() {
	if !u.open || u.current != nil || len(u.waiting) == 0 {
		return
	}
	a := u.waiting[0]
	u.waiting = u.waiting[1:]
	u.current = &a
	u.registers.history = append(u.registers.history, &a)
	a.user = u.number
	a.call = u.fleet.client.Now()
	a.answer = math.MaxInt64
	topic := []byte(retainedTopics[a.topic])
	if !a.write {
		u.send(&mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: u.nextID(), Filters: []mqttwire.Filter{{Topic: topic, QoS: 1}}})
		return
	}
	a.value = len(u.registers.history)
	u.send(&mqttwire.Packet{Type: mqttwire.PUBLISH, QoS: 1, Retain: true, ID: u.nextID(), Topic: topic, Payload: []byte(digits(a.value))})
}

func (u *user) connecting(*mqttwire.Packet) {
	if u.current != nil && !u.current.write {
		u.waiting = append(u.waiting, access{topic: u.current.topic})
	}
	u.current = nil
}

func (u *user) connected() { u.next() }

func (u *user) received(p *mqttwire.Packet) {
	a := u.current
	switch {
	case p.Reason.Failed() || slices.ContainsFunc(p.Reasons, mqttwire.Reason.Failed):
		u.drop()
		return
	case p.Type == mqttwire.PUBLISH:
		u.send(&mqttwire.Packet{Type: mqttwire.PUBACK, ID: p.ID})
		if !p.Retain {
			return // a write that its subscription brings
		}
		if a == nil || a.write || string(p.Topic) != retainedTopics[a.topic] {
			u.fleet.expect(false, "mqtt-retained", "%s got a retained message on %s, to which it has not just subscribed", u.id, p.Topic)
			return
		}
		_, _ = fmt.Sscan(string(p.Payload), &a.value) // anything else stays 0, which was never written
	case p.Type == mqttwire.PUBACK && a != nil && a.write:
		u.registers.confirmed[a.topic] = true
	default:
		return
	}
	a.answer = u.fleet.client.Now()
	u.current = nil
	u.next()
}

// register is the sequential specification of a topic. Its state is the value.
var register = porcupine.Model{
	Init: func() any { return -1 },
	Step: func(state, input, _ any) (bool, any) {
		a := input.(*access)
		return a.write || a.value == state, a.value
	},
}

func (rs *registers) judge() {
	for topic, name := range retainedTopics {
		rs.fleet.expect(linearizable(rs.history, topic), "mqtt-retained", "no order of the writes and reads of %s explains what was read", name)
	}
}

// linearizable judges the accesses to one topic. Those without an answer matter only if they are writes that somebody has read.
func linearizable(history []*access, topic int) bool {
	read := map[int]bool{}
	for _, a := range history {
		read[a.value] = read[a.value] || !a.write
	}
	var ops []porcupine.Operation
	for _, a := range history {
		if a.topic == topic && (a.answer != math.MaxInt64 || a.write && read[a.value]) {
			ops = append(ops, porcupine.Operation{ClientId: a.user, Input: a, Call: a.call, Return: a.answer})
		}
	}
	return porcupine.CheckOperations(register, ops)
}
