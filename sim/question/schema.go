package question

import "time"

// The limits of a question, which bound the time and the memory of a run.
const (
	// FileBytesMax bounds the file.
	FileBytesMax = 64 << 10
	// EntriesMax bounds each of the lists of streams, buckets and clients.
	EntriesMax = 16
	// ConnectionsMax bounds the sum of the clients' counts.
	ConnectionsMax = 64
	// FaultsMax bounds the faults, including the random ones.
	FaultsMax = 100
	// RequestsMax bounds the publishes, reads and deliveries of a run.
	RequestsMax = 50_000
	// PayloadBytesMax bounds the sum of the sizes of their messages.
	PayloadBytesMax = 64 << 20
	// DurationMax bounds the duration.
	DurationMax = 15 * time.Minute
)

const (
	ms      = time.Millisecond
	year    = 365 * 24 * time.Hour
	million = 1_000_000
	many    = 1_000_000_000
)

var (
	clientKinds = []string{Publish, Consume, Put, Get}
	faultKinds  = []string{PowerCut, Kill, Restart, Pause, Partition, SlowDisk, SlowNetwork, FullDisk, Wipe, Disconnect, KillWorkers}

	noLimit = words[int]{{"unlimited", 0}, {"-1", 0}, {"0", 0}}
	noAge   = words[time.Duration]{{"unlimited", 0}, {"0", 0}, {"0s", 0}}
)

// setting is a key of the file. initial is its default as a user would write it, or "" if there is none or it depends on other settings.
type setting struct {
	key, initial string
	value
}

func (q *Question) settings() []setting {
	return []setting{
		{"servers", "3", number(&q.Servers, 1, 7, nil)},
		{"duration", "", duration(&q.Duration, 100*ms, DurationMax, nil)},
		{"sync_time", "1ms", duration(&q.SyncTime, 10*time.Microsecond, 200*ms, nil)},
		{"latency", "250us", duration(&q.Latency, 10*time.Microsecond, 150*ms, nil)},
		{"client_latency", "250us", duration(&q.ClientLatency, 10*time.Microsecond, 150*ms, nil)},
		{"unsafe_ack_before_sync", "off", duration(&q.SyncInterval, 10*ms, time.Hour, words[time.Duration]{{"off", 0}})},
		// A plan may copy this line from a configuration, where it has no effect either.
		{"sync_interval", "always", duration(new(time.Duration), 10*ms, time.Hour, words[time.Duration]{{"always", 0}})},
		{"read_lease", "false", boolean(&q.ReadLease)},
		{"random_faults", "0", number(&q.RandomFaults, 0, FaultsMax, nil)},
	}
}

func (s *Stream) settings() []setting {
	common := []setting{
		{"name", "", name(&s.Name)},
		{"replicas", "", number(&s.Replicas, 1, 5, nil)},
		{"storage", "file", choice(&s.Storage, "file", "memory")},
		{"max_bytes", "unlimited", size(&s.MaxBytes, 1, 1<<40, noLimit)},
	}
	if s.Bucket {
		return append(common,
			setting{"history", "1", number(&s.MaxMsgsPerSubject, 1, 64, nil)},
			setting{"ttl", "unlimited", duration(&s.MaxAge, 100*ms, year, noAge)})
	}
	return append(common,
		setting{"retention", "limits", choice(&s.Retention, "limits", "workqueue", "interest")},
		setting{"discard", "old", choice(&s.Discard, "old", "new")},
		setting{"max_msgs", "unlimited", number(&s.MaxMsgs, 1, many, noLimit)},
		setting{"max_msgs_per_subject", "unlimited", number(&s.MaxMsgsPerSubject, 1, many, noLimit)},
		setting{"max_age", "unlimited", duration(&s.MaxAge, 100*ms, year, noAge)},
		setting{"duplicate_window", "", duration(&s.DuplicateWindow, 100*ms, year, nil)},
		setting{"persist_mode", "default", choice(&s.PersistMode, "default", "async")})
}

func (c *Client) settings(servers int) []setting {
	all := []setting{
		{c.Kind, "", name(&c.Stream)},
		{"count", "1", number(&c.Count, 1, ConnectionsMax, nil)},
		{"server", Any, server(&c.Server, servers, Any)},
		{"start", "0s", duration(&c.Start, 0, DurationMax, nil)},
		{"timeout", "5s", duration(&c.Timeout, 100*ms, time.Minute, nil)},
		{"ping_interval", "2m", duration(&c.PingInterval, 500*ms, time.Hour, nil)},
	}
	if c.Kind == Consume {
		return append(all,
			setting{"work", "0s", duration(&c.Work, 0, time.Minute, nil)},
			setting{"batch", "1", number(&c.Batch, 1, 1000, nil)},
			setting{"fetch", "false", boolean(&c.Fetch)},
			setting{"nak", "0%", share(&c.NakPerMillion)},
			setting{"ack_wait", "30s", duration(&c.AckWait, 100*ms, time.Hour, nil)},
			setting{"max_deliver", "unlimited", number(&c.MaxDeliver, 1, many, noLimit)},
			setting{"max_ack_pending", "1000", number(&c.MaxAckPending, 1, many, words[int]{{"unlimited", -1}, {"-1", -1}})},
			setting{expectKey, "", c.expectations()})
	}

	all = append(all,
		setting{"every", "100ms", duration(&c.Every, ms, DurationMax, nil)},
		setting{"messages", "unlimited", number(&c.Messages, 1, RequestsMax, noLimit[:2])},
		setting{"keys", "1", number(&c.Keys, 1, RequestsMax, nil)},
		setting{"retries", "0", number(&c.Retries, 0, many, words[int]{{"unlimited", -1}, {"-1", -1}})},
		setting{"retry_wait", "250ms", duration(&c.RetryWait, 10*ms, time.Minute, nil)})
	if c.Writes() {
		all = append(all, setting{"size", "100", size(&c.Size, 16, 1000<<10, nil)})
	}
	if c.Kind == Publish {
		all = append(all, setting{"msg_id", "false", boolean(&c.MsgID)})
	}
	return append(all, setting{expectKey, "", c.expectations()})
}

func (f *Fault) settings(servers int) []setting {
	all := []setting{{"at", "", duration(&f.At, 0, DurationMax, nil)}}
	if f.Kind == KillWorkers {
		all = append(all,
			setting{f.Kind, "", name(&f.Stream)},
			setting{"count", All, number(&f.Count, 1, ConnectionsMax, words[int]{{All, 0}})})
	} else {
		all = append(all,
			setting{f.Kind, "", targets(&f.Targets, servers)},
			setting{"of", "", name(&f.Stream)})
	}
	if f.Kind != Disconnect {
		all = append(all, setting{"for", "", duration(&f.For, ms, DurationMax, nil)})
	}
	if f.Kind == SlowDisk || f.Kind == SlowNetwork {
		longest := map[string]time.Duration{SlowDisk: DurationMax, SlowNetwork: 2 * time.Second}[f.Kind]
		all = append(all, setting{"by", "100ms", duration(&f.By, ms, longest, nil)})
	}
	return all
}

// aliases are the names that JetStream's API has for two settings.
var aliases = map[string]string{"num_replicas": "replicas", "bucket": "name"}

// synonyms are what people may write in place of a key. They only lead to a suggestion.
var synonyms = map[string]string{
	"nodes": "servers", "fsync": "sync_time", "network": "latency", "rtt": "latency", "kv": "buckets", "consumers": "clients",
	"max_age": "ttl", "ttl": "max_age", "duplicates": "duplicate_window", "stream": "name",
	"write": Put, "read": Get, "worker": Consume, "subscribe": Consume, "producer": Publish,
	"id": "msg_id", "ids": "msg_id", "dedup": "msg_id", "retry": "retries", "rate": "every", "interval": "every", "subjects": "keys", "at": "start",
	"crash": Kill, "stop": Restart, "power_off": PowerCut, "power_failure": PowerCut, "isolate": Partition, "disk_full": FullDisk,
	"hung_disk": SlowDisk, "duration": "for", "delay": "by", "latency": "by", "sync_time": "by",
	"stall": "longest_stall", "assert": expectKey, "nack": "nak",
}
