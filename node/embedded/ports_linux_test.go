package embedded

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"

	paho5 "github.com/eclipse/paho.golang/paho"
	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"weir/node/config"
	"weir/transport/mqttwire"
	"weir/transport/peerwire"
	"weir/transport/tcp"
)

// publicAddress plays the address at which other machines reach this one: whoever dials it is a stranger, and a listener on 127.0.0.1 does
// not answer there. Only Linux has it without further setup.
const publicAddress = "127.0.0.77"

func init() {
	fromOwnMachine = func(local, remote net.Addr) bool {
		return local.(*net.TCPAddr).IP.String() != publicAddress && tcp.FromOwnMachine(local, remote)
	}
}

// visitor holds what somebody presents at a port.
type visitor struct {
	user, password, token string
	tls                   *tls.Config // nil for a plain port
	jwt                   string      // a bearer token
	nkey                  key
}

// testedPort says how a port is configured, where it listens, and how to get in.
type testedPort struct {
	// option has a %s for the address, and for a block another for its login.
	option string
	addr   func(listeners) net.Addr
	enter  func(address string, v visitor) error
}

var testedPorts = [config.PortCount]testedPort{
	config.ClientPort:     {"listen: %s\n%s", func(l listeners) net.Addr { return l.client }, enterAsClient("nats", "tls")},
	config.WebSocketPort:  {"websocket { listen: %s\n%s }", func(l listeners) net.Addr { return l.web }, enterAsClient("ws", "wss")},
	config.MQTTPort:       {"mqtt { listen: %s\n%s }", func(l listeners) net.Addr { return l.mqtt }, enterAsDevice},
	config.LeafPort:       {"leafnodes { listen: %s\n%s }", func(l listeners) net.Addr { return l.leafs }, enterAsLeaf},
	config.ClusterPort:    {"cluster { name: c, listen: %s\n%s }", func(l listeners) net.Addr { return l.cluster }, enterAsServer},
	config.MonitoringPort: {"http: %s\n%s", func(l listeners) net.Addr { return l.monitoring }, enterByHTTP("/varz")},
	config.ProfilingPort:  {"prof_port: %s\n%s", func(l listeners) net.Addr { return l.profile }, enterByHTTP("/debug/pprof/cmdline")},
}

// Who gets in at a port.
const (
	anybody       = 'A' // from every machine, without a login
	withLogin     = 'L' // from every machine, with the login only
	ownMachine    = 'M' // from this machine; others are told why not
	ownOrLogin    = 'G' // from this machine, and from others with the login; without it, they are told why not
	loopback      = 'm' // from this machine; others find no listener
	loopbackLogin = 'l' // the same, and with the login only
)

// addressKinds are the columns of the table in TestWhoGetsIn.
var addressKinds = [...]struct{ name, clients, others, variable string }{
	{name: "no address", clients: "-1", others: "-1"},
	{name: "clients on loopback", clients: `"127.0.0.1:-1"`, others: "-1"},
	{name: "clients on all addresses", clients: `"0.0.0.0:-1"`, others: "-1"},
	{name: "all ports on all addresses", clients: `"0.0.0.0:-1"`, others: `"0.0.0.0:-1"`},
	{name: "the image", clients: "-1", others: "-1", variable: "0.0.0.0"},
}

// TestWhoGetsIn crosses every port with every kind of login and of address. A cell has one letter for each port, in the order of
// config.Port: clients, WebSockets, MQTT, leaf nodes, routes, monitoring, profiling. It is empty if the server refuses to start.
func TestWhoGetsIn(t *testing.T) {
	type logins = [config.PortCount]string
	const (
		own   = "authorization { user: u, password: p }"
		users = "authorization { timeout: 30, users: [{ user: u, password: p }, { user: guest, password: g }] }\n"
	)
	certificate := newAuthority(t).issue("any")
	encrypts, verifies := "tls { "+certificate.options+" }", "tls { verify: true, "+certificate.options+" }"
	byPassword := visitor{user: "u", password: "p"}
	nkey, issuer, operator, account := newKey(nkeys.CreateUser), newKey(nkeys.CreateAccount), newRealm(), newAccount()
	byNkey := fmt.Sprintf("authorization { timeout: 30, users: [{ nkey: %s }, { user: u, password: p, allowed_connection_types: [MQTT] }] }",
		nkey.public)
	callout := fmt.Sprintf("authorization { timeout: 30, users: [{ user: s, password: s }], auth_callout { issuer: %s, auth_users: [s] } }",
		issuer.public)
	admitByPassword := func(request *jwt.AuthorizationRequestClaims) string {
		if request.ConnectOptions.Password != "p" {
			return ""
		}
		user := jwt.NewUserClaims(request.UserNkey)
		user.Audience = config.GlobalAccount
		return issuer.signs(user)
	}

	for _, row := range []struct {
		login  string
		blocks logins
		with   visitor
		want   [len(addressKinds)]string
	}{
		{"none", logins{}, byPassword,
			[...]string{"MMMMMMM", "mMMMMmm", "AAAAAAA", "AAAAAAA", "AAAAAAA"}},
		{"TLS without a login", logins{encrypts, encrypts, encrypts, encrypts}, byPassword,
			[...]string{"MMMMMMM", "mMMMMmm", "AAAAAAA", "AAAAAAA", "AAAAAAA"}},
		{"only the system account", logins{"accounts { SYS { users: [{ user: u, password: p }] } }, system_account: SYS"}, byPassword,
			[...]string{"GGGGMMM", "mGGGMmm", "AAAAMAA", "", ""}},
		{"no_auth_user", logins{users + "no_auth_user: guest"}, byPassword,
			[...]string{"GGGGMMM", "mGGGMmm", "AAAAMMM", "AAAAAAA", "AAAAAAA"}},
		{"users", logins{users, config.ClusterPort: own}, byPassword,
			[...]string{"LLLLLMM", "lLLLLmm", "LLLLLMM", "LLLLLAA", "LLLLLAA"}},
		{"users, and none for routes", logins{users}, byPassword,
			[...]string{"LLLLMMM", "lLLLMmm", "LLLLMMM", "", ""}},
		{"users, and a trusted network", logins{users, config.ClusterPort: "trusted_network: true"}, byPassword,
			[...]string{"LLLLAMM", "lLLLAmm", "LLLLAMM", "LLLLAAA", "LLLLAAA"}},
		{"users, and a guest for WebSockets", logins{users, "no_auth_user: guest", config.ClusterPort: own}, byPassword,
			[...]string{"LGLLLMM", "lGLLLmm", "LGLLLMM", "LALLLAA", "LALLLAA"}},
		{"a token", logins{"authorization { timeout: 30, token: p }", config.LeafPort: own, config.ClusterPort: own},
			visitor{user: "u", password: "p", token: "p"},
			[...]string{"LLLLLMM", "lLLLLmm", "LLLLLMM", "LLLLLAA", "LLLLLAA"}},
		{"an nkey, and a password for MQTT", logins{byNkey, config.ClusterPort: own}, visitor{user: "u", password: "p", nkey: nkey},
			[...]string{"LLLLLMM", "lLLLLmm", "LLLLLMM", "LLLLLAA", "LLLLLAA"}},
		{"a callout", logins{callout, config.ClusterPort: own}, byPassword,
			[...]string{"LLLLLMM", "lLLLLmm", "LLLLLMM", "LLLLLAA", "LLLLLAA"}},
		{"an operator", logins{operator.config(memoryResolver, operator.signer.signs(account.claims)), config.ClusterPort: own},
			visitor{user: "u", password: "p", jwt: account.user(account.key, bearer).JWT},
			[...]string{"LLLLLMM", "lLLLLmm", "LLLLLMM", "LLLLLAA", "LLLLLAA"}},
		{"the other blocks", logins{"", own, own, own, own}, byPassword,
			[...]string{"MLLLLMM", "mLLLLmm", "ALLLLAA", "ALLLLAA", "ALLLLAA"}},
		{"certificates", logins{verifies, verifies, verifies, verifies, encrypts}, visitor{tls: certificate.settings},
			[...]string{"LLLLLMM", "lLLLLmm", "LLLLLMM", "LLLLLAA", "LLLLLAA"}},
	} {
		for column, kind := range addressKinds {
			t.Run(row.login+"/"+kind.name, func(t *testing.T) {
				t.Setenv(defaultHostVariable, kind.variable)
				file := filepath.Join(t.TempDir(), "conf")
				writeFile(t, file, withEveryPort(kind.clients, kind.others, row.blocks))
				o := Options{ConfigFile: file}
				if row.want[column] == "" {
					if _, _, err := Check(o); err == nil {
						t.Fatal("the configuration is accepted")
					}
					return
				}

				s := start(t, o)
				if row.blocks[config.ClientPort] == callout {
					service := must(inProcess(s, nats.UserInfo("s", "s")))
					defer service.Close()
					serveCallout(service, issuer, admitByPassword)
				}
				p := s.process.Load()
				var got []byte
				for port := range config.PortCount {
					var without visitor
					with := row.with
					if with.tls = nil; strings.HasPrefix(row.blocks[port], "tls") {
						without.tls = &tls.Config{ServerName: "127.0.0.1", RootCAs: certificate.settings.RootCAs}
						with.tls = certificate.settings
					}
					got = append(got, whoGetsIn(t, p, port, without, with))
				}
				if string(got) != row.want[column] {
					t.Errorf("got %s, want %s", got, row.want[column])
				}
			})
		}
	}
}

func TestTheSystemPasswordAdmitsOnlyItsUserFromAnotherMachine(t *testing.T) {
	t.Setenv(systemPasswordVariable, "p")
	file := filepath.Join(t.TempDir(), "conf")
	writeFile(t, file, "listen: -1")
	s := start(t, Options{ConfigFile: file})

	for _, without := range []visitor{{}, {user: "admin", password: "wrong"}, {user: "sensor", password: "p"}} {
		if got := whoGetsIn(t, s.process.Load(), config.ClientPort, without, visitor{user: "admin", password: "p"}); got != ownOrLogin {
			t.Errorf("beside %+v, the port admits %c, want %c", without, got, ownOrLogin)
		}
	}
}

// TestEveryPortIsTested fails for a new port that is no config.Port. A new config.Port fails TestWhoGetsIn until each cell has a letter for it.
func TestEveryPortIsTested(t *testing.T) {
	var count func(reflect.Type) int
	count = func(block reflect.Type) (ports int) {
		for field := range block.Fields() {
			if field.Type.Kind() == reflect.Struct {
				ports += count(field.Type)
			} else if strings.HasSuffix(field.Name, "Port") {
				ports++
			}
		}
		return ports
	}
	if ports := count(reflect.TypeFor[config.Config]()); ports != int(config.PortCount) {
		t.Errorf("the configuration has %d ports, and config.Port has %d", ports, config.PortCount)
	}
	for port, tested := range testedPorts {
		if tested.enter == nil {
			t.Errorf("testedPorts has no row for %v", config.Port(port))
		}
	}
}

// withEveryPort returns a configuration with every port. blocks holds further options of each.
func withEveryPort(clients, others string, blocks [config.PortCount]string) (text string) {
	for port := range config.PortCount {
		address, more := others, blocks[port]
		if port == config.ClientPort {
			address = clients
		}
		if port == config.WebSocketPort && !strings.HasPrefix(more, "tls") {
			more += "\nno_tls: true"
		}
		text += fmt.Sprintf(testedPorts[port].option, address, more) + "\n"
	}
	return text
}

func addressOf(p *process, port config.Port, host string) string {
	return listening(host, testedPorts[port].addr(p.listeners(&p.Config)))
}

// whoGetsIn tries a port from this machine and from another, without and with a login.
func whoGetsIn(t *testing.T, p *process, port config.Port, without, with visitor) byte {
	enter := func(host string, v visitor) error { return testedPorts[port].enter(addressOf(p, port, host), v) }
	isTold := func(err error) bool {
		return strings.Contains(strings.ToLower(fmt.Sprint(err)), strings.ToLower(p.StrangerRefusal(port)))
	}
	local, localLogin := enter("127.0.0.1", without), enter("127.0.0.1", with)
	remote, remoteLogin := enter(publicAddress, without), enter(publicAddress, with)
	unreachable := errors.Is(remote, syscall.ECONNREFUSED) || errors.Is(remote, nats.ErrNoServers)

	switch {
	case localLogin != nil:
	case local == nil && remote == nil && remoteLogin == nil:
		return anybody
	case local != nil && remote != nil && remoteLogin == nil:
		return withLogin
	case local == nil && isTold(remote) && isTold(remoteLogin):
		return ownMachine
	case local == nil && isTold(remote) && remoteLogin == nil:
		return ownOrLogin
	case local == nil && unreachable:
		return loopback
	case unreachable:
		return loopbackLogin
	}
	t.Errorf("%v: this machine gets %v, and with a login %v; another gets %v, and with a login %v", port, local, localLogin, remote, remoteLogin)
	return '?'
}

func enterAsClient(plain, secure string) func(string, visitor) error {
	return func(address string, v visitor) error {
		scheme, options := plain, []nats.Option{nats.Timeout(patience), nats.NoReconnect(), nats.UserInfo(v.user, v.password), nats.Token(v.token)}
		if v.tls != nil {
			scheme, options = secure, append(options, nats.Secure(v.tls))
		}
		if v.nkey.KeyPair != nil {
			options = append(options, nats.Nkey(v.nkey.public, v.nkey.Sign))
		}
		if v.jwt != "" {
			options = append(options, nats.UserJWT(func() (string, error) { return v.jwt, nil }, func([]byte) ([]byte, error) { return nil, nil }))
		}
		nc, err := nats.Connect(scheme+"://"+address, options...)
		nc.Close()
		return err
	}
}

func enterAsDevice(address string, v visitor) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	if v.tls != nil {
		conn = tls.Client(conn, v.tls)
	}
	return connectDevice(conn, v)
}

func connectDevice(conn net.Conn, v visitor) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	device := paho5.NewClient(paho5.ClientConfig{Conn: conn, PacketTimeout: patience})
	answer, err := device.Connect(ctx, &paho5.Connect{
		CleanStart: true, Username: v.user, UsernameFlag: v.user != "",
		Password: []byte(cmp.Or(v.jwt, v.password)), PasswordFlag: v.password != "",
	})
	switch {
	case err == nil, answer == nil:
		return err
	case answer.ReasonCode == byte(mqttwire.ServerUnavailable): // for want of JetStream, which is asked only after the login
		return nil
	}
	return fmt.Errorf("%w: %+v", err, answer.Properties)
}

func enterAsLeaf(address string, v visitor) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	must(0, conn.SetDeadline(time.Now().Add(patience)))
	lines := bufio.NewReader(conn)
	greeting, err := lines.ReadString('\n')
	if err != nil {
		return err
	}
	var signature []byte
	if v.nkey.KeyPair != nil {
		var info struct{ Nonce string }
		must(0, json.Unmarshal([]byte(strings.TrimPrefix(greeting, "INFO ")), &info))
		signature = must(v.nkey.Sign([]byte(info.Nonce)))
	}
	if v.tls != nil {
		conn = tls.Client(conn, v.tls)
		lines = bufio.NewReader(conn)
	}
	name := conn.LocalAddr().String()
	connect := must(json.Marshal(map[string]string{
		"server_id": name, "name": name, "version": "2.12.0", "user": v.user, "pass": v.password, "jwt": v.jwt,
		"nkey": v.nkey.public, "sig": base64.RawURLEncoding.EncodeToString(signature),
	}))
	if _, err := fmt.Fprintf(conn, "CONNECT %s\r\nPING\r\n", connect); err != nil {
		return err
	}
	for {
		switch line, err := lines.ReadString('\n'); {
		case err != nil, line == "PONG\r\n":
			return err
		case strings.HasPrefix(line, "-ERR"):
			return errors.New(line)
		}
	}
}

// enterAsServer names another cluster, which a server objects to only after it has accepted the login.
func enterAsServer(address string, v visitor) error {
	conn, err := tcp.DialPeer(context.Background(), address, tcp.PeerOptions{TLS: v.tls, Timeout: patience, WriteDeadline: patience})
	if err != nil {
		return err
	}
	defer conn.Close(io.EOF)
	hello := &peerwire.Hello{
		Version: peerwire.Version, Versions: peerwire.Versions{Oldest: 1, Newest: 1}, ID: 1, Name: "other", Cluster: "other",
		User: v.user, Password: v.password,
	}
	if err := conn.Greet(&peerwire.Greeting{Hello: hello}); err != nil {
		return err
	}
	answer, err := conn.Greeted()
	if err != nil || answer.Refused == peerwire.RefusedCluster {
		return err
	}
	return errors.New(answer.Text)
}

func enterByHTTP(path string) func(string, visitor) error {
	return func(address string, _ visitor) error {
		status, body, err := fetch("http://" + address + path)
		if err == nil && status != http.StatusOK {
			return errors.New(body)
		}
		return err
	}
}

func fetch(url string) (status int, body string, err error) {
	client := http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}
	answer, err := client.Get(url)
	if err != nil {
		return 0, "", err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	return answer.StatusCode, string(text), err
}
