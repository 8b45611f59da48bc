package integration

import (
	"runtime"
	"strings"
	"testing"
	"weak"

	"weir/node/broker/exports"
	"weir/node/event"
	"weir/spec/gate"
	"weir/transport/wire"
)

func TestRemovedAccountLeavesMemoryUnlessItHasStreams(t *testing.T) {
	gate.Only(t, "builds a large state")

	for _, hasStream := range []bool{false, true} {
		r := newTenantRig(t)
		e := r.node.Engine()
		r.pushTenant("own", "news")
		r.open(2, `"user":"own"`)
		r.send(2, "SUB > 1\r\n")
		r.pub(2, "$JS.API.STREAM.CREATE.S", "in", `{"name":"S"}`)
		r.pub(2, "$MQTT.rmsgs.a", "in", "retained")
		r.pass(1)
		if got := r.read(2); !strings.Contains(got, `{"stream":"$MQTT_weir","seq":1}`) {
			t.Fatalf("the account has not used MQTT: %s", got)
		}
		r.pub(2, "$JS.API.STREAM.DELETE.$MQTT_weir", "in", "")
		if !hasStream {
			r.pub(2, "$JS.API.STREAM.DELETE.S", "in", "")
		}
		table := weak.Make(e.Broker().Account("own").Routes())

		e.UpdateAccounts(nil, []exports.Account{{Name: "own"}})
		e.RemoveAccounts([]string{"own"})
		r.reloadAccount("own")
		r.pass(30)
		if e.Broker().Account("own") == nil {
			t.Fatal("the account was released under its connection")
		}
		r.node.Step(event.Input{Kind: event.Closed, Conn: 2, Reason: wire.ClientClosed})
		r.pass(30)
		r.node.Step(event.Input{Kind: event.Answer, Request: &event.Request{Account: "own", Subject: "late"}})
		r.pub(1, "$JS.API.STREAM.CREATE.T", "in.x", `{"name":"T"}`) // overwrites scratch space
		runtime.GC()
		if inMemory := table.Value() != nil; inMemory != hasStream {
			t.Errorf("with a stream: %t, in memory: %t", hasStream, inMemory)
		}

		r.pushTenant("own", "news")
		r.open(3, `"user":"own"`)
		r.send(3, "SUB in 1\r\nPUB $JS.API.STREAM.INFO.S in 0\r\n\r\n")
		if got := r.read(3); !strings.Contains(got, map[bool]string{false: "stream not found", true: `"state"`}[hasStream]) {
			t.Errorf("with a stream: %t, after its return: %s", hasStream, got)
		}
	}
}
