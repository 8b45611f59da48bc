package monitor

import (
	"testing"

	"weir/spec/jsonfields"
	"weir/spec/natsserver"
)

// Features that this server lacks, and so does not report.
const (
	noGateways   = "there are no gateways"
	noLeafNodes  = "there are no leaf nodes"
	noOCSP       = "OCSP is refused"
	noProxies    = "the PROXY protocol is refused"
	noRoutePool  = "servers are connected by one connection, which carries all accounts and has no permissions"
	noAlgorithms = "weir reports no algorithms"
	noOption     = "the option is refused"
	noResponses  = "open responses are not listed: their subjects are secrets"
	byKind       = "accstatz divides the traffic by the kind of connection"
	inVarz       = "it is in varz"
)

// flatVarz has the JSON members of varz, which encodes itself.
type flatVarz struct {
	varzOptions
	varzProcess
	varzTraffic
	varzStatus
}

// TestMonitoringHasAllMembers compares the types of monitoring with those of the reference server. known are the members that this
// server does not have, and why.
func TestMonitoringHasAllMembers(t *testing.T) {
	members := natsserver.MonitoringMembers(t)
	for _, pair := range []struct {
		want  string
		got   any
		known map[string]string
	}{
		{want: "Varz", got: flatVarz{}, known: map[string]string{
			"gateway": noGateways, "leaf": noLeafNodes, "mqtt.tls_ocsp_peer_verify": noOCSP,
			"ocsp_peer_cache": noOCSP, "tls_ocsp_peer_verify": noOCSP,
			"websocket.tls_ocsp_peer_verify": noOCSP, "proxies": noProxies,
			"allowed_algorithms": noAlgorithms, "key_algorithms": noAlgorithms,
			"websocket.tls_pinned_certs": noOption, "write_timeout": noOption, "cluster.write_timeout": noOption,
			"jetstream.config.compress_ok": "it belongs to the servers among themselves",
			"jetstream.meta.rescue":        "a rescue ends with its request",
			"ip":                           "it is deprecated: host says the same", "gomemlimit": "the operator set it in the environment, and sees it there",
		}},
		{want: "Connz", got: connz{}, known: map[string]string{
			"connections.proxy": noProxies,
		}},
		{want: "Routez", got: routez{}, known: map[string]string{
			"import": noRoutePool, "export": noRoutePool, "routes.import": noRoutePool, "routes.export": noRoutePool, "routes.account": noRoutePool,
		}},
		{want: "Subsz", got: subsz{}},
		{want: "Gatewayz", got: gatewayz{}, known: map[string]string{
			"name": noGateways, "host": noGateways, "port": noGateways, "inbound_gateways": noGateways, "outbound_gateways": noGateways,
		}},
		{want: "Leafz", got: leafz{}, known: map[string]string{"leafs": noLeafNodes}},
		{want: "AccountStatz", got: accstatz{}},
		{want: "Accountz", got: accountz{}, known: map[string]string{
			"account_detail.validation_result_jwt": "invalid JWTs are rejected", "account_detail.exports.revoked_activations": "they are in decoded_jwt",
			"account_detail.responses": noResponses, "account_detail.imports.m1": noResponses, "account_detail.imports.tracking_header": noResponses,
		}},
		{want: "JSInfo", got: jsz{}, known: map[string]string{
			"config.compress_ok":  "it belongs to the servers among themselves",
			"meta_cluster.rescue": "a rescue ends with its request",
			"account_details.stream_detail.direct_consumer_detail": "mirrors and sources copy without consumers",
		}},
		{want: "HealthStatus", got: healthz{}, known: map[string]string{"status_code": "it is the status of the HTTP response"}},
		{want: "ServerStats", got: statsz{}, known: map[string]string{
			"gateways": noGateways, "gomemlimit": "the operator set it in the environment, and sees it there",
			"jetstream.config.compress_ok": "it belongs to the servers among themselves",
			"jetstream.meta.rescue":        "a rescue ends with its request",
			"slow_consumer_stats":          inVarz, "stale_connection_stats": inVarz, "stale_connections": inVarz, "stalled_clients": inVarz,
			"sent.gateways": byKind, "sent.routes": byKind, "sent.leafs": byKind, "received.gateways": byKind, "received.routes": byKind,
			"received.leafs": byKind, "sent_to_clients.gateways": byKind, "sent_to_clients.routes": byKind, "sent_to_clients.leafs": byKind,
			"received_from_clients.gateways": byKind, "received_from_clients.routes": byKind, "received_from_clients.leafs": byKind,
			"routes.sent.gateways": byKind, "routes.sent.routes": byKind, "routes.sent.leafs": byKind,
			"routes.received.gateways": byKind, "routes.received.routes": byKind, "routes.received.leafs": byKind,
		}},
	} {
		t.Run(pair.want, func(t *testing.T) {
			if len(members[pair.want]) == 0 {
				t.Fatal("the launcher of nats-server does not list this type")
			}
			missing, stale := jsonfields.MissingPaths(members[pair.want], pair.got, pair.known)
			for _, path := range missing {
				t.Errorf("%T has no member %s", pair.got, path)
			}
			for _, path := range stale {
				t.Errorf("%T has the member %s: the table does not have to explain it", pair.got, path)
			}
		})
	}
}
