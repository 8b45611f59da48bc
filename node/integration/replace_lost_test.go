package integration

import (
	"slices"
	"strings"
	"testing"

	"weir/model/meta"
	"weir/node/auth"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/mqttwire"
)

func TestLostStreamReturnsWithItsVolumeUnlessItWasDeleted(t *testing.T) {
	const restore, info = "$JS.API.STREAM.RESTORE.S", "$JS.API.STREAM.INFO.S"
	const replacement = `{"config":{"name":"S"},"weir_replace_lost":true}`
	for _, step := range []struct{ name, subject, body, answer, meanwhile, finally string }{
		{
			name: "no placement", subject: restore, body: `{"config":{"name":"S","num_replicas":5},"weir_replace_lost":true}`,
			answer: "no suitable peers", meanwhile: "only replica was lost", finally: `"messages":1`,
		},
		{name: "no upload", subject: restore, body: replacement, answer: `"deliver_subject":"$JS`, meanwhile: "not found", finally: `"messages":1`},
		{
			name: "declaration", subject: "$JS.API.STREAM.CREATE.S", body: `{"name":"S"}`,
			answer: "only replica was lost", meanwhile: "only replica was lost", finally: `"messages":1`,
		},
		{name: "deletion", subject: "$JS.API.STREAM.DELETE.S", answer: `"success":true`, meanwhile: "not found", finally: "not found"},
	} {
		t.Run(step.name, func(t *testing.T) {
			c := newCluster(t, 3)
			c.create("S", 1)
			c.expect(0, "S", "x", `"seq":1`)
			c.expect(0, restore, replacement, "does not confirm that it is lost")
			holder := c.holders(meta.FirstGroup)[0]
			asked := (holder + 1) % 3
			heir := c.wipe(holder, unchanged)
			c.run(200)

			c.expect(asked, step.subject, step.body, step.answer)
			c.run(200)
			c.expect(asked, info, "", step.meanwhile)

			c.kill(heir)
			c.restart(holder)
			c.run(200)
			c.expect(asked, info, "", step.finally)
			if got, want := c.rigs[holder].hasQuarantined(), step.name == "deletion"; got != want {
				t.Errorf("the data is quarantined: %t, want %t", got, want)
			}
		})
	}
}

func (r *rig) hasQuarantined() bool {
	return slices.ContainsFunc(r.disk.Files("data"), func(name string) bool { return strings.Contains(name, "set-aside") })
}

func TestLostMemoryStreamBeginsAnewWhenItIsDeclared(t *testing.T) {
	const config = `{"name":"S","storage":"memory"}`
	for _, verb := range []string{"CREATE", "UPDATE"} {
		c := newCluster(t, 3)
		c.expect(0, "$JS.API.STREAM.CREATE.S", config, `"did_create":true`)
		c.expect(0, "S", "x", `"seq":1`)
		heir := c.wipe(c.holders(meta.FirstGroup)[0], unchanged)
		c.run(200)

		c.expect(heir, "S", "x", "create the stream again")
		c.expect(heir, "$JS.API.STREAM."+verb+".S", config, `"messages":0`)
		c.expect(heir, "S", "x", `"seq":1`)
	}
}

func TestLostSessionStreamBeginsAnewWithItsLimits(t *testing.T) {
	c := newCluster(t, 3)
	c.expect(0, "$JS.API.STREAM.CREATE.$MQTT_weir",
		`{"name":"$MQTT_weir","subjects":["$MQTT.weir.>"],"num_replicas":1,"max_bytes":7777777,"discard":"new"}`, `"did_create":true`)
	connect := func(server int, conn ident.Conn) {
		t.Helper()
		r, login := c.rigs[server], &mqttwire.Connect{Version: mqttwire.V311, ClientID: []byte("device")}
		r.out[conn] = &strings.Builder{}
		r.node.Step(event.Input{Kind: event.Opened, Conn: conn, Text: "127.0.0.1:5000", ConnType: auth.MQTT})
		r.node.Step(event.Input{Kind: event.Packets, Conn: conn, Packets: []mqttwire.Packet{{Type: mqttwire.CONNECT, Connect: login}}})
		c.run(20)
		const acceptedWithoutSession = "\x20\x02\x00\x00"
		if got := r.read(conn); got != acceptedWithoutSession {
			t.Fatalf("the device got %q", got)
		}
	}
	holder := c.holders(meta.FirstGroup)[0]
	other := (holder + 1) % 3
	connect(holder, 1)

	c.wipe(holder, unchanged)
	c.run(200)
	connect(other, 2)
	c.expect(other, "$JS.API.STREAM.INFO.$MQTT_weir", "", `"max_bytes":7777777`)
}
