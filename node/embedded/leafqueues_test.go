package embedded

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"weir/node/auth"
	"weir/spec/gate"
)

// lists waits until a document of the server matches a regular expression.
func (s *testServer) lists(path, pattern string) {
	s.t.Helper()
	converges(s.t, func() string {
		if text := s.get(path); !regexp.MustCompile(pattern).MatchString(text) {
			return fmt.Sprintf("%s does not match %s: %s", path, pattern, text)
		}
		return ""
	})
}

func TestOperatorsSeeTheBacklogOfALink(t *testing.T) {
	gate.Only(t, "starts three servers")

	hub := newTestServer(t, true).start(`server_name: hub, jetstream { store_dir: "@DIR@", domain: hub }` + allPorts)
	remote := fmt.Sprintf(`leafnodes { remotes: [{url: "nats-leaf://%s"}] }`, hub.addresses[auth.LeafNode])
	succeed(t, connect(t, hub.weir), "$JS.API.STREAM.CREATE.READINGS", `{"name":"READINGS","subjects":["readings.>"]}`)

	foreign := newTestServer(t, false).start(remote)
	hub.lists("/leafz", `"mqtt_keeps_nothing": "the other end is nats-server`)
	foreign.stop()

	shop := newTestServer(t, true).start(`jetstream { store_dir: "@DIR@", domain: shop }, mqtt { listen: "127.0.0.1:-1", max_queued: 40 }, ` + remote)
	nc := connect(t, shop.weir)
	publish := func(n int) {
		for range n {
			succeed(t, nc, "$MQTT.msgs.readings.a", "21.5")
		}
	}
	publish(1) // creates the sessions
	shop.shows(map[string]any{"/leafz leafs.mqtt_queue": "$leaf/hub"})
	converges(t, func() string {
		if listed := must(nc.Request("$JS.API.MQTT.SESSION.LIST", nil, patience)); !strings.Contains(string(listed.Data), `"readings/#"`) {
			return "the queue does not know the hub's stream: " + string(listed.Data)
		}
		return ""
	})
	shop.shows(map[string]any{"/leafz mqtt_queues.backlog": 0})

	hub.stop()
	shop.shows(map[string]any{"/leafz mqtt_queues.connected": false})
	publish(9)
	shop.shows(map[string]any{"/leafz mqtt_queues.backlog": 9, "/console/state?view=leafs sessions.queued": 9})
	shop.lists("/metrics", `weir_leaf_backlog_messages\{.*session="\$leaf/hub"\} 9\n`)
	if listed := shop.get("/problemz"); strings.Contains(listed, "leaf_backlog") {
		t.Errorf("a short backlog is a problem: %s", listed)
	}

	publish(1) // a quarter of the bound
	shop.lists("/problemz", `(?s)leaf_backlog.*with a backlog of 10 MQTT messages`)

	publish(33)
	shop.shows(map[string]any{"/leafz mqtt_queues.backlog": 40, "/leafz mqtt_queues.dropped": 3})
	shop.lists("/metrics", `weir_leaf_dropped_messages\{.*\} 3\n`)
	shop.lists("/problemz", `(?s)mqtt_drops.*wait for a leaf connection are dropped`)
	if listed := shop.get("/problemz"); strings.Contains(listed, "mqtt_abandoned") {
		t.Errorf("the queue counts as the session of a device: %s", listed)
	}

	succeed(t, nc, "$JS.API.MQTT.SESSION.DELETE", `{"client_id":"$leaf/hub"}`)
	if listed := shop.get("/leafz"); strings.Contains(listed, "mqtt_queues") {
		t.Errorf("the queue outlives its end: %s", listed)
	}
}

func TestAProblemNamesTheQueueThatASiteHasLeftBehind(t *testing.T) {
	gate.Only(t, "starts three servers")

	const config = `server_name: %[1]s, jetstream { store_dir: "@DIR@", domain: %[1]s }, mqtt { listen: "127.0.0.1:-1" }, leafnodes { %s }`
	hub := newTestServer(t, true).start(fmt.Sprintf(config, "hub", `listen: "127.0.0.1:-1"`))
	atShop := fmt.Sprintf(config, "shop", fmt.Sprintf(`remotes: [{url: "nats-leaf://%s"}]`, hub.addresses[auth.LeafNode]))
	shop := newTestServer(t, true).start(atShop)
	shop.subscriber("till", "prices/#").Disconnect(uint(patience.Milliseconds()))
	nc := connect(t, hub.weir)
	converges(t, func() string {
		if listed := must(nc.Request("$JS.API.MQTT.SESSION.LIST", nil, patience)); !strings.Contains(string(listed.Data), `"prices/#"`) {
			return "the hub does not know the shop's session: " + string(listed.Data)
		}
		return ""
	})
	shop.stop()
	hub.shows(map[string]any{"/leafz mqtt_queues.connected": false})
	succeed(t, nc, "$MQTT.msgs.prices.tea", "2.50")
	if listed := hub.get("/problemz"); strings.Contains(listed, "leaf_backlog") {
		t.Errorf("a short outage is a problem: %s", listed)
	}

	newTestServer(t, true).start(atShop)
	hub.lists("/problemz", `(?s)leaf_backlog.*an empty data directory.*the 1 MQTT message in its former queue`)
}

func TestIsolationStopsWhatWasQueuedBeforeIt(t *testing.T) {
	gate.Only(t, "starts three servers")

	const config = `server_name: %[1]s, jetstream { store_dir: "@DIR@", domain: %[1]s }, mqtt { listen: "127.0.0.1:-1" }, leafnodes { %s }`
	const port = `listen: "127.0.0.1:-1"`
	hub := newTestServer(t, true).start(fmt.Sprintf(config, "hub", port))
	remote := fmt.Sprintf(`remotes: [{url: "nats-leaf://%s"}]`, hub.addresses[auth.LeafNode])
	shop := newTestServer(t, true).start(fmt.Sprintf(config, "shop", remote))
	shop.subscriber("till", "prices/#").Disconnect(uint(patience.Milliseconds()))
	nc := connect(t, hub.weir)
	converges(t, func() string {
		if listed := must(nc.Request("$JS.API.MQTT.SESSION.LIST", nil, patience)); !strings.Contains(string(listed.Data), `"prices/#"`) {
			return "the hub does not know the shop's session: " + string(listed.Data)
		}
		return ""
	})
	shop.stop()
	hub.shows(map[string]any{"/leafz mqtt_queues.connected": false})

	depot := newTestServer(t, true).start(fmt.Sprintf(config, "depot", remote))
	atDepot := connect(t, depot.weir)
	succeed(t, atDepot, "$MQTT.msgs.other", "creates the sessions")
	depot.shows(map[string]any{"/leafz mqtt_queues.connected": true})
	succeed(t, atDepot, "$MQTT.msgs.prices.tea", "depot")
	hub.lists("/metrics", `weir_leaf_backlog_messages\{.*session="\$leaf/shop"\} 1\n`)

	hub.reload(fmt.Sprintf(config, "hub", port+", isolate_leafnode_interest: true"))
	succeed(t, nc, "$MQTT.msgs.prices.tea", "hub")
	shop.start(fmt.Sprintf(config, "shop", remote))
	shop.device(shop.deviceOptions("till").SetCleanSession(false)).expect("prices/tea=hub 1")
}
