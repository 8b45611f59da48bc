package embedded

import (
	"encoding/json"
	"io"
	"net"
	"testing"

	"github.com/nats-io/nats.go"

	"weir/node/auth"
	"weir/node/embedded/internal/console"
	"weir/node/event"
	"weir/spec/soak"
)

// TestConsolesExchangeReports lets a client stand in for the other server.
func TestConsolesExchangeReports(t *testing.T) {
	for name, text := range map[string]string{
		"own system account": `accounts { S { users: [ {user: u, password: p} ] } }, system_account: S`,
		"no system account":  `accounts { "$SYS" { users: [ {user: u, password: p} ] } }, no_sys_acc: true`,
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestServer(t, true).start("server_name: here\n" + text)
			other := s.connect(nats.UserInfo("u", "p"))
			must(other.Subscribe("$SYS.REQ.SERVER.OTHER.CONSOLE", func(m *nats.Msg) { _ = m.Respond(m.Data) }))

			var report console.Report
			answer := must(other.Request("$SYS.REQ.SERVER."+s.weir.self.id+".CONSOLE", nil, patience))
			if err := json.Unmarshal(answer.Data, &report); err != nil || report.Server.Name != "here" {
				t.Errorf("the server reports %s: %v", answer.Data, err)
			}
			if got := s.weir.monitor.askConsole("OTHER", []byte("rows")); string(got) != "rows" {
				t.Errorf("the other server's report arrives as %q", got)
			}
		})
	}
}

func TestConsoleIgnoresARequestBeforeTheHostIsAttached(t *testing.T) {
	m := &monitoring{}
	m.console = console.New(console.Env{})
	p := &process{monitor: m}
	defer func() {
		if cause := recover(); cause != nil {
			t.Errorf("the request ends the process: %v", cause)
		}
	}()
	p.answerClaims(event.Claims{Subject: "$SYS.REQ.SERVER.ID.CONSOLE", Reply: "inbox"})
}

func TestConsoleShowsAServerWithoutAMajorityAsWaiting(t *testing.T) {
	soak.Only(t, soak.Elections)
	servers := threeServers(newTestServer(t, true))
	const status = "/console/state servers.name=n0.status"
	servers[0].shows(map[string]any{status: "ok"})

	servers[1].stop()
	servers[2].stop()
	servers[0].shows(map[string]any{"/healthz status": "unavailable", status: "waiting"})
}

func TestConsoleCountsNoAckAsPublished(t *testing.T) {
	s := newTestServer(t, true).start(`jetstream { store_dir: "@DIR@" }`)
	js := must(s.connect().JetStream(nats.MaxWait(patience)))
	must(js.AddStream(&nats.StreamConfig{Name: "S"}))
	must(js.Publish("S", nil))
	must(0, must(must(js.PullSubscribe("S", "c")).Fetch(1))[0].AckSync(nats.AckWait(patience)))

	s.shows(map[string]any{"/console/state servers.published": 1})
}

func TestConsoleListsAnAbsentMQTTSession(t *testing.T) {
	s := newTestServer(t, true).start(`server_name: n, jetstream { store_dir: "@DIR@" }, mqtt { listen: "127.0.0.1:-1" }`)
	device := must(net.Dial("tcp", s.addresses[auth.MQTT]))
	must(io.WriteString(device, "\x10\x10\x00\x04MQTT\x04\x00\x00\x00\x00\x04it's")) // CONNECT without clean session
	must(io.ReadFull(device, make([]byte, 4)))
	must(0, device.Close())

	const page = "/console/state?view=sessions "
	s.shows(map[string]any{page + "sessions_total": 1, page + "sessions.end": `weir mqtt end 'it'\''s'`})
}
