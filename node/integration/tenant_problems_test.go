package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/node/broker/exports"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/monitor"
	"weir/transport/mqttwire"
	"weir/transport/wire"
)

func TestStreamsOfARemovedAccountAreAProblemOfAHealthyServer(t *testing.T) {
	r := newTenantRig(t)
	c, e := &cluster{t: t, rigs: []*rig{r}}, r.node.Engine()
	r.pushTenant("own", "news")
	r.open(2, `"user":"own"`)
	r.pub(2, "$JS.API.STREAM.CREATE.S", "in", `{"name":"S"}`)
	r.node.Step(event.Input{Kind: event.Closed, Conn: 1, Reason: wire.ClientClosed})
	r.node.Step(event.Input{Kind: event.Closed, Conn: 2, Reason: wire.ClientClosed})
	remove := func() {
		e.UpdateAccounts(nil, []exports.Account{{Name: "own"}})
		e.RemoveAccounts([]string{"own"})
		r.reloadAccount("own")
		c.expectProblems("unknown_account own > S on test")
	}

	remove()
	if health := monitor.Handle("/healthz", nil, source{r}); health.Status != 200 {
		t.Errorf("/healthz has the status %d", health.Status)
	}
	r.pushTenant("own", "news")
	c.expectProblems()

	remove()
	r.pub(9, "$JS.API.ACCOUNT.PURGE.own", "in", "")
	c.expectProblems()

	e.SetAccounts([]engine.Account{{Name: "hub"}, {Name: "own"}}, nil)
	if closed := (source{r}).Snapshot(monitor.Want{Closed: true}).Closed; len(closed) != 1 || closed[0].Account != "hub" {
		t.Errorf("with a new account of that name, the closed connections are %+v", closed)
	}
}

func TestShortMemoryNamesTheAccountBeyondItsLimits(t *testing.T) {
	r := newRig(t, withSmallLimit).withClient()
	c := &cluster{t: t, rigs: []*rig{r}}
	r.mustAPI("STREAM.CREATE.S", `{"name":"S","max_msgs":1}`)
	r.mustAPI("CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit","deliver_policy":"by_start_sequence","opt_start_seq":5000}}`)
	for i := range 1000 {
		r.hpub(1, "S", fmt.Sprintf("NATS/1.0\r\nNats-Msg-Id: %d\r\n\r\n", i), "")
	}

	r.connectDevice(2, nil)
	subscribe := mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: 1}
	for i := range 200 {
		subscribe.Filters = append(subscribe.Filters, mqttwire.Filter{Topic: fmt.Append(nil, "a/", i), QoS: 1})
	}
	r.node.Step(event.Input{Kind: event.Packets, Conn: 2, Packets: []mqttwire.Packet{subscribe}})

	r.send(1, "SUB long.* 2\r\n")
	for range 100 {
		r.pub(1, "$JS.API.CONSUMER.MSG.NEXT.S.C", "long."+strings.Repeat("x", 3000), `{"batch":1,"expires":2000000000}`)
	}

	r.measureHeap(90, 0)
	r.measureHeap(90, 0)
	for _, pulls := range []string{", 0.3 MiB of waiting pull requests", ""} {
		want := "$G (0.1 MiB of MQTT sessions, 0.1 MiB of message IDs" + pulls + ")"
		if p := c.expectProblems("memory_short test")[0]; !strings.Contains(p.What, want) {
			t.Errorf("the problem is %q, want %q in it", p.What, want)
		}
		r.sleep(3e9)
	}
}
