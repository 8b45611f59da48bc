package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"weir/node/monitor"
)

// ownMetric describes a metric that only this server has.
type ownMetric struct {
	name, help string
	labels     []string
}

// ownMetrics has all of them. A test writes their help and their labels into docs/metrics.md.
var ownMetrics []ownMetric

// newOwnFamily declares a metric that only this server has. It is for the initialization of package variables.
func newOwnFamily(name, help string, labels ...string) family {
	ownMetrics = append(ownMetrics, ownMetric{name: name, help: help, labels: labels})
	return newFamily(name, help, labels...)
}

// What only this server knows.
var (
	queuePending = newOwnFamily("weir_queue_pending",
		"The number of items that wait in an internal queue. There are queues for writes to the log, for storage operations, for reads of "+
			"messages, and for messages to leaders on other servers.", "server_id", "queue")
	queueActive = newOwnFamily("weir_queue_in_progress",
		"The number of items of an internal queue that are being processed.", "server_id", "queue")
	busy = newOwnFamily("weir_busy_seconds_total",
		"A counter of the time that a part of the server was busy: the engine, the log or the store.", "server_id", "part")
	limitReached = newOwnFamily("weir_limit_reached_total",
		"A counter of the times that each limit was reached.", "server_id", "limit")
	listFallbacks = newOwnFamily("weir_list_fallbacks_total",
		"A counter of the lists and downloads that may not show one moment.", "server_id", "cause")
	permissionViolations = newOwnFamily("weir_permission_violations_total",
		"A counter of the operations that permissions have refused.", "server_id")
	linesDropped = newOwnFamily("weir_log_lines_dropped_total",
		"A counter of the lines that the server's log output has lost, because writing them blocked or failed.", "server_id")
	memoryPart = newOwnFamily("weir_memory_bytes",
		"The memory that each part of the server uses.", "server_id", "part")
	memoryLimit = newOwnFamily("weir_memory_limit_bytes",
		"The server's memory limit, or 0 if it has none.", "server_id")
	memoryRetained = newOwnFamily("weir_memory_retained_bytes",
		"The measured memory without caches and queues, or 0 on a server without a memory limit.", "server_id")
	mqttClients = newOwnFamily("weir_mqtt_connections",
		"The number of connected MQTT clients.", "server_id")
	recovering = newOwnFamily("weir_streams_recovering",
		"The number of streams that the server does not serve yet after a start.", "server_id")
	writable = newOwnFamily("weir_storage_writable",
		"0 while the disk is full or has failed, and otherwise 1.", "server_id")
	stalled = newOwnFamily("weir_disk_stalled_seconds",
		"How long a stalled disk has not responded, or 0 if the disk has not stalled.", "server_id")
	syncs = newOwnFamily("weir_log_sync_seconds",
		"A histogram of the time to write entries to the write-ahead log and fsync them.", "server_id")
	commits = newOwnFamily("weir_commit_seconds",
		"A histogram of the time to commit a write. It runs from the moment at which the leader proposes the write until a majority of "+
			"the replicas has synced it and the server has applied it.", "server_id")
)

// The MQTT state of an account, from the server that leads it.
var (
	mqttSessions = newOwnFamily("weir_mqtt_sessions",
		"The number of MQTT sessions, whether connected or offline.", "server_id", "account")
	mqttSubscriptions = newOwnFamily("weir_mqtt_subscriptions",
		"The number of topic filters in MQTT sessions.", "server_id", "account")
	mqttQueued = newOwnFamily("weir_mqtt_queued_messages",
		"The number of messages that are queued for MQTT sessions, without those that are in flight.", "server_id", "account")
	mqttDropped = newOwnFamily("weir_mqtt_dropped_messages",
		"The number of messages that an MQTT session has lost because of limits. It is reported for the ten sessions of each account that "+
			"have lost the most.", "server_id", "account", "session")
	mqttRetained = newOwnFamily("weir_mqtt_retained_messages",
		"The number of retained MQTT messages.", "server_id", "account")
)

// The MQTT queues of an account's leaf connections, from the same server.
var (
	leafBacklog = newOwnFamily("weir_leaf_backlog_messages",
		"The number of MQTT messages that wait to cross a leaf connection, or that the other side has not confirmed. It is reported also "+
			"while the link is down.", "server_id", "account", "session")
	leafBacklogBytes = newOwnFamily("weir_leaf_backlog_bytes",
		"The size of the messages that weir_leaf_backlog_messages counts.", "server_id", "account", "session")
	leafDropped = newOwnFamily("weir_leaf_dropped_messages",
		"The number of MQTT messages that the queue of a leaf connection has dropped at its bound.", "server_id", "account", "session")
	leafConnected = newOwnFamily("weir_leaf_queue_connected",
		"Whether a link carries the MQTT queue at present (1) or not (0).", "server_id", "account", "session")
)

func collectLeafQueues(id string, queues []monitor.MQTTSession, out chan<- prometheus.Metric) {
	for i := range queues {
		q := &queues[i]
		labels := []string{id, q.Account, q.Name}
		leafBacklog.emit(out, number(q.Backlog()), labels...)
		leafBacklogBytes.emit(out, number(q.QueuedBytes), labels...)
		leafDropped.emit(out, number(q.Dropped), labels...)
		leafConnected.emit(out, oneIf(q.Connected), labels...)
	}
}

func collectOwn(id string, s *monitor.Snapshot, out chan<- prometheus.Metric) {
	for _, q := range s.Queues {
		queuePending.emit(out, number(q.Pending), id, q.Name)
		queueActive.emit(out, number(q.InProgress), id, q.Name)
	}
	for _, l := range s.Limits {
		out <- prometheus.MustNewConstMetric(limitReached.desc, prometheus.CounterValue, number(l.Count), id, l.Name)
	}
	out <- prometheus.MustNewConstMetric(linesDropped.desc, prometheus.CounterValue, number(s.LogLinesDropped), id)
	out <- prometheus.MustNewConstMetric(permissionViolations.desc, prometheus.CounterValue, number(s.PermissionViolations), id)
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
	collectLeafQueues(id, s.LeafQueues, out)
	if s.JetStream == nil {
		return
	}
	for _, f := range s.ListFallbacks {
		out <- prometheus.MustNewConstMetric(listFallbacks.desc, prometheus.CounterValue, number(f.Count), id, f.Name)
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
