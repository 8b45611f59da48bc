package backup

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"weir/model/mqtt"
	"weir/node/admin/connect"
	"weir/node/admin/importer"
	"weir/node/admin/points"
	"weir/sim/weirtest"
)

// hubOfShop describes a hub with the site "shop". The users "listed" and "denied" may not read the stream of the MQTT sessions.
func hubOfShop(t *testing.T) []weirtest.Option {
	file := filepath.Join(t.TempDir(), "hub.conf")
	check(os.WriteFile(file, []byte(`
		jetstream { domain: hub }
		mqtt { port: 1883 }
		leafnodes { port: 7422 }
		no_auth_user: admin
		authorization { users: [
			{user: admin, password: p}
			{user: listed, password: p, permissions: {subscribe: ["_INBOX.>", "orders.>"]}}
			{user: denied, password: p, permissions: {subscribe: {deny: "secrets.>"}}}
		] }`), 0o600))
	return []weirtest.Option{weirtest.Config(file), weirtest.Site("shop", ""), weirtest.OnViolation(func(string) {})}
}

// as returns the site with a client that has logged in as a user.
func (s *site) as(user string) *site {
	nc := s.Connect(nats.UserInfo(user, "p"))
	return &site{Cluster: s.Cluster, ctx: s.ctx, nc: nc, client: importer.NewClient(&connect.Conn{Conn: nc})}
}

// queueForShop lets a device of the shop retain a value and subscribe, cuts the link, and queues a command for the device.
func (s *site) queueForShop() {
	shop := &site{Cluster: s.Site("shop")}
	device := shop.device(nil)
	complete(device.Subscribe("secrets/door", 1, nil))
	complete(device.Publish("state", 1, true, "on"))
	device.Disconnect(1000)
	s.Advance(5 * time.Second)
	shop.CutLink()
	s.Advance(time.Second)
	s.publish("$MQTT.msgs.secrets.door", "open")
}

func TestRestrictedUserLeavesOutTheQueuesOfLinks(t *testing.T) {
	for _, user := range []string{"listed", "denied"} {
		for own, add := range map[string]func(*site){
			"session":          func(s *site) { s.device(nil).Disconnect(1000) },
			"retained message": func(s *site) { s.publish("$MQTT.rmsgs.price", "5") },
		} {
			t.Run(user+" "+own, func(t *testing.T) {
				simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
					s.create("ORDERS", `"subjects":["orders.>"]`)
					s.publish("orders.1", "one")
					s.queueForShop()
					if got := s.payloads(mqtt.StreamName); len(got) != 2 {
						t.Fatalf("the hub has %q, want the shop's value and the queued command", got)
					}

					restricted := s.as(user)
					check(restricted.backup(r, 0))
					restricted.expect(t, "$MQTT_weir: is left out", ": 1 stream")

					add(s)
					if err := restricted.backup(r, 0); !errors.Is(err, ErrIncomplete) {
						t.Errorf("a run without the hub's own %s ends with %v", own, err)
					}
					restricted.expect(t, "$MQTT_weir: NOT BACKED UP")
				}, hubOfShop(t)...)
			})
		}
	}
}

func TestUnrestrictedUserSavesTheQueuesOfLinks(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		s.queueForShop()
		check(s.backup(r, 0))
		s.expect(t, ": 1 stream", " 2 messages")
	}, hubOfShop(t)...)
}

func TestWipedHubGetsNoPointAlthoughALinkHasReturned(t *testing.T) {
	for _, user := range []string{"admin", "listed"} {
		t.Run(user, func(t *testing.T) {
			simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
				s.create("ORDERS", `"subjects":["orders.>"]`)
				s.PowerCut(0) // or this server would have the id of the wiped one
				s.Advance(10 * time.Second)
				check(s.backup(r, 0))

				wiped := newSite(t, weirtest.Start(t, append(hubOfShop(t), weirtest.Seed(2))...))
				wiped.queueForShop()
				if err := wiped.as(user).backup(r, 0); !errors.Is(err, errNothingToSave) {
					t.Errorf("the run ends with %v", err)
				}
			})
		})
	}
}
