package console

import (
	"time"

	"weir/model/jsapi"
	"weir/node/monitor"
)

// Server describes one server. Counters run from its start.
type Server struct {
	Name    string `json:"name"`
	Release string `json:"release,omitempty"`
	// Status is "ok", "trouble" for a server with a problem of its own, "down", or "silent" for a server that is connected and sent no
	// Report. If its /healthz fails, it is "waiting" where the cause lies with other servers, and otherwise "unavailable".
	Status string `json:"status"`
	// WhyUnhealthy is the reason for which its /healthz fails.
	WhyUnhealthy string `json:"why_unhealthy,omitempty"`
	LeadsCatalog bool   `json:"leads_catalog,omitempty"`
	Clients      int    `json:"clients"`
	// MQTTClients are those of Clients that speak MQTT.
	MQTTClients int    `json:"mqtt_clients,omitempty"`
	Replicas    int    `json:"replicas"`
	Leaders     int    `json:"leaders"`
	StoredBytes uint64 `json:"stored_bytes"`
	// FreeBytes is the free space on the volume of the data directory; -1 if unknown.
	FreeBytes   int64 `json:"free_bytes"`
	MemoryBytes int64 `json:"memory_bytes"`
	AtMillis    int64 `json:"at_ms"`
	// Published counts the messages from clients, without acks, pulls and other requests to the server.
	Published uint64 `json:"published"`
	Syncs     uint64 `json:"syncs"`
	SyncNanos int64  `json:"sync_ns"`
	// Started is 0 for a release whose reports have only streams and consumers.
	Started jsapi.Time `json:"started,omitempty"`
	// Console is the URL of its console, if it has one: in a Report where it listens, and on a page where a browser may reach it.
	Console string `json:"console,omitempty"`
}

// serverCounters returns the figures that every snapshot has.
func serverCounters(snapshot *monitor.Snapshot) Server {
	s := Server{
		Clients: snapshot.Traffic.OpenConnections, MQTTClients: snapshot.Traffic.MQTTConnections,
		AtMillis: snapshot.NowNanos / 1e6, SyncNanos: snapshot.Syncs.SumNanos,
	}
	for i := range snapshot.Tenants {
		s.Clients -= snapshot.Tenants[i].Leafs
		s.Published += snapshot.Tenants[i].Published
	}
	for _, n := range snapshot.Syncs.Counts {
		s.Syncs += n
	}
	return s
}

func describeServer(server *monitor.Server, snapshot *monitor.Snapshot, freeBytes func(dir string) (int64, error)) Server {
	s := serverCounters(snapshot)
	s.Name, s.Release, s.Status = server.Name, server.Release, "ok"
	s.Started, s.MemoryBytes, s.FreeBytes = jsapi.Time(server.StartNanos), server.MemoryBytes, -1
	s.Console = listeningAt(server.HTTP)

	j := snapshot.JetStream
	if j == nil {
		return s
	}
	s.Replicas, s.Leaders, s.StoredBytes = j.Streams, j.StreamsLed, j.Storage
	s.LeadsCatalog = snapshot.Cluster != nil && snapshot.Cluster.Meta != nil && snapshot.Cluster.Meta.Leading
	if j.Stall != "" {
		return s // a disk that hangs would hang the page that has to say so
	}
	if free, err := freeBytes(j.StoreDir); err == nil {
		s.FreeBytes = free
	}
	return s
}

// addHealth lets a failed health check override the status.
func (s *Server) addHealth(health monitor.Health) {
	s.WhyUnhealthy = clip(health.Reason)
	switch {
	case health.Waiting:
		s.Status = "waiting"
	case health.Reason != "":
		s.Status = "unavailable"
	}
}

func serverDetail(server *monitor.Server, snapshot *monitor.Snapshot) *Detail {
	config := map[string]any{
		"host": server.Host, "port": server.Port, "server_tags": server.Tags, "system_account": server.SystemAccount,
		"auth_required": server.AuthRequired, "tls_required": server.TLSRequired, "max_payload": server.MaxPayload,
		"max_pending": server.MaxPending, "ping_interval": server.PingIntervalNanos, "write_deadline": server.WriteDeadlineNanos,
		"cluster.name": server.Cluster.Name, "cluster.routes": server.Cluster.URLs,
	}
	ports := map[string]int{"cluster": server.Cluster.Port, "leafnodes": server.Leaf.Port, "mqtt": server.MQTT.Port, "websocket": server.WebSocket.Port}
	for block, port := range ports {
		if port != 0 {
			config[block+".port"] = port
		}
	}

	state := map[string]any{
		"server_id": server.ID, "cluster_version": snapshot.Versions.Active, "config_load_time": jsapi.Time(server.ConfigNanos),
		"cores": server.Cores, "cpu_percent": server.CPU, "subscriptions": snapshot.Subscriptions.Count,
		"slow_consumers": snapshot.Traffic.SlowConsumers,
	}
	if snapshot.Cluster != nil {
		for name, peer := range snapshot.Cluster.Peers {
			state["round trip to "+name] = time.Duration(peer.RTTNanos).Round(time.Microsecond).String()
		}
	}

	limits := []Limit{{"Clients", "max_connections", uint64(max(serverCounters(snapshot).Clients, 0)), positive(server.MaxConnections), ""}}
	if j := snapshot.JetStream; j != nil {
		config["jetstream.store_dir"], config["jetstream.domain"] = j.StoreDir, j.Domain
		if j.SyncIntervalNanos != 0 {
			config["jetstream.unsafe_ack_before_sync"] = time.Duration(j.SyncIntervalNanos).String()
		}
		limits = append(limits,
			Limit{"File storage", "max_file_store", j.Storage, j.MaxStorage, inBytes},
			Limit{"Memory storage", "max_memory_store", j.Memory, j.MaxMemory, inBytes},
			Limit{"File storage reserved by streams", "max_file_store", j.ReservedStorage, j.MaxStorage, inBytes})
	}
	return &Detail{Config: document(config), State: document(state), Limits: limits, Commands: serverCommands(server)}
}
