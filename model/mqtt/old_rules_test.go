package mqtt

// The recorded logs in model/rules do not reach the rules in this file. Each test applies the same operations at the version before a change,
// as a replay does, and at the version of the change.

import (
	"fmt"
	"slices"
	"testing"

	"weir/model/effect"
	"weir/model/rules"
)

func fixtureAt(version rules.Version) *fixture {
	f := newFixture()
	f.version = version
	return f
}

func TestRefusedRetainedMessageRemovesTheOlderOneFromVersion7(t *testing.T) {
	for version, stored := range map[rules.Version]int{6: 1, 7: 0} { // order-free: independent cases
		f := fixtureAt(version)
		retained := publishOp(1, "t", 0, 1)
		retained.Message.Retain = true
		f.do(connectOp(1, "a"), retained)

		f.Apply((&Batch{Server: 1, Epoch: 1, First: f.applied + 1, Full: true}).Append(nil), retained.Append(nil))
		expect(t, fmt.Sprint("stored messages at version ", version), len(f.sizes), stored)
	}
}

func TestEffectOfAWillSaysThatItIsRetainedFromVersion7(t *testing.T) {
	for version, marked := range map[rules.Version]bool{6: false, 7: true} { // order-free: independent cases
		f := fixtureAt(version)
		connect := connectOp(1, "a")
		connect.Login.Will = &Message{Subject: []byte("t"), Payload: []byte("gone"), Retain: true}
		f.do(connect, Op{Kind: Disconnect, Conn: 1})

		will := slices.IndexFunc(f.effects.Effects, func(e effect.Effect) bool { return e.Kind == effect.MQTTWill })
		if will < 0 {
			t.Fatalf("version %v: the will is not published", version)
		}
		expect(t, fmt.Sprint("the mark at version ", version), f.effects.Effects[will].Changed, marked)
	}
}

func TestUnreadableDeliveryIsKeptFromVersion7(t *testing.T) {
	for version, kept := range map[rules.Version]int{6: 0, 7: 1} { // order-free: independent cases
		f := fixtureAt(version)
		subscribe := subscribeOp(1, "t")
		subscribe.Reader = Reader{User: 1, Permissions: 1}
		f.do(connectOp(1, "a"), subscribe)
		f.send(1, "t", 1, 0)

		f.do(Op{Kind: Withhold, Conn: 1, PacketID: 1, Reader: Reader{User: 2, Permissions: 2}, Message: Message{Subject: []byte("t")}})
		f.do(connectOp(2, "a"))
		expect(t, fmt.Sprint("deliveries to the next connection at version ", version), len(f.offered(2)), kept)
	}
}
