package session

import (
	"math/rand/v2"
	"testing"

	"weir/node/auth"
	"weir/node/event"
	"weir/transport/wire"
)

// FuzzLeaf has a leaf node send arbitrary bytes to a hub with one well-behaved subscriber, which has to understand whatever comes of it.
func FuzzLeaf(f *testing.F) {
	f.Add([]byte("LS+ a.> q 3\r\nLMSG a.b + r q 2\r\nok\r\nLS- a.> q\r\nHMSG a 12 12\r\nNATS/1.0\r\n\r\n\r\n"), uint64(1))
	f.Add([]byte("LMSG a\tb 2\r\nok\r\nLMSG a\rb 2\r\nok\r\nLMSG a $JS.ACK.s.c.1.2.3.4.5@x\ty 0\r\n\r\n"), uint64(2))
	f.Add([]byte("INFO {\"compression\":\"accept\"}\r\nCONNECT {\"is_hub\":true}\r\nLS+ a q 1\r\nLS+ a q 999999999\r\nPONG\r\n"), uint64(4))
	f.Fuzz(func(t *testing.T, stream []byte, seed uint64) {
		b, config := newBroker(), testConfig()
		config.PendingBytesMax, config.SubscriptionsMax = 4000, 20
		b.Table(auth.GlobalAccount).Leafs.Start()
		reader := b.open(1, config)
		b.send(reader, []byte("CONNECT {\"verbose\":false,\"headers\":true}\r\nSUB > 1\r\nSUB > q 2\r\n"))
		leaf := &client{parser: wire.NewLeafParser(config.Limits)}
		leaf.session = New(Params{ID: 2, Way: auth.LeafNode, Start: event.Plain, Nonce: "n"}, config, &b.step, b)
		b.clients[2] = leaf
		b.drain()
		if seed%4 != 0 { // otherwise the stream includes the handshake
			b.send(leaf, []byte("CONNECT {\"name\":\"leaf\",\"headers\":true}\r\n"))
		}
		random := rand.New(rand.NewPCG(seed, 0))
		for len(stream) > 0 && !leaf.closed {
			n := min(len(stream), 1+random.IntN(40))
			b.send(leaf, stream[:n])
			stream = stream[n:]
		}
		understands(t, reader.received)
	})
}
