package sites

import (
	"weir/sim/internal/recorder"
	"weir/transport/wire"
)

// PublishMessage sends a message with the header and the reply subject that it has. Both may be empty.
func (c *Client) PublishMessage(m *Message) {
	c.record(m)
	c.send(wire.AppendPub(nil, &wire.Msg{Subject: []byte(m.Subject), Reply: []byte(m.Reply), Header: m.Header, Payload: m.Payload}))
}

// record adds a message that the client sends to the history of its stream, if it has one.
func (c *Client) record(m *Message) *recorder.Call { return c.site.recorder.Begin(c.forRecorder(m)) }

func (c *Client) forRecorder(m *Message) recorder.Message {
	return recorder.Message{Client: c.number, User: c.user, Subject: m.Subject, Reply: m.Reply, Header: m.Header, Body: m.Payload}
}
