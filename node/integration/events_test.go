package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"weir/node/engine"
	"weir/node/event"
	"weir/node/monitor/collector"
	"weir/transport/wire"
)

func TestTheSystemAccountLearnsOfClients(t *testing.T) {
	r := twoAccounts(t)
	r.open(1, `"user":"s"`)
	r.send(1, "SUB $SYS.ACCOUNT.*.CONNECT c\r\nSUB $SYS.ACCOUNT.*.DISCONNECT d\r\nSUB $SYS.ACCOUNT.A.SERVER.CONNS n\r\nSUB in.* r\r\n")
	r.open(2, `"user":"a","name":"mine"`)
	got := r.read(1)
	for _, want := range []string{"MSG $SYS.ACCOUNT.A.CONNECT c ", `"name":"mine"`, "MSG $SYS.ACCOUNT.A.SERVER.CONNS n ", `"conns":1`} {
		if !strings.Contains(got, want) {
			t.Errorf("a client connects, without %s: %s", want, got)
		}
	}
	r.pub(1, "$SYS.REQ.SERVER.NTEST.KICK", "in.k", `{"cid":2}`)
	r.node.Step(event.Input{Kind: event.Closed, Conn: 2, Reason: wire.Kicked})
	got = r.read(1)
	for _, want := range []string{"MSG in.k r ", "MSG $SYS.ACCOUNT.A.DISCONNECT d ", `"reason":"Kicked"`} {
		if !strings.Contains(got, want) {
			t.Errorf("a client is kicked, without %s: %s", want, got)
		}
	}
	r.pub(1, "$SYS.REQ.SERVER.NTEST.KICK", "in.k", `{"cid":2}`)
	if got := r.read(1); !strings.Contains(got, "no such client") {
		t.Errorf("a client that is gone is kicked: %s", got)
	}
}

func TestStatisticsComeMoreOftenAfterTheStart(t *testing.T) {
	const tick = 250 * time.Millisecond
	var uptime time.Duration
	var got []time.Duration
	r := newRig(t, func(config *engine.Config) {
		systemUsers(t)(config)
		config.Delegate = func(collector.Query) bool {
			got = append(got, uptime)
			return true
		}
	})
	r.open(1, `"user":"sys","pass":"p"`)
	r.send(1, "SUB $SYS.SERVER.*.STATSZ 1\r\n")

	for uptime = tick; uptime < 40*time.Second; uptime += tick {
		r.now.Mono += int64(tick)
		r.node.Step(event.Input{Kind: event.Woke})
	}
	if want := "[250ms 750ms 1.75s 3.75s 7.75s 15.75s 25.75s 35.75s]"; fmt.Sprint(got) != want {
		t.Errorf("broadcasts at %v, want %s", got, want)
	}
}
