package placement

import (
	"strings"

	"weir/model/jsapi"
	"weir/node/internal/peers"
	"weir/transport/peerwire"
)

// A server whose handshake has changed sends it again on its sessions, as an introduction. The leader of the catalog adds to its own
// whether the receiver is invited, or was removed.

// Introduce broadcasts this server's updated handshake.
func (c *Controller) Introduce() { introduce(c.env, c.peers) }

func introduce(env Env, others *peers.Table) {
	body := introduction(new(env.Hello()))
	for _, p := range others.All() {
		others.Send(p.ID, &peerwire.Frame{Kind: peerwire.Join, Payload: body})
	}
}

// introduction encodes a Hello for an established session, omitting the fields that only the handshake needs.
func introduction(hello *peerwire.Hello) []byte {
	hello.User, hello.Password = "", ""
	return jsapi.AppendJSON(nil, hello)
}

// Introduced handles another server's updated handshake or its invitation to the catalog. The error wraps peerwire.ErrMalformed.
func (c *Controller) Introduced(p *peers.Peer, f *peerwire.Frame) error {
	hello, err := peerwire.ParseIntroduction(f.Payload, p.ID)
	if err != nil {
		return err
	}
	if strings.HasPrefix(hello.Address, ":") {
		hello.Address = p.Hello.Address // the handshake has completed it with the host that it came from
	}
	p.Hello = hello

	if hello.Removed == c.config.Server && hello.Catalog == c.Bootstrap.Founder() && !hello.GivenUp && !c.hasApplied(hello.RemovedAsOf) {
		c.NoteRemoved()
		c.released = hello.Released
	}
	if f.Invitation.Offered && c.config.JetStream && hello.Catalog != 0 {
		return c.Bootstrap.join(hello.Catalog, &f.Invitation)
	}
	c.Bootstrap.advance()
	return nil
}

// hasApplied reports whether the local catalog has reached an index, which is 0 if it is unknown.
func (c *Controller) hasApplied(index uint64) bool {
	return index != 0 && c.Bootstrap.Founder() != 0 && c.env.Catalog().Applied() >= index
}
