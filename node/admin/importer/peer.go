package importer

import (
	"cmp"
	"context"
	"time"
)

// Peer returns the id of the connected server, which lasts until it restarts, and the known addresses of its cluster. All end with
// the prefix of the API, since one server can lead to several domains.
func (c Client) Peer() (id string, addresses []string) {
	suffix := " " + cmp.Or(c.api.prefix, "$JS.API")
	for _, address := range c.api.nc.Servers() {
		addresses = append(addresses, address+suffix)
	}
	return c.api.nc.ConnectedServerId() + suffix, addresses
}

// Account returns the name of the account whose streams the client reaches, or "" if the server does not tell.
func (c Client) Account(ctx context.Context) string {
	if c.api.prefix != "" && c.api.prefix != "$JS.API" {
		return "" // behind a leaf link or an import it is not that of the user
	}

	// The server names the account in an INFO behind its first PONG, so that INFO has arrived before the next PONG.
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if c.api.nc.FlushWithContext(ctx) != nil {
		return ""
	}
	return c.api.nc.RemoteAccount()
}
