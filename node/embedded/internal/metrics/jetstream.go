package metrics

import (
	"math"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"weir/model/jsapi"
	"weir/node/monitor"
)

var (
	serverLabels   = []string{"server_id", "server_name", "cluster", "domain", "meta_leader", "is_meta_leader"}
	accountLabels  = append(slices.Clone(serverLabels), "account", "account_name", "account_id")
	streamLabels   = append(slices.Clone(accountLabels), "stream_name", "stream_leader", "is_stream_leader", "stream_raft_group")
	consumerLabels = append(slices.Clone(streamLabels), "consumer_name", "consumer_leader", "is_consumer_leader", "consumer_desc")
	sourceLabels   = append(slices.Clone(streamLabels), "source_name", "source_api", "source_deliver")
	mirrorLabels   = append(slices.Clone(streamLabels), "mirror_name", "mirror_api", "mirror_deliver")
)

// measure is a metric of a T.
type measure[T any] struct {
	family
	of func(*T) float64
}

var serverMeasures = []measure[monitor.JetStream]{
	{newFamily("jetstream_server_max_memory", "JetStream Max Memory", serverLabels...), func(j *monitor.JetStream) float64 { return number(j.MaxMemory) }},
	{newFamily("jetstream_server_max_storage", "JetStream Max Storage", serverLabels...), func(j *monitor.JetStream) float64 { return number(j.MaxStorage) }},
	{newFamily("jetstream_server_total_streams", "Streams on this server", serverLabels...), func(j *monitor.JetStream) float64 { return number(j.Streams) }},
	{newFamily("jetstream_server_total_consumers", "Consumers on this server", serverLabels...), func(j *monitor.JetStream) float64 { return number(j.Consumers) }},
	{newFamily("jetstream_server_total_messages", "Messages on this server", serverLabels...), func(j *monitor.JetStream) float64 { return number(j.Messages) }},
	{newFamily("jetstream_server_total_message_bytes", "Bytes of them", serverLabels...), func(j *monitor.JetStream) float64 { return number(j.Bytes) }},
}

var accountMeasures = []measure[monitor.Account]{
	{newFamily("jetstream_account_max_memory", "Memory that the account may use, in bytes", accountLabels...), func(a *monitor.Account) float64 { return limit(a.ReservedMemory) }},
	{newFamily("jetstream_account_max_storage", "Storage that the account may use, in bytes", accountLabels...), func(a *monitor.Account) float64 { return limit(a.ReservedStorage) }},
	{newFamily("jetstream_account_memory_used", "Memory that the account uses, in bytes", accountLabels...), func(a *monitor.Account) float64 { return number(a.Memory) }},
	{newFamily("jetstream_account_storage_used", "Storage that the account uses, in bytes", accountLabels...), func(a *monitor.Account) float64 { return number(a.Storage) }},
}

var streamMeasures = []measure[jsapi.StreamInfo]{
	{newFamily("jetstream_stream_total_messages", "Messages of the stream", streamLabels...), func(s *jsapi.StreamInfo) float64 { return number(s.State.Msgs) }},
	{newFamily("jetstream_stream_total_bytes", "Bytes of them", streamLabels...), func(s *jsapi.StreamInfo) float64 { return number(s.State.Bytes) }},
	{newFamily("jetstream_stream_first_seq", "First sequence", streamLabels...), func(s *jsapi.StreamInfo) float64 { return number(s.State.FirstSeq) }},
	{newFamily("jetstream_stream_last_seq", "Last sequence", streamLabels...), func(s *jsapi.StreamInfo) float64 { return number(s.State.LastSeq) }},
	{newFamily("jetstream_stream_consumer_count", "Consumers of the stream", streamLabels...), func(s *jsapi.StreamInfo) float64 { return number(s.State.Consumers) }},
	{newFamily("jetstream_stream_subject_count", "Subjects with messages", streamLabels...), func(s *jsapi.StreamInfo) float64 { return number(s.State.NumSubjects) }},
	{newFamily("jetstream_stream_limit_bytes", "max_bytes, -1 without a limit", streamLabels...), func(s *jsapi.StreamInfo) float64 { return number(s.Config.MaxBytes) }},
	{newFamily("jetstream_stream_limit_messages", "max_msgs, -1 without a limit", streamLabels...), func(s *jsapi.StreamInfo) float64 { return number(s.Config.MaxMsgs) }},
}

var consumerMeasures = []measure[jsapi.ConsumerInfo]{
	{newFamily("jetstream_consumer_delivered_consumer_seq", "Deliveries so far", consumerLabels...), func(c *jsapi.ConsumerInfo) float64 { return number(c.Delivered.Consumer) }},
	{newFamily("jetstream_consumer_delivered_stream_seq", "Sequence delivered last", consumerLabels...), func(c *jsapi.ConsumerInfo) float64 { return number(c.Delivered.Stream) }},
	{newFamily("jetstream_consumer_num_ack_pending", "Messages delivered and not acknowledged", consumerLabels...), func(c *jsapi.ConsumerInfo) float64 { return number(c.NumAckPending) }},
	{newFamily("jetstream_consumer_num_redelivered", "Messages delivered again", consumerLabels...), func(c *jsapi.ConsumerInfo) float64 { return number(c.NumRedelivered) }},
	{newFamily("jetstream_consumer_num_waiting", "Pull requests that wait", consumerLabels...), func(c *jsapi.ConsumerInfo) float64 { return number(c.NumWaiting) }},
	{newFamily("jetstream_consumer_num_pending", "Messages not delivered yet", consumerLabels...), func(c *jsapi.ConsumerInfo) float64 { return number(c.NumPending) }},
	{newFamily("jetstream_consumer_ack_floor_stream_seq", "Sequence up to which all is acknowledged", consumerLabels...), func(c *jsapi.ConsumerInfo) float64 { return number(c.AckFloor.Stream) }},
	{newFamily("jetstream_consumer_ack_floor_consumer_seq", "Delivery up to which all is acknowledged", consumerLabels...), func(c *jsapi.ConsumerInfo) float64 { return number(c.AckFloor.Consumer) }},
}

var (
	disabled     = newFamily("jetstream_server_jetstream_disabled", "1 without JetStream", serverLabels...)
	lastDelivery = newFamily("jetstream_consumer_last_delivery_seconds", "Seconds since the last delivery", consumerLabels...)
	lastAck      = newFamily("jetstream_consumer_last_ack_seconds", "Seconds since the last acknowledgement", consumerLabels...)
	sourceLag    = newFamily("jetstream_stream_source_lag", "Messages that the source is ahead", sourceLabels...)
	sourceActive = newFamily("jetstream_stream_source_active_duration_ns", "Nanoseconds since the source was heard, -1 for never", sourceLabels...)
	mirrorLag    = newFamily("jetstream_stream_mirror_lag", "Messages that the origin is ahead", mirrorLabels...)
	mirrorActive = newFamily("jetstream_stream_mirror_active_duration_ns", "Nanoseconds since the origin was heard, -1 for never", mirrorLabels...)
	replicaLag   = newOwnFamily("weir_replica_lag_entries",
		"The number of log entries by which a replica is behind, as seen by the stream's leader.",
		"server_id", "account", "stream_name", "replica")
	replicasMissing = newOwnFamily("weir_stream_replicas_missing",
		"The number of a stream's configured replicas that are not up to date, as seen by the stream's leader.",
		"server_id", "account", "stream_name")
	deadLetters = newOwnFamily("weir_stream_dead_letters",
		"The number of messages on the dead-letter subjects of a stream's consumers, as seen by the stream's leader.",
		"server_id", "account", "stream_name")
)

// limit shows "no limit" as the documents of the monitoring port do.
func limit(n int64) float64 {
	if n < 0 {
		return math.MaxUint64
	}
	return float64(n)
}

// jetStream is JetStream on its way to metrics.
type jetStream struct {
	out        chan<- prometheus.Metric
	server     monitor.Server
	snapshot   *monitor.Snapshot
	ofConsumer *sharedLabels
}

func (j jetStream) collect() {
	j.ofConsumer = new(sharedLabels)
	cluster, leader, leads := "", "", true
	if c := j.snapshot.Cluster; c != nil && c.Meta != nil {
		cluster, leader, leads = c.Name, c.Meta.Leader, c.Meta.Leading
		if leads {
			j.lag("", "", c.Meta.Replicas)
			j.placement(c.Placement)
		}
	}
	stored := j.snapshot.JetStream
	off := 0.0
	if stored == nil {
		stored, off = &monitor.JetStream{}, 1
	}
	labels := []string{j.server.ID, j.server.Name, cluster, stored.Domain, leader, truth(leads)}
	disabled.emit(j.out, off, labels...)
	emitAll(j.out, serverMeasures, stored, labels)
	name := j.server.Trust.AccountNames()
	for i := range stored.Accounts {
		a := &stored.Accounts[i]
		labels := append(slices.Clip(labels), name(a.Name), name(a.Name), a.Name)
		emitAll(j.out, accountMeasures, a, labels)
		for k := range a.Streams {
			j.stream(a.Name, &a.Streams[k], labels)
		}
	}
}

func emitAll[T any](out chan<- prometheus.Metric, measures []measure[T], of *T, labels []string) {
	for i := range measures {
		measures[i].emit(out, measures[i].of(of), labels...)
	}
}

// led names the leader of a group, and says whether this server is it.
func (j jetStream) led(c *jsapi.ClusterInfo) []string {
	if c == nil {
		return []string{"", "true"}
	}
	return []string{c.Leader, truth(c.Leader == j.server.Name)}
}

func (j jetStream) stream(account string, s *monitor.Stream, labels []string) {
	info := &s.Info
	labels = append(slices.Clip(labels), info.Config.Name)
	labels = append(append(labels, j.led(info.Cluster)...), s.RaftGroup)
	emitAll(j.out, streamMeasures, info, labels)
	if s.Led && info.Cluster != nil {
		j.lag(account, info.Config.Name, info.Cluster.Replicas)
		replicasMissing.emit(j.out, number(missingReplicas(info)), j.server.ID, account, info.Config.Name)
	}
	if s.Led && len(s.DeadLetters) > 0 {
		deadLetters.emit(j.out, number(s.NumDeadLetters()), j.server.ID, account, info.Config.Name)
	}
	origin := func(o *jsapi.StreamSourceInfo, lag, active family) {
		labels := append(slices.Clip(labels), o.Name, "", "")
		if o.External != nil {
			labels[len(labels)-2], labels[len(labels)-1] = o.External.APIPrefix, o.External.DeliverPrefix
		}
		lag.emit(j.out, number(o.Lag), labels...)
		active.emit(j.out, float64(o.Active), labels...)
	}
	if info.Mirror != nil {
		origin(info.Mirror, mirrorLag, mirrorActive)
	}
	for _, o := range byOrigin(info.Sources) {
		origin(&o, sourceLag, sourceActive)
	}
	for i := range s.Consumers {
		j.consumer(&s.Consumers[i], labels)
	}
}

// byOrigin merges the sources that differ only in their subjects, which no label shows. Their lags add up, and the longest silence counts.
func byOrigin(sources []*jsapi.StreamSourceInfo) (merged []jsapi.StreamSourceInfo) {
	type origin struct {
		name     string
		external jsapi.ExternalStream
	}
	places := map[origin]int{}
	for _, source := range sources {
		key := origin{name: source.Name}
		if source.External != nil {
			key.external = *source.External
		}
		place, seen := places[key]
		if !seen {
			places[key] = len(merged)
			merged = append(merged, *source)
			continue
		}

		sum := &merged[place]
		sum.Lag += source.Lag
		if sum.Active < 0 || source.Active < 0 {
			sum.Active = -1 // never heard
		} else {
			sum.Active = max(sum.Active, source.Active)
		}
	}
	return merged
}

func (j jetStream) consumer(c *jsapi.ConsumerInfo, labels []string) {
	labels = append(append(slices.Clip(labels), c.Name), j.led(c.Cluster)...)
	description := ""
	if c.Config != nil {
		description = c.Config.Description
	}
	j.ofConsumer.set(lastAck, append(labels, description))
	for _, m := range consumerMeasures {
		j.ofConsumer.emit(j.out, m.family, m.of(c))
	}
	if c.Delivered.Last != nil {
		j.ofConsumer.emit(j.out, lastDelivery, float64(c.TimeStamp-*c.Delivered.Last)/1e9)
	}
	if c.AckFloor.Last != nil {
		j.ofConsumer.emit(j.out, lastAck, float64(c.TimeStamp-*c.AckFloor.Last)/1e9)
	}
}

// missingReplicas counts the replicas that a stream led here lacks: those that are offline, behind, or not placed at all.
func missingReplicas(info *jsapi.StreamInfo) int {
	current := 1 // the leader
	for _, r := range info.Cluster.Replicas {
		if r.Current {
			current++
		}
	}
	return max(info.Config.Replicas-current, 0)
}

// lag tells how far the replicas of a group are behind this server, which leads it. The catalog has neither account nor stream.
func (j jetStream) lag(account, stream string, replicas []*jsapi.PeerInfo) {
	for _, r := range replicas {
		replicaLag.emit(j.out, number(r.Lag), j.server.ID, account, stream, r.Name)
	}
}
