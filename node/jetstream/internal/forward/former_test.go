package forward

import (
	"slices"
	"strings"
	"testing"

	"weir/spec/ident"
)

// deposing is a server that takes the leadership over from server 2, which answers no barrier. Messages are named like "a1": the first
// one of connection a.
type deposing struct {
	echo
	now    int64
	passed map[string]Message
}

func (d *deposing) Now() int64                            { return d.now }
func (d *deposing) SendBarrier(ident.Server, ident.Group) {}
func (d *deposing) Pass(_ ident.Server, _ ident.Group, m *Message) bool {
	d.passed[string(m.Payload)] = *m
	return true
}

// depose passes messages to server 2, and then goes on without it.
func depose(names string) *deposing {
	d := &deposing{echo: echo{leader: 2}, now: 1, passed: map[string]Message{}}
	d.relay = newRelay(d)
	d.send(names)

	d.leader = 1
	d.relay.LeaderChanged(group)
	d.relay.Overdue(2, group)
	return d
}

func (d *deposing) send(names string) {
	for name := range strings.FieldsSeq(names) {
		d.relay.Send(d.now, group, &Message{Payload: []byte(name), From: ident.Conn(name[0]), Request: strings.HasSuffix(name, "?")})
	}
}

func (d *deposing) giveBack(names string) {
	for name := range strings.FieldsSeq(names) {
		d.relay.Returned(d.now, 2, group, new(d.passed[name]))
	}
}

func (d *deposing) expect(t *testing.T, taken, refused string) {
	t.Helper()
	d.relay.Audit()
	if !slices.Equal(d.taken, strings.Fields(taken)) || !slices.Equal(d.refused, strings.Fields(refused)) {
		t.Fatalf("taken %q, refused %q; want %q and %q", d.taken, d.refused, taken, refused)
	}
	d.taken, d.refused = nil, nil
}

func TestOnlyConnectionsInDoubtWaitForAFormerLeader(t *testing.T) {
	d := depose("a1 a2")
	d.send("a3? a4 a5? b1")
	d.expect(t, "a3? b1", "")

	d.giveBack("a2 a1") // it had proposed the first
	d.expect(t, "", "")
	d.relay.Drained(2, group)
	d.expect(t, "a1 a2 a4 a5?", "")
	if d.relay.Busy(group) {
		t.Error("publishes still go through the relay")
	}
}

func TestOnlyAnOvertakenPublishIsRefused(t *testing.T) {
	d := depose("a1 b1")
	d.send("a2")
	d.now += RelayWaitNanos
	d.relay.Tick(d.now)
	d.expect(t, "a2", "")

	d.giveBack("a1 b1")
	d.send("b2")
	d.relay.Drained(2, group)
	d.expect(t, "b1 b2", "a1")
}

func TestDeletionRefusesParkedPublishes(t *testing.T) {
	d := depose("a1")
	d.send("a2")
	d.relay.Forget(group)
	d.expect(t, "", "a2")
}
