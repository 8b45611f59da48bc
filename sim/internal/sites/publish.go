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

// record adds a message to the history of its stream, if it has one. An answer to m.Reply is not recorded.
func (c *Client) record(m *Message) *recorder.Call {
	return c.site.recorder.Begin(recorder.Request{
		Client: c.number, User: c.user, Subject: m.Subject, Header: m.Header, Body: m.Payload, AnswerUnseen: m.Reply != "",
	})
}
