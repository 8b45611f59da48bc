package integration

import (
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/node/engine"
	"weir/node/event"
)

// TestPublishesStopAtTheLimitsOfStorage exceeds the storage limit of the account or the server, one message at a time or in a burst. The
// excess is rejected with the reference server's error, and freed space can be used again.
func TestPublishesStopAtTheLimitsOfStorage(t *testing.T) {
	const messages, size = 40, 1000
	for _, storage := range []string{"file", "memory"} {
		for _, c := range []struct {
			name            string
			account, server int64
			stored          int // of the messages; a server takes the one that exceeds its limit
			code            string
		}{
			{"account", 10_500, 0, 10, `"err_code":10002`},
			{"server", -1, 10_500, 11, `"err_code":10023`},
		} {
			for _, together := range []bool{false, true} {
				t.Run(storage+"/"+c.name, func(t *testing.T) {
					r := newRig(t, func(config *engine.Config) {
						l := &config.JetStream.Limits
						l.Account.MaxStore, l.Account.MaxMemory = c.account, c.account
						l.ServerMaxStore, l.ServerMaxMemory = c.server, c.server
					})
					r.open(1, `"headers":true`)
					r.send(1, "SUB in.> 1\r\n")
					for _, name := range []string{"A", "B"} {
						r.pub(1, "$JS.API.STREAM.CREATE."+name, "in.x", `{"name":"`+name+`","subjects":["`+name+`"],"storage":"`+storage+`"}`)
					}
					r.read(1)
					one := func(to string) string {
						return "PUB " + to + " in.x " + itoa(size) + "\r\n" + strings.Repeat("x", size) + "\r\n"
					}
					if together {
						r.send(1, strings.Repeat(one("A")+one("B"), messages/2))
					} else {
						for range messages / 2 {
							r.send(1, one("A"))
							r.send(1, one("B"))
						}
					}
					got := r.read(1)
					if stored, refused := strings.Count(got, `"seq":`)-strings.Count(got, `"seq":0`), strings.Count(got, c.code); stored != c.stored || refused != messages-stored {
						t.Errorf("%d stored, %d refused: %.300s", stored, refused, got)
					}
					r.pub(1, "$JS.API.STREAM.PURGE.A", "in.x", "")
					r.read(1)
					r.send(1, one("B"))
					if got := r.read(1); strings.Contains(got, "error") {
						t.Errorf("after a purge: %s", got)
					}
				})
			}
		}
	}
}

// TestStorageLimitsOutliveRestartsAndFollowReloads lowers and raises the limit of an account that holds messages. A message
// that is stored already is answered as a duplicate whatever the limit.
func TestStorageLimitsOutliveRestartsAndFollowReloads(t *testing.T) {
	r := newRig(t, func(config *engine.Config) { config.JetStream.Limits.Account.MaxStore = 5000 })
	connect := func() {
		r.open(1, `"headers":true`)
		r.send(1, "SUB in.> 1\r\n")
	}
	publish := func(want string) {
		t.Helper()
		r.pub(1, "S", "in.x", strings.Repeat("x", 1000))
		if got := r.read(1); !strings.Contains(got, want) {
			t.Fatalf("published: %s, want %s", got, want)
		}
	}
	limit := func(bytes int64) {
		l := jsapi.Unlimited()
		l.MaxStore = bytes
		r.node.Step(event.Input{Kind: event.Reloaded, Reload: &event.Reload{
			ControlLineBytes: 4096, PayloadBytes: 1 << 20, PendingBytes: 64 << 20, Connections: 100,
			PingIntervalNanos: 120e9, PingsOut: 2, AuthTimeoutNanos: 2e9, Storage: map[string]*jsapi.AccountLimits{"$G": &l},
		}})
		r.settle()
		r.read(1)
	}
	connect()
	r.pub(1, "$JS.API.STREAM.CREATE.S", "in.x", `{"name":"S"}`)
	r.read(1)
	const twice = "HPUB S in.x 31 32\r\nNATS/1.0\r\nNats-Msg-Id: a\r\n\r\nx\r\n"
	r.send(1, strings.Replace(twice, "31 32", itoa(len("NATS/1.0\r\nNats-Msg-Id: a\r\n\r\n"))+" "+itoa(len("NATS/1.0\r\nNats-Msg-Id: a\r\n\r\nx")), 1))
	for range 4 {
		publish(`"seq":`)
	}
	publish("10002")
	r.send(1, strings.Replace(twice, "31 32", itoa(len("NATS/1.0\r\nNats-Msg-Id: a\r\n\r\n"))+" "+itoa(len("NATS/1.0\r\nNats-Msg-Id: a\r\n\r\nx")), 1))
	if got := r.read(1); !strings.Contains(got, `"duplicate": true`) {
		t.Errorf("repeated: %s", got)
	}
	r.restart()
	connect()
	publish("10002")
	limit(20_000)
	publish(`"seq":6`)
	limit(2000)
	publish("10002")
	limit(-1)
	publish(`"seq":7`)
}
