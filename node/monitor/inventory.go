package monitor

import "weir/model/jsapi"

// CatalogStream is a stream as the catalog lists it, whether or not any server serves it.
type CatalogStream struct {
	Account string
	// Config must not be modified.
	Config  *jsapi.StreamConfig
	Created jsapi.Time
	// Bytes is the size of one replica, as last heard.
	Bytes uint64
	// Leader is empty if none is known. Servers are those on which the stream is placed.
	Leader  string
	Servers []string
}

// Progress holds the counters of a stream that has a replica here, or of one of its consumers.
type Progress struct {
	// Consumer is empty for the stream itself.
	Account, Stream, Consumer string
	// Created tells objects of the same name apart.
	Created int64
	// Total is the last sequence of a stream, or the number of a consumer's deliveries.
	Total uint64
	// Messages is what a stream holds, or what a consumer has yet to deliver.
	Messages uint64
	// Bytes is the size of a stream, and AckPending counts the unacknowledged messages of a consumer.
	Bytes      uint64
	AckPending int
}

// MQTTSession is a stored session, or the queue of a shared subscription or of a leaf connection.
type MQTTSession struct {
	Account string `json:"account_id"`
	// Name is the client id, or with Shared the filter.
	Name      string `json:"name"`
	Shared    bool   `json:"shared,omitempty"`
	Connected bool   `json:"connected,omitempty"`
	// Leaf is nil unless it is a leaf queue.
	Leaf *jsapi.MQTTLeaf `json:"leaf,omitempty"`
	// Left is when its connection ended, and Expires when the session will end. Each may be 0.
	Left    jsapi.Time `json:"left,omitempty"`
	Expires jsapi.Time `json:"expires,omitempty"`
	// Filter is that of the first of its Subscriptions.
	Filter        string `json:"filter,omitempty"`
	Subscriptions int    `json:"subscriptions"`
	Queued        int    `json:"queued"`
	QueuedBytes   int64  `json:"queued_bytes"`
	InFlight      int    `json:"in_flight"`
	Dropped       uint64 `json:"dropped"`
}

// Backlog counts the messages that have not been acknowledged, whether or not they were sent.
func (s *MQTTSession) Backlog() int { return s.Queued + s.InFlight }
