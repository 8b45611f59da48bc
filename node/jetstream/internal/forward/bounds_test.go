package forward

import (
	"fmt"
	"slices"
	"testing"

	"weir/model/command"
	"weir/node/multiraft"
	"weir/transport/peerwire"
)

func TestTrackedRequestsAroundTheirBound(t *testing.T) {
	for n := originsMax - 1; n <= originsMax+1; n++ {
		x := start()
		for i := range n {
			x.fw.HandleForwarded(x.peer, &peerwire.Frame{Kind: peerwire.Request, Group: multiraft.CatalogID, Account: []byte("A"), Reply: fmt.Append(nil, i)})
		}
		if len(x.executed) != n || len(x.fw.origins) > originsMax {
			t.Fatalf("of %d requests %d are executed and %d tracked", n, len(x.executed), len(x.fw.origins))
		}
		tracked := len(x.fw.origins)
		x.fw.Reply(x.Stream.Account, fmt.Append(nil, n-1), nil, []byte("newest"))
		if x.sent(t, peerwire.Reply); len(x.fw.origins) != tracked-1 {
			t.Errorf("%d requests: one that is answered is still tracked", n)
		}
		if x.fw.Reply(x.Stream.Account, []byte("0"), nil, []byte("oldest")); n <= originsMax {
			x.sent(t, peerwire.Reply)
			x.Clients.Expect(t)
		} else {
			x.Clients.Expect(t, "0 oldest") // it is forgotten, but its response is not lost
		}
	}
}

func TestDelayedRepliesAroundTheirBound(t *testing.T) {
	x := start()
	for range 2 { // the first round frees its places
		reply := &peerwire.Frame{Kind: peerwire.Reply, Account: []byte("A"), Subject: []byte("held"), Index: x.Groups.Catalog().Applied() + 1}
		for range delayedRepliesMax {
			x.fw.HandleReply(reply)
		}
		reply.Subject = []byte("early")
		x.fw.HandleReply(reply)
		x.Clients.Expect(t, "early")
		x.Apply(x.Groups.CatalogGroup(), command.Command{Kind: command.Tick})
		x.fw.Awaits.Check(x.Step.Mono)
		x.Clients.Expect(t, slices.Repeat([]string{"held"}, delayedRepliesMax)...)
	}
}
