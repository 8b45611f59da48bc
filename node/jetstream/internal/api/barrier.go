package api

import (
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/replica"
	"weir/spec/ident"
)

// Read describes a request that waits at the barrier of a stream. It sees all that was acknowledged, and its client's own writes. It does
// not wait for the publishes of others whose PubAcks are still to come.
type Read struct {
	// Account and Bytes are as for Groups.Barrier.
	Account string
	Bytes   int
	// Sender, Reply and Confirmation are those of the Request.
	Sender       uint64
	Reply        []byte
	Confirmation replica.Confirmation
	// Consumer names the consumer whose deliveries and acks show in the answer, if any. AllConsumers is set if those of all do.
	Consumer     string
	AllConsumers bool
}

// barrier calls then once the state of a stream is recent enough for the request.
func (c *call) barrier(group ident.Group, then func(*jsapi.Error)) {
	read := Read{Account: c.account, Bytes: c.bytes, Sender: c.sender, Consumer: c.consumer, AllConsumers: c.showsConsumers}
	read.Reply, read.Confirmation = c.reply, c.confirmation
	c.confirmation = replica.Confirmation{} // a second barrier would ask about a later time than the start of the request
	c.backend.ReadBarrier(group, read, then)
}

// Barrier implements msgget.Source.
func (s *source) Barrier(entry *meta.Stream, then func(*jsapi.Error)) { s.c.barrier(entry.Group, then) }
