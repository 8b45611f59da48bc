package integration

import (
	"strings"
	"testing"

	"weir/node/broker/subs"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/gate"
	"weir/spec/ident"
	"weir/transport/wire"
)

// TestUploadOverALeafConnectionIsPausedBesideListeners never lets the leaf connection, or the route to it, drain during the upload.
func TestUploadOverALeafConnectionIsPausedBesideListeners(t *testing.T) {
	gate.Only(t, "moves a lot of data")

	const link, listener, otherLink = ident.Conn(2), ident.Conn(3), ident.Conn(4)
	const spokeStream = "LS+ S " + subs.SpokeGroupPrefix + "x 1"
	cases := []struct {
		name string
		// These are the servers that have the leaf connection and the listening client. The uploader is on server 0.
		linkServer, listenerServer int
		// toHub makes the other end of the connection a hub. hubStream adds a stream on this side, which answers the uploader.
		toHub, hubStream bool
		// These are the subscriptions of the leaf connection, of the listening client, and of a second leaf connection.
		interest, listens, otherInterest string
		// paused is set if the uploader has to be paused, because its answers depend on the congested connection.
		paused bool
	}{
		{name: "listener", interest: "LS+ S", listens: "SUB S 1", paused: true},
		{name: "queue listener", interest: "LS+ S", listens: "SUB S q 1", paused: true},
		{name: "listener on another server", listenerServer: 1, interest: "LS+ S", listens: "SUB S 1", paused: true},
		{name: "listener on another leaf node", interest: "LS+ S", listens: "SUB x 1", otherInterest: "LS+ S", paused: true},
		{name: "queue group behind the link", interest: "LS+ S workers 1", listens: "SUB S 1", paused: true},
		{name: "to a hub", toHub: true, interest: "LS+ S", listens: "SUB S q 1", paused: true},
		{name: "to a queue group at a hub", toHub: true, interest: "LS+ S workers 1", listens: "SUB S 1", paused: true},
		{name: "route to the link", linkServer: 1, interest: "LS+ S", listens: "SUB S 1", paused: true},
		{name: "route to a spoke cluster", linkServer: 1, interest: spokeStream, listens: "SUB S 1", paused: true},
		{name: "only an observer behind the link", interest: "LS+ >", listens: "SUB S 1"},
		{name: "stream at the hub", hubStream: true, interest: "LS+ S", listens: "SUB x 1"},
		{name: "stream in a spoke cluster", linkServer: 1, interest: "LS+ S", listens: "SUB x 1", otherInterest: spokeStream},
	}
	for _, test := range cases {
		t.Run(test.name, func(t *testing.T) {
			c := newClusterOf(t, 2, func(config *engine.Config) { config.Linked = true })
			r := c.rigs[0]
			if test.hubStream {
				c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S"}`, "did_create")
				leader := c.leaderOf("S")[1] - '1' // the names are n1 and n2
				r = c.rigs[leader]
			}
			linked := r
			if test.linkServer != 0 {
				linked = c.rigs[test.linkServer]
			}

			connect := `"headers":true,"cluster":"far"`
			if test.toHub {
				connect += `,"is_hub":true`
			}
			linked.openLeaf(link, connect)
			linked.send(link, test.interest+"\r\n")
			c.rigs[test.listenerServer].open(listener, `"headers":true`)
			c.rigs[test.listenerServer].send(listener, test.listens+"\r\n")
			if test.otherInterest != "" {
				r.openLeaf(otherLink, `"headers":true,"cluster":"other"`)
				r.send(otherLink, test.otherInterest+"\r\n")
			}
			r.openUploader()
			c.settle()

			// Neither size is enough to congest a stream.
			const bytesThatCongestLink, bytesThatCongestRoute = 6 << 20, 14 << 20
			chunks := bytesThatCongestLink / uploadChunk
			if test.linkServer != 0 {
				chunks = bytesThatCongestRoute / uploadChunk
			}
			op := wire.Op{Kind: wire.KindPub, Subject: []byte("S"), Reply: []byte("ack.1"), Payload: make([]byte, uploadChunk)}
			sent := 0
			for ; sent < chunks && !r.uploaderPaused(); sent++ {
				r.node.Step(event.Input{Kind: event.Ops, Conn: uploader, Ops: []wire.Op{op}})
				if test.linkServer != 0 && test.otherInterest != "" {
					r.settle() // the other link keeps up
				}
			}
			if r.uploaderPaused() != test.paused {
				t.Fatalf("paused after %d chunks: %v", sent, r.uploaderPaused())
			}

			c.run(1)
			if got := strings.Count(linked.read(link), "MSG S "); got != sent || r.uploaderPaused() {
				t.Errorf("%d of %d messages arrived; paused: %v", got, sent, r.uploaderPaused())
			}
		})
	}
}
