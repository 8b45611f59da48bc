package broker

import (
	"cmp"
	"slices"

	"weir/node/auth"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/wire"
)

// configure applies reloaded connection settings and reports whether clients need a new INFO.
func (b *Broker) configure(r *event.Reload) (infoChanged bool) {
	s := &b.config.Sessions
	before, payload := s.Info, s.Limits.PayloadBytes
	s.Limits = wire.Limits{ControlLineBytes: r.ControlLineBytes, ConnectLineBytes: r.ConnectLineBytes, PayloadBytes: r.PayloadBytes}
	s.PendingBytesMax, s.AuthTimeoutNanos = r.PendingBytes, r.AuthTimeoutNanos
	s.PingIntervalNanos, s.PingOutstandingMax = r.PingIntervalNanos, r.PingsOut
	s.Info.Host, s.Info.Port = cmp.Or(r.AdvertiseHost, b.config.Host), cmp.Or(r.AdvertisePort, b.config.Port)
	s.Info.TLSRequired, s.Info.TLSAvailable, s.Info.TLSVerify = r.TLSPolicy.Required, r.TLSPolicy.Available, r.TLSPolicy.Verify
	address := s.WebSockets
	s.WebSockets = r.WebSockets
	s.WebSockets.Host, s.WebSockets.Port = address.Host, address.Port
	address = s.LeafNodes.Endpoint
	s.LeafNodes = r.LeafNodes
	s.LeafNodes.Host, s.LeafNodes.Port = address.Host, address.Port
	s.MQTT = r.MQTT
	if r.Users != nil {
		r.Users.Inherit(s.Auth)
		s.Auth = r.Users
	}
	b.config.Connections, s.SubscriptionsMax, s.SubTokensMax = r.Connections, r.Subscriptions, r.SubTokens
	webURLs := s.WebURLs
	if a := r.Advertised; a != nil {
		b.config.ClientURLs, b.config.WebURLs = a.ClientURLs, a.WebURLs
	}
	b.updateURLs()
	urlsChanged := !slices.Equal(before.ConnectURLs, s.Info.ConnectURLs) || !slices.Equal(webURLs, s.WebURLs)
	return urlsChanged || payload != r.PayloadBytes || before.Host != s.Info.Host || before.Port != s.Info.Port
}

// Reload applies reloaded settings and closes the clients that they no longer allow.
func (b *Broker) Reload(r *event.Reload) {
	var ids []ident.Conn
	infoChanged, whole := false, r.Accounts == nil
	if whole {
		infoChanged, ids = b.configure(r), b.ids()
	} else {
		b.config.Sessions.Auth, ids = r.Users, b.idsIn(r.Accounts)
	}

	connections := 0
	for _, id := range ids {
		c := b.clients[id]
		if !c.departed {
			connections++
		}
		c.session.SetConfig(&b.config.Sessions)
		if r.Users != nil {
			c.session.Login().SetAuthResult(r.Judgements[id])
			for _, line := range c.session.Reauthenticate() {
				b.step.Log(event.Info, line)
			}
		}
		if whole && connections > r.Connections {
			c.session.Close(wire.MaxConnectionsExceeded, "maximum connections exceeded")
		}
		if infoChanged {
			c.session.SendInfo()
		}
		b.arm(id, c)
	}
	if r.Users == nil {
		return
	}
	for _, id := range slices.Backward(ids) { // the newest have to go
		b.clients[id].session.EnforceConnectionLimit()
	}
}

// Consider starts authenticating a CONNECT, or returns nil if that is unnecessary. The caller runs Decide outside the lock and passes the
// result in with the operation.
func (b *Broker) Consider(id ident.Conn, args []byte) *auth.AuthResult {
	if c := b.clients[id]; c != nil {
		return c.session.Login().Consider(args)
	}
	return nil
}

// Reconsider starts reauthenticating connected clients against new users. It adds the costly results that begun lacks and returns their
// connections in order.
func (b *Broker) Reconsider(users *auth.Authenticator, begun map[ident.Conn]*auth.AuthResult) (added []ident.Conn) {
	users.Inherit(b.config.Sessions.Auth)
	return b.reconsider(b.ids(), users, begun)
}

// ReconsiderIn is Reconsider for the clients of some accounts of operators.
func (b *Broker) ReconsiderIn(accounts []string, users *auth.Authenticator, begun map[ident.Conn]*auth.AuthResult) (added []ident.Conn) {
	return b.reconsider(b.idsIn(accounts), users, begun)
}

func (b *Broker) reconsider(ids []ident.Conn, users *auth.Authenticator, begun map[ident.Conn]*auth.AuthResult) (added []ident.Conn) {
	for _, id := range ids {
		if begun[id] != nil {
			continue
		}
		if result := b.clients[id].session.Login().Reconsider(users); result != nil && result.Costly() {
			begun[id] = result
			added = append(added, id)
		}
	}
	return added
}
