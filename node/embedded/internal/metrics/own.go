package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"weir/node/monitor"
)

// What only this server knows.
var (
	queuePending   = newFamily("weir_queue_pending", "Entries that wait in a queue of the server", "server_id", "queue")
	queueActive    = newFamily("weir_queue_in_progress", "Entries of the queue that are being worked on", "server_id", "queue")
	busy           = newFamily("weir_busy_seconds_total", "Time that the engine, the log or the store has worked", "server_id", "part")
	limitReached   = newFamily("weir_limit_reached_total", "Times that a limit has refused, dropped or held back something", "server_id", "limit")
	linesDropped   = newFamily("weir_log_lines_dropped_total", "Lines that the server log has lost because it was blocked or failed", "server_id")
	memoryPart     = newFamily("weir_memory_bytes", "Memory that a part of the server holds", "server_id", "part")
	memoryLimit    = newFamily("weir_memory_limit_bytes", "Memory that the server tries to fit into, or 0 without a limit", "server_id")
	memoryRetained = newFamily("weir_memory_retained_bytes", "Measured memory without caches and queues, or 0 without a limit", "server_id")
	mqttClients    = newFamily("weir_mqtt_connections", "MQTT clients that are connected", "server_id")
	recovering     = newFamily("weir_streams_recovering", "Streams that are not served yet after a start", "server_id")
	writable       = newFamily("weir_storage_writable", "0 while the storage takes no changes, because it is full or has failed", "server_id")
	stalled        = newFamily("weir_disk_stalled_seconds", "How long the disk has not responded, or 0 if it has not stalled", "server_id")
	syncs          = newFamily("weir_log_sync_seconds", "Time to write entries to the log and to sync it", "server_id")
	commits        = newFamily("weir_commit_seconds", "Time from the proposal of an entry until a majority has synced it and it is applied",
		"server_id")
)

// The MQTT state of an account, from the server that leads it.
var (
	mqttSessions      = newFamily("weir_mqtt_sessions", "MQTT sessions, with or without a connection", "server_id", "account")
	mqttSubscriptions = newFamily("weir_mqtt_subscriptions", "Filters of MQTT sessions", "server_id", "account")
	mqttQueued        = newFamily("weir_mqtt_queued_messages", "Messages that wait for an MQTT session and are not in flight", "server_id", "account")
	mqttDropped       = newFamily("weir_mqtt_dropped_messages", "Messages that an MQTT session has lost to limits", "server_id", "account", "session")
	mqttRetained      = newFamily("weir_mqtt_retained_messages", "Retained MQTT messages", "server_id", "account")
)

func collectOwn(id string, s *monitor.Snapshot, out chan<- prometheus.Metric) {
	for _, q := range s.Queues {
		queuePending.emit(out, number(q.Pending), id, q.Name)
		queueActive.emit(out, number(q.InProgress), id, q.Name)
	}
	for _, l := range s.Limits {
		out <- prometheus.MustNewConstMetric(limitReached.desc, prometheus.CounterValue, number(l.Count), id, l.Name)
	}
	out <- prometheus.MustNewConstMetric(linesDropped.desc, prometheus.CounterValue, number(s.LogLinesDropped), id)
	busy.seconds(out, s.Busy.EngineNanos, id, "engine")
	busy.seconds(out, s.Busy.LogNanos, id, "log")
	busy.seconds(out, s.Busy.StoreNanos, id, "store")
	memoryLimit.emit(out, number(s.MemoryLimit), id)
	memoryRetained.emit(out, number(s.MemoryRetained), id)
	for _, part := range s.Memory {
		memoryPart.emit(out, number(part.Bytes), id, part.Name)
	}
	mqttClients.emit(out, number(s.Traffic.MQTTConnections), id)
	for _, l := range s.MQTTLosses {
		mqttDropped.emit(out, number(l.Messages), id, l.Account, l.Session)
	}
	for _, m := range s.MQTT {
		mqttSessions.emit(out, number(m.Sessions), id, m.Account)
		mqttSubscriptions.emit(out, number(m.Subscriptions), id, m.Account)
		mqttQueued.emit(out, number(m.Queued), id, m.Account)
		mqttRetained.emit(out, number(m.Retained), id, m.Account)
	}
	if s.JetStream == nil {
		return
	}
	recovering.emit(out, number(s.JetStream.Recovering), id)
	takes := 1.0
	if s.JetStream.Failure != "" {
		takes = 0
	}
	writable.emit(out, takes, id)
	stalled.emit(out, float64(s.JetStream.StallNanos)/1e9, id)
	syncs.histogram(out, &s.Syncs, id)
	commits.histogram(out, &s.Commits, id)
}

// seconds writes a counter of time.
func (f family) seconds(out chan<- prometheus.Metric, nanos int64, labels ...string) {
	out <- prometheus.MustNewConstMetric(f.desc, prometheus.CounterValue, float64(nanos)/1e9, labels...)
}

// histogram writes times in seconds.
func (f family) histogram(out chan<- prometheus.Metric, t *monitor.Histogram, labels ...string) {
	buckets, count := make(map[float64]uint64, len(monitor.HistogramBounds)), uint64(0)
	for i, bound := range monitor.HistogramBounds {
		count += t.Counts[i]
		buckets[float64(bound)/1e9] = count
	}
	count += t.Counts[len(t.Counts)-1]
	out <- prometheus.MustNewConstHistogram(f.desc, count, float64(t.SumNanos)/1e9, buckets, labels...)
}
