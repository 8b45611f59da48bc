package auth

import (
	"testing"

	"weir/transport/wire"
)

// TestLeafNodesDoNotBypassClientAuthentication covers leaf nodes that have no users of their own.
func TestLeafNodesDoNotBypassClientAuthentication(t *testing.T) {
	users := []User{{Name: "admin", Password: "p", Account: "ADMIN"}, {Name: "guest", Password: "p", Account: "GUEST"}}
	edge, webToken := &LeafNodes{Account: "EDGE"}, &Override{Token: "t"}
	for _, c := range []struct {
		name    string
		config  Config
		way     ConnType
		connect wire.Connect
		account string // empty if refused
	}{
		{name: "open server", config: Config{LeafNodes: edge}, way: LeafNode, account: "EDGE"},
		{name: "open WebSocket", config: Config{LeafNodes: edge}, way: LeafWebSocket, account: "EDGE"},
		{name: "users", config: Config{LeafNodes: edge, Users: users}, way: LeafNode},
		{name: "token", config: Config{LeafNodes: edge, Token: "t"}, way: LeafWebSocket},
		{name: "no_auth_user", config: Config{LeafNodes: edge, Users: users, NoAuthUser: "guest"}, way: LeafNode, account: "GUEST"},
		{name: "WebSocket token missing", config: Config{WebSockets: webToken}, way: LeafWebSocket},
		{name: "WebSocket token and no_auth_user", config: Config{WebSockets: webToken, Users: users, NoAuthUser: "admin"}, way: LeafWebSocket},
		{
			name: "WebSocket token given", config: Config{LeafNodes: edge, WebSockets: webToken},
			way: LeafWebSocket, connect: wire.Connect{Token: "t"}, account: "EDGE",
		},
		{
			name: "user beside WebSocket token", config: Config{WebSockets: webToken, Users: users},
			way: LeafWebSocket, connect: wire.Connect{User: "admin", Password: "p"},
		},
		{
			name: "WebSocket no_auth_user", config: Config{Users: users, NoAuthUser: "admin", WebSockets: &Override{NoAuthUser: "guest"}},
			way: LeafWebSocket, account: "GUEST",
		},
	} {
		a, err := New(c.config)
		if err != nil {
			t.Fatal(err)
		}
		if identity, ok := a.Authenticate(&c.connect, &Proof{ConnType: c.way}); identity.Account != c.account || ok != (c.account != "") {
			t.Errorf("%s: admitted %t to account %q, want %q", c.name, ok, identity.Account, c.account)
		}
	}
}
