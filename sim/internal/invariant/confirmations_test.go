package invariant

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/command"
	"weir/model/mqtt"
	"weir/sim/internal/plan"
	"weir/sim/trace"
	"weir/transport/mqttwire"
	"weir/transport/wire"
)

// worldAt is a world whose clock stands at a time.
type worldAt int64

func (w worldAt) Now() int64                { return int64(w) }
func (worldAt) RecordHealth(*HealthHistory) {}

// expectNeedsCommand requires that an answer is reported unless a command is applied between the request and the answer. ask passes the
// request to a new tap, and returns the function that passes the answer.
func expectNeedsCommand(t *testing.T, cmd command.Command, ask func(*Monitor) (answer func())) {
	t.Helper()
	for _, applies := range []bool{false, true} {
		ch := New(plan.Healthy(1, 1), &trace.Trace{}, worldAt(0))
		ch.Commits = NewCommits(func() int64 { return 0 })
		answer := ask(ch.Add(&Machine{}))
		if applies {
			ch.Commits.entries++
			ch.Commits.noteCommand("S", &cmd)
			ch.Commits.lastSeqs["S"]++
		}
		answer()
		if v := ch.Commits.Violated(); (v == nil) != applies {
			t.Errorf("%v %x: applied is %t, and the violation is %+v", cmd.Kind, cmd.Payload, applies, v)
		}
	}
}

func TestAnswersNeedTheirCommands(t *testing.T) {
	const success, durable = `{"success":true}`, `{"config":{"durable_name":"C","ack_policy":"explicit"}}`
	for _, c := range []struct {
		subject, answer string
		kind            command.Kind
	}{
		{subject: "orders", answer: `{"stream":"S","seq":1}`, kind: command.Publish},
		{subject: "$JS.API.STREAM.CREATE.S", answer: success, kind: command.CreateStream},
		{subject: "$JS.hub.API.STREAM.UPDATE.S", answer: success, kind: command.UpdateStream},
		{subject: "$JS.API.STREAM.DELETE.S", answer: success, kind: command.DeleteStream},
		{subject: "$JS.API.STREAM.PURGE.S", answer: success, kind: command.Purge},
		{subject: "$JS.API.STREAM.MSG.DELETE.S", answer: success, kind: command.DeleteMsg},
		{subject: "$JS.API.CONSUMER.CREATE.S.C", answer: durable, kind: command.PutConsumer},
		{subject: "$JS.API.CONSUMER.RESET.S.C", answer: durable, kind: command.Reset},
	} {
		expectNeedsCommand(t, command.Command{Kind: c.kind}, func(m *Monitor) func() {
			tap := m.TapNATS()
			tap.Arrived([]wire.Op{{Kind: wire.KindPub, Subject: []byte(c.subject), Reply: []byte("inbox")}}, 0)
			return func() { tap.Leaving(fmt.Appendf(nil, "MSG inbox 1 %d\r\n%s\r\n", len(c.answer), c.answer)) }
		})
	}
}

func TestMQTTAnswersNeedTheirOperations(t *testing.T) {
	for _, c := range []struct {
		packet, answer mqttwire.Type
		qos            uint8
		op             mqtt.OpKind
	}{
		{packet: mqttwire.PUBLISH, qos: 1, answer: mqttwire.PUBACK, op: mqtt.Publish},
		{packet: mqttwire.PUBLISH, qos: 2, answer: mqttwire.PUBREC, op: mqtt.Publish},
		{packet: mqttwire.PUBREC, answer: mqttwire.PUBREL, op: mqtt.Received},
		{packet: mqttwire.PUBREL, answer: mqttwire.PUBCOMP, op: mqtt.Release},
	} {
		op := mqtt.Op{Kind: c.op, Conn: 3, PacketID: 7, Message: mqtt.Message{Subject: []byte("a"), QoS: c.qos}}
		expectNeedsCommand(t, command.Command{Kind: command.MQTT, Payload: op.Append(nil)}, func(m *Monitor) func() {
			tap := m.TapMQTT(op.Conn)
			tap.Arrived([]mqttwire.Packet{{Type: mqttwire.CONNECT, Connect: &mqttwire.Connect{Version: mqttwire.V5}}})
			commits := m.checker.Commits
			commits.entries++
			commits.latest[change{kind: command.MQTT, op: mqtt.Connect, conn: op.Conn}] = commits.entries
			tap.Leaving(mqttwire.Append(nil, mqttwire.V5, &mqttwire.Packet{Type: mqttwire.CONNACK}))

			tap.Arrived([]mqttwire.Packet{{Type: c.packet, QoS: c.qos, ID: op.PacketID}})
			return func() {
				tap.Leaving(mqttwire.Append(nil, mqttwire.V5, &mqttwire.Packet{Type: c.answer, ID: op.PacketID}))
			}
		})
	}
}

func TestAReusedPacketIDNeedsItsOwnCommit(t *testing.T) {
	op := mqtt.Op{Kind: mqtt.Publish, Conn: 3, PacketID: 7, Message: mqtt.Message{Subject: []byte("a"), QoS: 1}}
	cmd := command.Command{Kind: command.MQTT, Payload: op.Append(nil)}
	publish := []mqttwire.Packet{{Type: mqttwire.PUBLISH, QoS: 1, ID: op.PacketID}}
	expectNeedsCommand(t, cmd, func(m *Monitor) func() {
		tap := m.TapMQTT(op.Conn)
		answer := func() { tap.checkAnswer(&mqttwire.Packet{Type: mqttwire.PUBACK, ID: op.PacketID}) }
		tap.Arrived(publish)
		m.checker.Commits.entries++
		m.checker.Commits.noteCommand("S", &cmd)
		tap.Arrived(publish) // A repeat before the answer may share the commit.
		answer()
		answer()

		tap.Arrived(publish)
		return answer
	})
}

func TestAViolationOnSeparateServersHasBothTimes(t *testing.T) {
	ch := New(plan.Healthy(1, 1), &trace.Trace{}, worldAt(2e9))
	ch.Commits = NewCommits(worldAt(9e9).Now)
	ch.objectTo(classEarly, "too early")
	if v := ch.Commits.Violated(); v.At != 9e9 || !strings.Contains(v.Detail, "at 2s") {
		t.Errorf("the violation is %+v", v)
	}
}
