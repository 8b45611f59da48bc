package jsapi

import "time"

// SessionStream is the name of the stream that holds the MQTT sessions of an account. It does not count towards MaxStreams.
const SessionStream = "$MQTT_weir"

// Limits holds the server and account limits against which configurations are validated. The zero value describes a standalone server.
type Limits struct {
	// DuplicateWindow caps the duplicate window of streams; 0: no cap.
	DuplicateWindow time.Duration `json:"duplicate_window,omitempty"`
	// ServerMaxAckPending caps max_ack_pending of consumers on this server; 0: no cap.
	ServerMaxAckPending int `json:"server_max_ack_pending,omitempty"`
	// MaxRequestBatch caps the batch of pull requests; 0: no cap.
	MaxRequestBatch int `json:"max_request_batch,omitempty"`
	// MaxConsumers is the default number of consumers per stream; 0 means ConsumersDefaultMax, negative none.
	MaxConsumers int `json:"default_max_consumers,omitempty"`
	// MaxHAAssets caps the replicated streams on each server; 0: no cap.
	MaxHAAssets int `json:"max_ha_assets,omitempty"`
	// ServerMaxMemory and ServerMaxStore are the bytes that streams of all accounts may reserve; 0: no limit.
	ServerMaxMemory int64 `json:"server_max_memory,omitempty"`
	ServerMaxStore  int64 `json:"server_max_store,omitempty"`
	// Account are the limits of the stream's account.
	Account AccountLimits `json:"account"`
	// Tier is the replica count to which Account applies, or 0 if it applies to all streams.
	Tier int `json:"tier,omitempty"`
	// Clustered is set on servers that can place more than one replica.
	Clustered bool `json:"clustered,omitempty"`
}

// AccountLimits are the limits of one account; -1 means unlimited.
type AccountLimits struct {
	MaxMemory            int64 `json:"max_memory"`
	MaxStore             int64 `json:"max_storage"`
	MaxStreams           int   `json:"max_streams"`
	MaxConsumers         int   `json:"max_consumers"`
	MaxAckPending        int   `json:"max_ack_pending"`
	MemoryMaxStreamBytes int64 `json:"memory_max_stream_bytes"`
	StoreMaxStreamBytes  int64 `json:"storage_max_stream_bytes"`
	MaxBytesRequired     bool  `json:"max_bytes_required"`
	// Tiers, if set, replace the limits above. The keys are from TierName; see Limits.For.
	Tiers map[string]AccountLimits `json:"-"`
}

// Unlimited returns the limits of an account that has none configured.
func Unlimited() AccountLimits {
	return AccountLimits{MaxMemory: -1, MaxStore: -1, MaxStreams: -1, MaxConsumers: -1, MaxAckPending: -1,
		MemoryMaxStreamBytes: -1, StoreMaxStreamBytes: -1}
}

// ConsumersMax returns how many consumers a stream may have, or 0 for no limit. That is the lower of the stream's and the account's limits,
// or the server's default if neither is set.
func (l *Limits) ConsumersMax(stream *StreamConfig) int {
	limit := stream.MaxConsumers
	if limit <= 0 || l.Account.MaxConsumers > 0 && l.Account.MaxConsumers < limit {
		limit = l.Account.MaxConsumers
	}
	if limit > 0 {
		return limit
	}
	switch {
	case l.MaxConsumers > 0:
		return l.MaxConsumers
	case l.MaxConsumers == 0:
		return ConsumersDefaultMax
	}
	return 0
}

// CopyConsumersMax returns how many consumers for mirrors and sources a stream may have beside its others, or 0 for no limit. As in
// nats-server, max_consumers concerns applications. But any client can ask for such a consumer, so they have a bound of their own, which is
// at least ConsumersDefaultMax.
func (l *Limits) CopyConsumersMax(stream *StreamConfig) int {
	limit := l.ConsumersMax(stream)
	if limit == 0 {
		return 0
	}
	return max(limit, ConsumersDefaultMax)
}

// NoCapacity is the value of ServerMaxMemory or ServerMaxStore that forbids streams of the storage type. 0 cannot express that, because
// it means no limit in the log.
const NoCapacity = 1
