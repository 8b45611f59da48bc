package broker

import "weir/spec/ident"

// closedLinksMax is how many closed leaf connections are remembered at least.
const closedLinksMax = 1 << 15

// closedLinks remembers the latest leaf connections that have closed, because their publishes may still wait for a stream. The zero value is
// ready to use.
type closedLinks struct{ recent, older map[ident.Conn]bool }

func (c *closedLinks) add(id ident.Conn) {
	if c.recent == nil || len(c.recent) >= closedLinksMax {
		c.older = c.recent
		c.recent = map[ident.Conn]bool{}
	}
	c.recent[id] = true
}

func (c *closedLinks) has(id ident.Conn) bool { return c.recent[id] || c.older[id] }

// LeafLink implements bridge.Broker.
func (b *Broker) LeafLink(id ident.Conn) (isLink, closed bool) {
	if c := b.clients[id]; c != nil {
		isLink = c.session.Linked()
		return isLink, isLink && c.session.Closed() != 0
	}
	closed = b.closedLinks.has(id)
	return closed, closed
}
