package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/node/event"
	"weir/node/jetstream"
	"weir/spec/gate"
	"weir/spec/ident"
)

func TestLargeConfigurationsOfAnAccountAreBounded(t *testing.T) {
	gate.Only(t, "stores large configurations")

	const size, own, other = 100_000, 1, 2
	r := twoAccounts(t)
	r.open(own, `"user":"a"`)
	r.open(other, `"user":"c"`)
	r.send(own, "SUB in 1\r\n")
	r.send(other, "SUB in 1\r\n")
	accepted := func(id ident.Conn, to, body string) bool {
		t.Helper()
		r.now.Mono += 250e6 // large requests wait for the account's turn
		r.pub(id, "$JS.API."+to, "in", body)
		for step := 0; !strings.Contains(r.out[id].String(), "MSG in") && step < 100; step++ { // and take several steps
			r.now.Mono += 10e6
			r.node.Step(event.Input{Kind: event.Woke})
			r.settle()
		}
		got := r.read(id)
		refused := strings.Contains(got, `"err_code":10002`)
		if !refused && !strings.Contains(got, `"created"`) {
			t.Fatalf("%s: %.300s", to, got)
		}
		return !refused
	}
	config := func(key, name string, size int) string {
		return fmt.Sprintf(`{%q:%q,"metadata":{"m":%q}}`, key, name, strings.Repeat("x", size))
	}
	consumer := func(name string, size int) bool {
		return accepted(own, "CONSUMER.CREATE.S."+name, `{"stream_name":"S","config":`+config("durable_name", name, size)+"}")
	}
	stream := func(id ident.Conn, verb, name string, size int) bool {
		return accepted(id, "STREAM."+verb+"."+name, config("name", name, size))
	}
	stream(own, "CREATE", "S", size)
	made, most := 0, jetstream.ConfigBytesMax/size-1
	for made <= most && consumer(fmt.Sprint("C", made), size) {
		made++
	}
	if made > most || made < most-3 {
		t.Fatalf("%d consumers were created, want about %d", made, most)
	}
	for i, ok := range []bool{
		consumer("small", 10), consumer("C0", size), stream(own, "CREATE", "S", size), stream(own, "UPDATE", "S", size),
		stream(own, "CREATE", "T", 10), stream(other, "CREATE", "S", size),
	} {
		if !ok {
			t.Errorf("request %d is refused, though it adds nothing large to the account", i)
		}
	}
	for i, ok := range []bool{consumer("small", size+1000), stream(own, "CREATE", "U", size+1000), stream(own, "UPDATE", "T", size+1000)} {
		if ok {
			t.Errorf("request %d is accepted beyond the bound", i)
		}
	}
	if !consumer("C0", 10) || !consumer("small", size) {
		t.Error("a configuration that shrinks makes no room")
	}
}
