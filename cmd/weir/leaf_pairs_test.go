//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nkeys"

	"weir/cmd/internal/servertest/drill"
	"weir/spec/gate"
	"weir/spec/soak"
)

const (
	anyPort   = `listen: "127.0.0.1:-1"`
	hubConfig = `leafnodes { ` + anyPort + `, %s }` + "\n"
	// spokeConfig takes the credentials of the URL, the port, and more options of the remote.
	spokeConfig = `leafnodes { reconnect: "20ms", remotes: [ { url: "nats://%s127.0.0.1:%d", %s } ] }` + "\n"
)

func TestLeafCompression(t *testing.T) {
	gate.Only(t, "starts several pairs of servers")

	const autoBetter = `{ mode: s2_auto, rtt_thresholds: ["0s", "0s", "1h"] }`
	inAllPairs(t, func(t *testing.T, weirHub, weirSpoke bool) {
		for _, c := range []struct{ hub, spoke, atHub, atSpoke string }{
			{"s2_fast", "s2_best", "s2_fast", "s2_best"}, {"accept", autoBetter, "s2_fast", "s2_better"},
			{"s2_better", "accept", "s2_better", "s2_better"}, {"accept", "accept", "off", "off"},
			{"off", "s2_fast", "off", "off"}, {"on", "off", "off", "off"},
		} {
			hub := startLeafServer(t, weirHub, hubConfig, "compression: "+c.hub)
			spoke := startLeafServer(t, weirSpoke, spokeConfig, "", hub.port("leaf"), "compression: "+c.spoke)
			exchange(t, hub.client(""), spoke.client(""))
			if h, s := hub.links(1)[0], spoke.links(1)[0]; h.Compression != c.atHub || s.Compression != c.atSpoke || h.IsSpoke || !s.IsSpoke {
				t.Errorf("%+v: the hub shows %+v, the spoke %+v", c, h, s)
			}
		}
	})
}

// tunnelProxy is an HTTP proxy for CONNECT with the credentials p:q. It leads to the loopback whatever host is asked for.
func tunnelProxy(w http.ResponseWriter, r *http.Request) {
	far, err := net.Dial("tcp", "127.0.0.1:"+r.URL.Port())
	if err != nil || r.Header.Get("Proxy-Authorization") != "Basic cDpx" {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	near, _, _ := http.NewResponseController(w).Hijack()
	defer far.Close()
	defer near.Close()
	_, _ = io.WriteString(near, "HTTP/1.1 200 OK\r\n\r\n")
	go func() { _, _ = io.Copy(far, near) }()
	_, _ = io.Copy(near, far)
}

func TestLeafTransportsAndCredentials(t *testing.T) {
	gate.Only(t, "starts several pairs of servers")

	ca, key := newAuthority(t, t.TempDir()), newIdentity(t, nkeys.CreateUser)
	ca.server("s")
	files := fmt.Sprintf("cert_file: %q, key_file: %q, ca_file: %q, timeout: 20", ca.file("s", "pem"), ca.file("s", "key"), ca.file("ca", "pem"))
	secure, first := "tls { "+files+" }", "tls { handshake_first: true, "+files+" }"
	proxy := httptest.NewServer(http.HandlerFunc(tunnelProxy))
	defer proxy.Close()
	inAllPairs(t, func(t *testing.T, weirHub, weirSpoke bool) {
		for _, c := range []struct{ name, leaf, web, url, remote string }{
			{"mapped certificate", `authorization { users: [{ user: "CN=s" }] }, tls { verify_and_map: true, ` + files + ` }`, "", "tls://127.0.0.1", secure},
			{"handshake first", first, "", "tls://127.0.0.1", first},
			{"nkey", "authorization { nkey: " + key.public + " }", "", "nats://127.0.0.1", "nkey: " + key.seed},
			{"proxy", "", "no_tls: true", "ws://127.0.0.2", fmt.Sprintf("proxy { url: %q, username: p, password: q }", proxy.URL)},
			{"deflate", "", "no_tls: true, compression: true", "ws://127.0.0.1", "ws_compression: true"},
			{"wss", "authorization { user: u, password: p }", secure, "wss://u:p@127.0.0.1", "ws_no_masking: true, ws_compression: true, " + secure},
		} {
			t.Run(c.name, func(t *testing.T) {
				section, web := "leaf", ""
				if c.web != "" {
					section, web = "websocket", "websocket { "+anyPort+", "+c.web+" }"
				}
				hub := startLeafServer(t, weirHub, hubConfig+web, c.leaf)
				spoke := startLeafServer(t, weirSpoke, `leafnodes { remotes: [{ url: "%s:%d", %s }] }`, c.url, hub.port(section), c.remote)
				exchange(t, hub.client(""), spoke.client(""))
				if h, s := hub.links(1)[0], spoke.links(1)[0]; h.Websocket != (c.web != "") || s.Websocket != h.Websocket {
					t.Errorf("the hub shows %+v, the spoke %+v", h, s)
				}
			})
		}
	})
}

func TestLeafDenyListsAndPermissions(t *testing.T) {
	gate.Only(t, "starts several pairs of servers")

	inAllPairs(t, func(t *testing.T, weirHub, weirSpoke bool) {
		hub := startLeafServer(t, weirHub, hubConfig+`authorization { users: [{ user: c, password: c }, { user: l, password: l, permissions {
			publish: ["up.ok", "up.denied", "_INBOX.>"], subscribe: ["down.ok", "down.denied", "_INBOX.>"] } }] }`, "")
		spoke := startLeafServer(t, weirSpoke, spokeConfig, "l:l@", hub.port("leaf"), "deny_exports: up.denied, deny_imports: down.denied")
		h, s := hub.client("c"), spoke.client("")
		up, down := must(h.SubscribeSync("up.*"))(t), must(s.SubscribeSync("down.*"))(t)
		barrier(t, h, s)
		for _, name := range []string{"denied", "forbidden", "ok"} {
			noError(t, errors.Join(s.Publish("up."+name, nil), h.Publish("down."+name, nil)))
		}
		barrier(t, h, s)
		if got := fmt.Sprint(drainSubjects(t, up), drainSubjects(t, down)); got != "[up.ok] [down.ok]" {
			t.Errorf("%s crossed the link", got)
		}
	})
}

func TestLeafReachesMappingsImportsAndSystemAccount(t *testing.T) {
	gate.Only(t, "starts several pairs of servers")

	const system = "S { users: [{ user: s, password: s }] } }\nsystem_account: S\n"
	inAllPairs(t, func(t *testing.T, weirHub, weirSpoke bool) {
		hub := startLeafServer(t, weirHub, hubConfig+`accounts {
			A { users: [{ user: a, password: a }], mappings { old: new }, imports: [{ service: { account: B, subject: help } }] }
			B { users: [{ user: b, password: b }], exports: [{ service: help }] }, `+system, "")
		spoke := startLeafServer(t, weirSpoke, `accounts { A { users: [{ user: a, password: a }] }, `+system+`leafnodes { remotes: [
			{ url: "nats://a:a@127.0.0.1:%d", account: A }, { url: "nats://s:s@127.0.0.1:%[1]d", account: S } ] }`, hub.port("leaf"))
		a, b, far := hub.client("a"), hub.client("b"), spoke.client("a")
		must(a.QueueSubscribe("new", "q", func(m *nats.Msg) { _ = m.Respond(nil) }))(t)
		must(b.QueueSubscribe("help", "q", func(m *nats.Msg) { _ = m.Respond(nil) }))(t)
		noError(t, b.FlushTimeout(patience))
		traces := must(far.SubscribeSync("traces"))(t)
		barrier(t, a, far)
		must(far.Request("help", nil, patience))(t)
		must(far.RequestMsg(&nats.Msg{Subject: "old", Header: nats.Header{"Nats-Trace-Dest": {"traces"}}}, patience))(t)
		must(traces.NextMsg(patience))(t)
		must(traces.NextMsg(patience))(t) // one report from each server
		operator := hub.client("s")
		barrier(t, operator, spoke.client("s"))
		must(operator.Request("$SYS.REQ.SERVER."+far.ConnectedServerId()+".VARZ", nil, patience))(t)
	})
}

// startLeafCluster starts a cluster with one server for each of the configurations.
func startLeafCluster(t *testing.T, weir bool, name string, configs ...string) (servers []*leafServer) {
	routes := ""
	for _, text := range configs {
		servers = append(servers, startLeafServer(t, weir, "cluster { name: %s, pool_size: -1, %s, routes: [%s] }\n%s", name, anyPort, routes, text))
		routes = fmt.Sprintf(`"nats://127.0.0.1:%d"`, servers[0].port("cluster"))
	}
	return servers
}

// TestLeafClusters links each server of a spoke cluster to another server of a hub cluster. Then one of these fails, and its spoke
// moves to the other one, of which it has only heard from the hub.
func TestLeafClusters(t *testing.T) {
	soak.Only(t, soak.Elections)
	inAllPairs(t, func(t *testing.T, weirHub, weirSpoke bool) {
		hubs := startLeafCluster(t, weirHub, "H", fmt.Sprintf(hubConfig, ""), fmt.Sprintf(hubConfig, ""))
		remote := func(i int) string { return fmt.Sprintf(spokeConfig, "", hubs[i].port("leaf"), "") }
		var clients []*nats.Conn
		for _, s := range append(hubs, startLeafCluster(t, weirSpoke, "S", remote(0), remote(1))...) {
			clients = append(clients, s.client(""))
		}
		checkEachOnce(t, "before", clients)
		hubs[0].stop()
		hubs[1].links(2)
		checkEachOnce(t, "after", clients[1:])
	})
}

// checkEachOnce publishes from every client to a subscription of every client, and to a queue group for every subset of them.
func checkEachOnce(t *testing.T, name string, clients []*nats.Conn) {
	t.Helper()
	receivers := map[string][]*nats.Subscription{}
	for i, nc := range clients {
		receivers[fmt.Sprint("client ", i)] = []*nats.Subscription{must(nc.SubscribeSync(name + ".*"))(t)}
		for subset := range 1 << len(clients) {
			if group := fmt.Sprintf("group%04b", subset); subset>>i&1 != 0 {
				receivers[group] = append(receivers[group], must(nc.QueueSubscribeSync(name+".*", group))(t))
			}
		}
	}
	barrier(t, clients...)
	var want []string
	for i, nc := range clients {
		want = append(want, fmt.Sprint(name, ".", i))
		noError(t, nc.Publish(want[i], nil))
	}
	barrier(t, clients...)
	for receiver, subs := range receivers {
		var got []string
		for _, sub := range subs {
			got = append(got, drainSubjects(t, sub)...)
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("%s got %v", receiver, got)
		}
	}
}

func TestLeafJetStreamByDomain(t *testing.T) {
	gate.Only(t, "starts several pairs of servers")

	inAllPairs(t, func(t *testing.T, weirHub, weirSpoke bool) {
		hub := startLeafServer(t, weirHub, hubConfig+"jetstream { domain: hub }", "")
		spoke := startLeafServer(t, weirSpoke, spokeConfig+"jetstream { domain: spoke }", "", hub.port("leaf"), "")
		h, s := hub.client(""), spoke.client("")
		barrier(t, h, s)
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		for domain, nc := range map[string]*nats.Conn{"hub": s, "spoke": h} {
			far, near := must(jetstream.NewWithDomain(nc, domain))(t), must(jetstream.New(nc, jetstream.WithDefaultTimeout(patience)))(t)
			stream := must(far.CreateStream(ctx, jetstream.StreamConfig{Name: domain}))(t)
			must(far.Publish(ctx, domain, nil))(t)
			mirror := must(near.CreateStream(ctx, jetstream.StreamConfig{Name: "M", Mirror: &jetstream.StreamSource{Name: domain, Domain: domain}}))(t)
			for _, from := range []jetstream.Stream{stream, mirror} {
				m := must(must(from.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "C"}))(t).Next())(t)
				if noError(t, m.DoubleAck(ctx)); m.Subject() != domain {
					t.Errorf("the message has the subject %q", m.Subject())
				}
			}
			bucket := must(far.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: domain}))(t)
			must(bucket.PutString(ctx, "key", "value"))(t)
			if keys := must(bucket.Keys(ctx))(t); len(keys) != 1 {
				t.Errorf("the bucket has the keys %v", keys)
			}
		}
	})
}

func TestLeafIsolationAndReversedRoles(t *testing.T) {
	gate.Only(t, "starts several pairs of servers")

	inAllPairs(t, func(t *testing.T, weirHub, weirSpoke bool) {
		hub := startLeafServer(t, weirHub, hubConfig, "")
		isolated := startLeafServer(t, weirSpoke, spokeConfig, "", hub.port("leaf"), "request_isolation: true")
		reversed := startLeafServer(t, weirSpoke, spokeConfig, "", hub.port("leaf"), "hub: true")
		h, r := hub.client(""), reversed.client("")
		must(h.SubscribeSync("seen"))(t)
		must(r.SubscribeSync("unseen"))(t)
		exchange(t, h, r)
		barrier(t, h, isolated.client(""))
		if subs := isolated.links(1)[0].Subs; !slices.Contains(subs, "seen") || slices.Contains(subs, "unseen") {
			t.Errorf("the isolated leaf node knows of %v", subs)
		}
		if both := hub.links(2); reversed.links(1)[0].IsSpoke || both[0].IsSpoke == both[1].IsSpoke {
			t.Error("hub: true does not reverse the roles")
		}
	})
}

func TestLeafRefusals(t *testing.T) {
	gate.Only(t, "starts several pairs of servers")

	for _, c := range []struct{ hub, spoke, line string }{
		{fmt.Sprintf(hubConfig, `min_version: "99.0.0"`), "", "minimum version required"},
		{fmt.Sprintf(hubConfig, "authorization { user: u, password: p }"), "", "Authorization Violation"},
		{fmt.Sprintf(hubConfig, "authorization { account: A }") + "accounts { A { limits { max_leafnodes: 0 } } }", "", "maximum account"},
		{fmt.Sprintf(hubConfig, "") + "cluster { name: C, " + anyPort + " }", "cluster { name: C, " + anyPort + " }", "same cluster name"},
	} {
		for _, weirHub := range []bool{true, false} {
			hub := startLeafServer(t, weirHub, "%s", c.hub)
			spoke := startLeafServer(t, true, spokeConfig+c.spoke, "", hub.port("leaf"), "")
			if spoke.weir.await("Leafnode connection closed"); weirHub {
				spoke.weir.await(c.line)
			}
			spoke.stop()
		}
	}
}

// TestLeafLoopIsRefused closes a triangle. Any of the three servers may be the first to notice.
func TestLeafLoopIsRefused(t *testing.T) {
	gate.Only(t, "starts several pairs of servers")

	for _, weirMiddle := range []bool{true, false} {
		const remote = `{ url: "nats://127.0.0.1:%d" }`
		top := startLeafServer(t, true, hubConfig, "")
		middle := startLeafServer(t, weirMiddle, hubConfig, fmt.Sprintf("remotes: ["+remote+"]", top.port("leaf")))
		bottom := startLeafServer(t, true, "leafnodes { remotes: ["+remote+", "+remote+"] }", top.port("leaf"), middle.port("leaf"))
		awaitCondition(t, func(context.Context) error {
			if !strings.Contains(top.log()+middle.log()+bottom.log(), "Loop detected") {
				return errors.New("no server reports the loop")
			}
			return nil
		})
	}
}

func TestLeafReload(t *testing.T) {
	gate.Only(t, "starts several pairs of servers")

	const users = "authorization { users: [{ user: c, password: c }] }\n"
	hub, spoke := startLeafServer(t, true, hubConfig, ""), startLeafServer(t, true, users)
	h, s := hub.client(""), spoke.client("c")
	early := must(s.SubscribeSync("early"))(t)
	noError(t, s.FlushTimeout(patience))
	remote := fmt.Sprintf(spokeConfig, "", hub.port("leaf"), "")
	spoke.weir.reload(spoke.file, users+remote, "Reloaded: leafnodes")
	barrier(t, h, s)
	noError(t, h.Publish("early", nil))
	must(early.NextMsg(patience))(t)

	id, moreUsers := spoke.links(1)[0].ID, strings.Replace(users, "]", ", { user: d, password: d }]", 1)
	spoke.weir.reload(spoke.file, moreUsers+remote, "Reloaded: authorization users")
	if barrier(t, h, s); spoke.links(1)[0].ID != id {
		t.Error("a change of the spoke's own users has closed its link")
	}
	hub.weir.reload(hub.file, fmt.Sprintf(hubConfig, "compression: s2_best"), "Reloaded: leafnodes")
	if barrier(t, h, s); hub.links(1)[0].Compression != "s2_best" {
		t.Error("the compression has not changed")
	}
	hub.weir.reload(hub.file, fmt.Sprintf(hubConfig, "compression: s2_best, authorization { user: u, password: p }"), "Reloaded: leafnode users")
	hub.links(0)
	spoke.weir.reload(spoke.file, users+fmt.Sprintf(spokeConfig, "u:p@", hub.port("leaf"), ""), "Reloaded")
	barrier(t, h, s)
	spoke.weir.reload(spoke.file, users+fmt.Sprintf(spokeConfig, "u:p@", hub.port("leaf"), "disabled: true"), "Reloaded")
	hub.links(0)
}

// TestLeafDrill runs a short drill between two clusters. `weir drill leaf` is the long one, with the reference server.
func TestLeafDrill(t *testing.T) {
	soak.Only(t, soak.Elections)
	report, err := drill.Leaf(t.Context(), drill.LeafOptions{
		Options: drill.Options{Binary: os.Args[0], Env: []string{asCommand + "=1"}, Out: t.Output()}, Nodes: 3, Cuts: 1, Duration: time.Second,
	})
	if noError(t, err); !report.OK() {
		t.Error(report)
	}
}
