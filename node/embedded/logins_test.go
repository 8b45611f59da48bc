package embedded

import (
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nkeys"

	"weir/node/auth"
	"weir/spec/gate"
	"weir/spec/natsserver"
	"weir/transport/tcp"
)

// loginSetup is one way to secure the ports of a server.
type loginSetup struct {
	// server and ports name the authorization of the server, and that in the blocks of the other ports.
	server, ports string
	// mapped names the block whose port maps certificates, or is empty.
	mapped string
}

// serverAuthorizations are the ways to authorize clients. @KEY@ stands for a public key.
var serverAuthorizations = map[string]string{
	"none":                "",
	"token":               "authorization { token: t }",
	"one user":            `authorization { user: "CN=guarded", password: p }`,
	"system users":        "accounts { SYS { users: [ {user: alice, password: p} ] } }, system_account: SYS",
	"users":               loginUsers,
	"no_auth_user":        loginUsers + "no_auth_user: guest",
	"no_auth_user, a key": loginUsers + "no_auth_user: @KEY@",
	"no_auth_user, bare":  loginUsers + "no_auth_user: bare",
}

const loginUsers = `accounts {
	A { jetstream: enabled, users: [ {user: alice, password: p}, {user: bare}, {nkey: @KEY@} ] }
	B { jetstream: enabled, users: [ {user: "CN=known"}, {user: "CN=guarded", password: p} ] }
	C { jetstream: enabled, users: [
		{user: plain, allowed_connection_types: [STANDARD]}, {user: web, allowed_connection_types: [WEBSOCKET, MQTT_WS, LEAFNODE_WS]} ] }
	GUESTS { jetstream: enabled, users: [ {user: guest, password: p}, {user: visitor, password: p} ] }
}
`

// portAuthorizations are options for the blocks of WebSockets and MQTT, and for that of leaf nodes.
var portAuthorizations = map[string]struct{ clients, leafNodes string }{
	"none":         {},
	"token":        {"authorization { token: own }", ""},
	"one user":     {"authorization { user: own, password: p }", `authorization { user: "CN=guarded", password: own }`},
	"no_auth_user": {"no_auth_user: visitor", "authorization { account: A }"},
	"leaf users":   {"", `authorization { users: [ {user: own, password: p}, {user: "CN=known"}, {user: "CN=guarded", password: own} ] }`},
	"leaf key":     {"", "authorization { nkey: @KEY@ }"},
}

// secures reports whether the port that a connection type uses has TLS. That of WebSockets has it if it serves any that is mapped.
func (l loginSetup) secures(way auth.ConnType) bool {
	switch way {
	case auth.Standard:
		return l.mapped == "client"
	case auth.MQTT:
		return l.mapped == "mqtt"
	case auth.LeafNode:
		return l.mapped == "leafnodes"
	}
	return l.mapped != "" && l.mapped != "client"
}

func (l loginSetup) config(own certificate, user key) string {
	protection := func(block string, way auth.ConnType) string {
		switch {
		case l.mapped == block:
			return "tls { " + own.options + ", verify_and_map: true, handshake_first: true }"
		case l.secures(way):
			return "tls { " + own.options + ", verify: true }"
		case way == auth.WebSocket:
			return "no_tls: true"
		}
		return ""
	}
	ports := portAuthorizations[l.ports]
	text := strings.Join([]string{
		`server_name: s, jetstream { store_dir: "@DIR@" }`, protection("client", auth.Standard), serverAuthorizations[l.server],
		`websocket { listen: "127.0.0.1:-1"`, protection("websocket", auth.WebSocket), ports.clients, "}",
		`mqtt { listen: "127.0.0.1:-1"`, protection("mqtt", auth.MQTT), ports.clients, "}",
		`leafnodes { listen: "127.0.0.1:-1", compression: off`, protection("leafnodes", auth.LeafNode), ports.leafNodes, "}",
	}, "\n")
	return strings.ReplaceAll(text, "@KEY@", user.public)
}

// refused is the outcome of a login that fails. MQTT does not say in which account one succeeds.
const refused, admitted = "refused", "admitted"

// alike compares two outcomes, of which the first may not name the account.
func alike(got, want string) bool { return got == want || got == admitted && want != refused }

// try logs in, with TLS unless settings is nil, and returns the client's account, admitted or refused.
func (s *testServer) try(way auth.ConnType, settings *tls.Config, l login) string {
	if way.MQTT() {
		address := map[bool]string{false: "tcp://", true: "tls://"}[settings != nil] + s.addresses[way]
		if way == auth.MQTTWebSocket {
			address = map[bool]string{false: "ws://", true: "wss://"}[settings != nil] + s.addresses[auth.WebSocket] + "/mqtt"
		}
		if s.tryDevice(by(address, s.deviceOptions("")).SetTLSConfig(settings).SetUsername(l.User).SetPassword(l.Pass)) == nil {
			return refused
		}
		return admitted
	}

	port, path := way, "/"
	if way == auth.LeafWebSocket {
		port, path = auth.WebSocket, "/leafnode"
	}
	conn := must(net.Dial("tcp", s.addresses[port]))
	defer conn.Close()
	if settings != nil {
		conn = tls.Client(conn, settings)
	}
	if port == auth.WebSocket {
		framed, _, err := tcp.RequestWebSocket(conn, &url.URL{Host: s.addresses[port], Path: path}, false, false)
		conn = must(framed, err)
	}
	l.Protocol = 1
	c := open(s.t, conn).logIn(l)
	if c == nil {
		return refused
	}
	c.exchange("") // the account is named after the first PONG
	return fmt.Sprint(c.info["remote_account"])
}

// loginAttempt names a login, and the holder of the certificate if there is one.
type loginAttempt struct {
	loginSetup
	way                auth.ConnType
	certificate, login string
}

// attempts returns what is worth trying under a setup. Handshakes are slow, so certificates meet only some of the logins.
func (l loginSetup) attempts(logins map[string]login) (all []loginAttempt) {
	for way := range auth.MQTTWebSocket + 1 {
		options := portAuthorizations[l.ports]
		if unaffected := way == auth.Standard || options.clients == "" && !way.Leaf(); unaffected && l.ports != "none" {
			continue
		}
		holders, names := []string{""}, slices.Sorted(maps.Keys(logins))
		switch {
		case l.maps(way):
			holders = []string{"known", "guarded", "unknown"}
			names = []string{":", "alice:", "alice:p", "own:p", "u:own", "CN=guarded:p", "CN=guarded:own", "token", "key"}
		case l.mapped != "":
			names = []string{":", "bare:", "plain:", "web:", "CN=known:"}
			if l.secures(way) {
				holders = []string{"known"}
			}
		}
		for _, holder := range holders {
			for _, name := range names {
				if userAndPassword := strings.Contains(name, ":"); userAndPassword || !way.MQTT() {
					all = append(all, loginAttempt{l, way, holder, name})
				}
			}
		}
	}
	return all
}

// mapsOneUser reports whether the port maps certificates although there is no list of users. nats-server then ignores the mapping.
func (a loginAttempt) mapsOneUser() bool {
	return a.maps(a.way) && (a.server == "one user" || a.way.Leaf() && a.ports == "one user")
}

// equivalent returns an attempt with the same certificate and no further secret, which Weir may take this one for.
func (a loginAttempt) equivalent(l login) loginAttempt {
	switch {
	case a.mapsOneUser() && a.certificate == "guarded": // the certificate stands for the name
		a.login = "CN=guarded:" + l.Pass
	case a.maps(a.way) && a.certificate == "known": // that user has no password, so none is checked
		a.login = "alice:"
	}
	return a
}

// byRulesOfPort returns the same attempt by a NATS client, if an MQTT client or a leaf node falls under a login that only the WebSocket
// port has. nats-server lets them skip that login.
func (a loginAttempt) byRulesOfPort() loginAttempt {
	options := portAuthorizations[a.ports]
	device := a.way == auth.MQTTWebSocket && options.clients == ""
	leaf := a.way == auth.LeafWebSocket && (options.leafNodes == "" || a.ports == "no_auth_user")
	if (device || leaf) && a.mapped == "websocket" || leaf && a.ports == "token" {
		a.way = auth.WebSocket
	}
	return a
}

// stricter reports whether Weir may refuse what nats-server admits.
func (a loginAttempt) stricter(l login) bool {
	anonymousKey := a.server == "no_auth_user, a key"
	switch {
	case a.mapsOneUser():
		return a.certificate != "guarded"
	case l.Nkey != "":
		// A key that is presented has to be that of a user, or one whose user is removed would stay on as anonymous.
		return anonymousKey && a.login != "key" || a.server == "system users" || a.way.Leaf() && a.ports == "leaf users"
	}
	return anonymousKey && a.maps(a.way) && a.certificate != "known" // the certificate has to name a user
}

// TestLoginsEndAsInNatsServer presents all kinds of credentials on all ports, under the combinations of the ways to secure them.
func TestLoginsEndAsInNatsServer(t *testing.T) {
	gate.Only(t, "starts many servers")

	ca, user, stranger := newAuthority(t), newKey(nkeys.CreateUser), newKey(nkeys.CreateUser)
	own, certificates := ca.issue("server"), map[string]*tls.Config{}
	for _, name := range []string{"known", "guarded", "unknown"} {
		certificates[name] = ca.issue(name).settings
	}
	logins := map[string]login{
		"token": {Token: "t"}, "own token": {Token: "own"}, "only a password": {Pass: "p"},
		"key": {Nkey: user.public, signer: user}, "forged key": {Nkey: user.public, signer: stranger}, "unsigned key": {Nkey: user.public},
		"unknown key": {Nkey: stranger.public, signer: stranger}, "key as a name": {User: user.public},
	}
	for _, pair := range []string{
		":", "alice:p", "alice:x", "alice:", "bare:", "bare:x", "plain:", "web:", "guest:", "own:p", "own:", "u:t", "u:own",
		"CN=known:", "CN=guarded:p", "CN=guarded:own",
	} {
		name, password, _ := strings.Cut(pair, ":")
		logins[pair] = login{User: name, Pass: password}
	}

	compared := 0
	for _, setup := range loginSetups() {
		t.Run(fmt.Sprintf("%s/%s/%s", setup.server, setup.ports, setup.mapped), func(t *testing.T) {
			text, theirs := setup.config(own, user), newTestServer(t, false)
			if !natsserver.Accepts(t, theirs.write(text)) {
				return
			}
			compared++
			ours := newTestServer(t, true).start(text)
			theirs.start(text)
			outcome := func(s *testServer, a loginAttempt) string {
				return s.try(a.way, certificates[a.certificate], logins[a.login])
			}

			for _, a := range setup.attempts(logins) {
				l, got, ruled := logins[a.login], outcome(ours, a), a.byRulesOfPort()
				want := outcome(theirs, ruled)
				switch {
				case alike(got, want):
				case got == refused && ruled.stricter(l):
				case got != refused && alike(got, outcome(theirs, ruled.equivalent(l))):
				default:
					t.Errorf("%q by %v with the certificate %q: %s, but %s by nats-server", a.login, a.way, a.certificate, got, want)
				}
			}
		})
	}
	if compared == 0 {
		t.Error("nats-server has accepted no configuration")
	}
}

// maps reports whether certificates are mapped for a connection type.
func (l loginSetup) maps(way auth.ConnType) bool {
	return l.mapped == [...]string{
		auth.Standard: "client", auth.WebSocket: "websocket", auth.LeafNode: "leafnodes", auth.LeafWebSocket: "leafnodes",
		auth.MQTT: "mqtt", auth.MQTTWebSocket: "mqtt",
	}[way]
}

func loginSetups() (all []loginSetup) {
	for _, server := range slices.Sorted(maps.Keys(serverAuthorizations)) {
		for _, ports := range slices.Sorted(maps.Keys(portAuthorizations)) {
			if strings.HasPrefix(server, "no_auth_user,") && ports != "none" {
				continue // they differ from "no_auth_user" only in the user
			}
			all = append(all, loginSetup{server, ports, ""})
			for _, mapped := range []string{"client", "websocket", "mqtt", "leafnodes"} {
				// A port is mapped only with the options that its own block has.
				options := portAuthorizations[ports]
				hasOptions := mapped == "leafnodes" && options.leafNodes != "" || mapped != "leafnodes" && mapped != "client" && options.clients != ""
				if ports == "none" || hasOptions {
					all = append(all, loginSetup{server, ports, mapped})
				}
			}
		}
	}
	return all
}
