package importer

import (
	"cmp"
	"context"
	"encoding/json"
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

	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()

	// A server names the account in an INFO behind its first PONG, so that INFO has arrived before its second PONG. If something in
	// between has answered the PING of the handshake, that takes two more PINGs.
	for pings := 0; pings < 2 && c.api.nc.RemoteAccount() == ""; pings++ {
		if c.api.nc.FlushWithContext(ctx) != nil {
			return ""
		}
	}
	if name := c.api.nc.RemoteAccount(); name != "" {
		return name
	}

	// Older releases of nats-server have to be asked. A user who may not ask gets no answer, and the server logs a violation.
	var info struct{ Data struct{ Account string } }
	if answer, err := c.api.nc.RequestWithContext(ctx, "$SYS.REQ.USER.INFO", nil); err != nil || json.Unmarshal(answer.Data, &info) != nil {
		return ""
	}
	return info.Data.Account
}
