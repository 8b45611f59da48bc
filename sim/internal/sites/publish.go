package sites

import "weir/transport/wire"

// PublishMessage sends a message with the header and the reply subject that it has. Both may be empty.
func (c *Client) PublishMessage(m *Message) {
	c.send(wire.AppendPub(nil, &wire.Msg{Subject: []byte(m.Subject), Reply: []byte(m.Reply), Header: m.Header, Payload: m.Payload}))
}
