package mqtt

import (
	"testing"

	"weir/spec/ident"
)

// A checkpoint has a former run as the complement of its server, which sorts before some servers and behind others.
func TestAFormerRunKeepsItsIDAcrossACheckpoint(t *testing.T) {
	for _, server := range []ident.Server{1, 1<<63 + 1} {
		f := newFixture()
		apply := func(b Batch, op Op) { f.Apply(b.Append(nil), op.Append(nil)) }
		apply(Batch{Server: server, Epoch: 1, First: 1}, connectOp(deviceConn, "device"))
		apply(Batch{Server: server, Epoch: 2, First: 1}, openOp(hubConn))
		present, former := GatewayID{Server: server}, GatewayID{Server: server, FormerRun: true}

		for _, clients := range []int{1, 0} {
			f.reload(t)
			expect(t, "the ids", []GatewayID{f.Gateway(server).GatewayID, f.GatewayOf(former).GatewayID}, []GatewayID{present, former})
			expect(t, "the connections", []int{f.Gateway(server).Connected(), f.GatewayOf(former).Connected()}, []int{1, clients})
			f.Apply((&Batch{Server: server, FormerRun: true, Epoch: 1, Expel: true}).Append(nil), nil)
		}
	}
}
