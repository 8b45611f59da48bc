package embedded

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"weir/node/config"
	"weir/node/engine"
	"weir/node/event"
	"weir/transport/tcp"
)

func TestCheckNamesThePortsThatWouldRefuseOtherMachines(t *testing.T) {
	const login = "authorization { user: a, password: a }\n"
	for text, want := range map[string]string{
		"port: 4222":                             "clients",
		"port: 4222, leafnodes { port: 7422 }":   "clients, leaf nodes",
		"host: 127.0.0.1, leaf { port: 7422 }":   "leaf nodes",
		login + "http: 8222":                     "monitoring",
		login + `http: "0.0.0.0:8222"`:           "",
		"host: 0.0.0.0, http: 8222":              "",
		"host: 127.0.0.1, http: 1, prof_port: 2": "",
	} {
		_, notices, err := Check(inFile(t, text))
		var ports []string
		for _, notice := range notices {
			port, _, _ := strings.Cut(strings.TrimPrefix(notice, "the port for "), " serves only its own machine")
			ports = append(ports, port)
		}
		if err != nil || strings.Join(ports, ", ") != want {
			t.Errorf("%s: got %q and %v, want notices for %q", text, notices, err, want)
		}
	}
}

func TestStrangersLearnOnlyTheStatusFromHealthz(t *testing.T) {
	s := start(t, inFile(t, `port: -1, http_port: -1, http_base_path: "/m"
		leafnodes { remotes: [{ url: "nats://127.0.0.1:1" }] }`))
	p := s.process.Load()
	refusal := p.StrangerRefusal(config.MonitoringPort) + "\n"
	for path, want := range map[string]string{
		"/m/healthz":                                          `200 {"status":"ok"}`,
		"/m/healthz?js-server-only=true":                      `200 {"status":"ok"}`,
		"/m/healthz?js-server-only=what":                      `400 {"status":"error"}`,
		"/m/healthz?leaf-remotes-connected=true&details=true": `503 {"status":"unavailable"}`,
		"/m/healthz?account=A":                                "403 " + refusal,
		"/m/healthz/../varz":                                  "403 " + refusal,
		"/m/":                                                 "403 " + refusal,
		"/m/metrics":                                          "403 " + refusal,
	} {
		status, body, err := fetch("http://" + addressOf(p, config.MonitoringPort, publicAddress) + path)
		if got := fmt.Sprint(status, " ", body); err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", path, got, err, want)
		}
	}

	// A program that serves the handler itself decides who reaches it.
	own := httptest.NewRecorder()
	if s.MonitorHandler().ServeHTTP(own, httptest.NewRequest(http.MethodGet, "/m/varz", nil)); own.Code != http.StatusOK {
		t.Errorf("MonitorHandler answers %d", own.Code)
	}
}

func TestReloadsOpenAndCloseThePorts(t *testing.T) {
	const own = "authorization { user: u, password: p }"
	o := inFile(t, withEveryPort("-1", "-1", [config.PortCount]string{}))
	log := newLogLines()
	o.Logger = slog.New(log)
	s := start(t, o)
	p := s.process.Load()
	reloadTo := func(want string, blocks [config.PortCount]string) {
		t.Helper()
		writeFile(t, o.ConfigFile, withEveryPort("-1", "-1", blocks))
		must(0, s.Reload())
		var got []byte
		for port := range config.PortCount {
			got = append(got, whoGetsIn(t, p, port, visitor{}, visitor{user: "u", password: "p"}))
		}
		if string(got) != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}

	reloadTo("LLLLLMM", [config.PortCount]string{own, config.ClusterPort: own})
	closed := make(chan struct{})
	options := []nats.Option{nats.UserInfo("u", "p"), nats.NoReconnect(), nats.Timeout(patience)}
	remote := must(nats.Connect(addressOf(p, config.ClientPort, publicAddress), append(options, nats.ClosedHandler(func(*nats.Conn) { close(closed) }))...))
	defer remote.Close()
	local := must(nats.Connect(s.ClientURL(), options...))
	defer local.Close()
	inside := must(inProcess(s, options...))
	defer inside.Close()
	peer := inFile(t, "port: -1\n"+member("peer", own, `"nats://`+addressOf(p, config.ClusterPort, publicAddress)+`"`))
	start(t, peer)
	log.await(t, "Route connection created", 1)

	reloadTo("MMMMMMM", [config.PortCount]string{})
	within(t, closed)
	log.await(t, "the cluster port serves only its own machine", 1)
	log.await(t, "Refused 127.0.0.1", int(config.PortCount))
	must(0, errors.Join(local.FlushTimeout(patience), inside.FlushTimeout(patience)))
}

func TestOnlyASecretAdmitsAnotherMachineBesideAGuest(t *testing.T) {
	const (
		ports = "port: -1, websocket { port: -1, no_tls: true }\n"
		users = "authorization { timeout: 30, users: [{ user: u, password: p }, { user: guest }, { user: named }] }\n"
	)
	o := inFile(t, ports+users+"no_auth_user: guest")
	log := newLogLines()
	o.Logger = slog.New(log)
	s := start(t, o)
	p := s.process.Load()
	remote := addressOf(p, config.ClientPort, publicAddress)
	for _, port := range []config.Port{config.ClientPort, config.WebSocketPort} {
		for _, name := range []string{"", "guest", "named"} {
			err := testedPorts[port].enter(addressOf(p, port, publicAddress), visitor{user: name})
			if !strings.Contains(fmt.Sprint(err), "and users with a login") {
				t.Errorf("%v: the user %q gets %v", port, name, err)
			}
		}
		log.await(t, p.StrangerRefusal(port), 1)
	}

	early := open(t, must(net.Dial("tcp", remote)))
	if early.info["auth_required"] != true {
		t.Errorf("another machine is not asked for a login: %v", early.info)
	}
	if _, isOpen := early.exchange("SUB > 1\r\n"); isOpen {
		t.Error("another machine subscribes without a CONNECT")
	}

	// A reload keeps a user for as long as it has a login.
	user := open(t, must(net.Dial("tcp", remote))).logIn(login{User: "u", Pass: "p"})
	for _, step := range []struct {
		text  string
		stays bool
	}{{users + "no_auth_user: named", true}, {"", false}} {
		writeFile(t, o.ConfigFile, ports+step.text)
		must(0, s.Reload())
		if _, isOpen := user.exchange(""); isOpen != step.stays {
			t.Errorf("after a reload to %q, the user is connected: %v", step.text, isOpen)
		}
	}
}

func TestOnlyACalloutAdmitsTheSentinelOfAnotherMachine(t *testing.T) {
	for _, c := range []struct {
		host            string
		callout, admits bool
	}{{}, {callout: true, admits: true}, {host: "host: 0.0.0.0\n", admits: true}} {
		r, a := newRealm(), newAccount()
		service := a.user(a.signer, nil)
		if c.callout {
			a.claims.Authorization.AuthUsers.Add(service.signer.public)
		}
		text := c.host + r.config(memoryResolver, r.signer.signs(a.claims)) +
			fmt.Sprintf("\nport: -1, websocket { port: -1, no_tls: true }, default_sentinel: %q\n", a.user(a.signer, bearer).JWT)
		p := start(t, inFile(t, text)).process.Load()
		if c.callout {
			nc := must(nats.Connect(addressOf(p, config.ClientPort, "127.0.0.1"), service.option(), nats.Timeout(patience)))
			t.Cleanup(nc.Close)
			serveCallout(nc, a.key, func(request *jwt.AuthorizationRequestClaims) string { return a.issue(request.UserNkey, a.key, nil) })
		}

		for _, port := range []config.Port{config.ClientPort, config.WebSocketPort} {
			enter, remote := testedPorts[port].enter, addressOf(p, port, publicAddress)
			must(0, enter(addressOf(p, port, "127.0.0.1"), visitor{}))
			must(0, enter(remote, visitor{jwt: a.user(a.signer, bearer).JWT}))
			if err := enter(remote, visitor{}); (err == nil) != c.admits || err != nil && !strings.Contains(err.Error(), "and users with a login") {
				t.Errorf("%+v, %v: another machine without a login gets %v", c, port, err)
			}
		}

		// Check dials nobody.
		_, _, err := Check(inFile(t, text+`cluster { name: c, port: -1, trusted_network: true, routes: ["nats://192.0.2.1:6222"] }`))
		if (err == nil) != c.admits || err != nil && !strings.Contains(err.Error(), "remove default_sentinel") {
			t.Errorf("%+v: with a route to another machine, the check says %v", c, err)
		}
	}
}

func TestDevicesOfOtherMachinesLogInAtAWebSocketPortWithoutALogin(t *testing.T) {
	o := inFile(t, "port: -1, websocket { port: -1, no_tls: true }, mqtt { port: -1, authorization { user: u, password: p } }")
	o.StoreDir = t.TempDir()
	p := start(t, o).process.Load()
	address := addressOf(p, config.WebSocketPort, publicAddress)
	conn, _, err := tcp.RequestWebSocket(must(net.Dial("tcp", address)), &url.URL{Host: address, Path: "/mqtt"}, false, false)
	must(0, err)
	defer conn.Close()
	if err := connectDevice(conn, visitor{user: "u", password: "p"}); err != nil {
		t.Errorf("the device gets %v", err)
	}
	if err := testedPorts[config.WebSocketPort].enter(address, visitor{user: "u", password: "p"}); err == nil {
		t.Error("another machine gets in as a NATS client, whose credentials nobody checks")
	}
}

// A page can point its site's name at any address of the visitor's machine, and the fence lets that visitor pass.
func TestPagesDoNotReachAFencedPortByAnotherAddress(t *testing.T) {
	for address, want := range map[string]int{"-1": http.StatusForbidden, `"0.0.0.0:-1"`: http.StatusOK} {
		p := start(t, inFile(t, "port: -1, http: "+address)).process.Load()
		own := &net.TCPAddr{IP: net.IPv4(203, 0, 113, 1), Port: 8222}
		ctx := context.WithValue(t.Context(), http.LocalAddrContextKey, own)
		request := httptest.NewRequestWithContext(ctx, http.MethodGet, "http://site.test:8222/varz", nil)
		request.RemoteAddr = own.String()
		request.Header.Set("User-Agent", "Mozilla/5.0")
		got := httptest.NewRecorder()
		if p.monitor.server.Handler.ServeHTTP(got, request); got.Code != want {
			t.Errorf("http: %s answers %d, want %d", address, got.Code, want)
		}
	}
}

func TestAProxyHeaderDoesNotPassTheFence(t *testing.T) {
	p := start(t, inFile(t, "port: -1, proxy_protocol: true")).process.Load()
	conn := must(net.Dial("tcp", addressOf(p, config.ClientPort, publicAddress)))
	defer conn.Close()
	must(0, conn.SetDeadline(time.Now().Add(patience)))
	must(io.WriteString(conn, "PROXY TCP4 127.0.0.1 127.0.0.1 1 2\r\nCONNECT {}\r\nPING\r\n"))
	if text := string(must(io.ReadAll(conn))); !strings.HasSuffix(text, "-ERR '"+p.StrangerRefusal(config.ClientPort)+"'\r\n") {
		t.Errorf("the stranger hears %q", text)
	}
}

func TestTheEnvironmentOpensNoPortOfAProgramWithoutFileOrFlags(t *testing.T) {
	t.Setenv(defaultHostVariable, "0.0.0.0")
	p := start(t, Options{Config: "mqtt { port: -1 }"}).process.Load()
	for port, want := range map[config.Port]byte{config.ClientPort: loopback, config.MQTTPort: ownMachine} {
		if got := whoGetsIn(t, p, port, visitor{}, visitor{}); got != want {
			t.Errorf("%v: got %c, want %c", port, got, want)
		}
	}
}

// withNames makes the name server know only these names.
func withNames(t *testing.T, names map[string]string) {
	resolve := lookupIP
	t.Cleanup(func() { lookupIP = resolve })
	lookupIP = func(_ context.Context, _, name string) ([]net.IP, error) {
		if ip := net.ParseIP(cmp.Or(names[name], name)); ip != nil {
			return []net.IP{ip}, nil
		}
		return nil, errors.New("no such host")
	}
}

func TestANameForLoopbackOpensNoOtherPort(t *testing.T) {
	withNames(t, map[string]string{"here": "127.0.1.1", "public": "203.0.113.1"})
	for host, want := range map[string]bool{"here": true, "LocalHost": true, "::1": true, "::ffff:127.0.0.1": true, "public": false, "::": false} {
		o := inFile(t, fmt.Sprintf("host: %q, leafnodes { port: 7422 }", host))
		if got := must(readOptions(&o)).LocalOnly(config.LeafPort); got != want {
			t.Errorf("beside %s, the port for leaf nodes is local: %v", host, got)
		}
	}
}

func TestAServerWithRoutesToOtherMachinesIsNotCutOff(t *testing.T) {
	withNames(t, map[string]string{"here": "127.0.1.1", "there": "203.0.113.1"})
	const (
		clients = `conf:1:0: the route to %s:6222 names another machine, but the port for clients would serve only this machine`
		routes  = `conf:2:1: the route to %s:6222 names another machine, but the port for routes would serve only this machine`
	)
	for _, c := range []struct {
		top, block, route string
		want              []string
	}{
		{"port: 4222", "", "there", []string{clients, routes}},
		{"port: 4222", "", "203.0.113.1", []string{clients, routes}},
		{"port: 4222", "", "unknown", []string{clients, routes}},
		{"port: 4222", "trusted_network: true", "there", []string{clients}},
		{"host: 127.0.0.1", "", "there", []string{routes}},
		{"authorization { token: t }", "", "there", []string{routes}},
		{"host: 0.0.0.0", "", "there", nil},
		{"authorization { token: t }", "trusted_network: true", "there", nil},
		{"port: 4222", "", "here", nil},
	} {
		_, _, err := Check(inFile(t, fmt.Sprintf("%s\ncluster { port: 6222, routes: [\"nats://%s:6222\"]\n%s }", c.top, c.route, c.block)))
		problems, _ := errors.AsType[config.Problems](err)
		if len(problems) != len(c.want) || len(c.want) == 0 && err != nil {
			t.Errorf("%+v: %v", c, err)
			continue
		}
		for i, want := range c.want {
			if !strings.Contains(problems[i].Error(), fmt.Sprintf(want, c.route)) {
				t.Errorf("%+v: %v", c, problems[i])
			}
		}
	}
}

// A copy of the running seed's directory stands for a crash, after which only the log of the catalog names the other server.
func TestASeedWhoseDataNamesOtherServersIsNotCutOff(t *testing.T) {
	const closed, opened = "port: -1, server_name: seed, cluster { name: c, port: -1 }", "host: 0.0.0.0\n"
	o := inFile(t, closed)
	o.StoreDir = t.TempDir()
	must(0, start(t, o).Shutdown())
	must(0, start(t, o).Shutdown()) // nobody has joined yet

	writeFile(t, o.ConfigFile, opened+closed)
	seed := start(t, o)
	start(t, Options{Config: member("other", "", `"`+seed.ClusterURL()+`"`)})
	converges(t, func() (lacks string) {
		seed.process.Load().host.View(func(e *engine.Engine, _ event.Time) {
			if !e.KnowsOtherServers() {
				lacks = "the other server has not joined"
			}
		})
		return lacks
	})
	nc := must(nats.Connect(seed.ClientURL()))
	defer nc.Close()
	must(must(nc.JetStream(nats.MaxWait(patience))).AddStream(&nats.StreamConfig{Name: "S", Replicas: 2}))
	var crashed string
	converges(t, func() string {
		crashed = t.TempDir()
		err := os.CopyFS(crashed, os.DirFS(o.StoreDir))
		if errors.Is(err, os.ErrNotExist) { // the seed has renamed a file during the copy
			return err.Error()
		}
		must(0, err)
		return ""
	})

	const want = "the data of this server names other servers"
	writeFile(t, o.ConfigFile, closed)
	if err := seed.Reload(); !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("the reload says %v", err)
	}
	must(0, seed.Shutdown())
	if _, notices, err := Check(o); err != nil || !strings.Contains(fmt.Sprint(notices), "a start will be refused") {
		t.Errorf("the check says %q, %v", notices, err)
	}
	for _, o.StoreDir = range []string{crashed, o.StoreDir} {
		s, err := Start(t.Context(), o)
		if err == nil {
			must(0, s.Shutdown())
		}
		if strings.Count(fmt.Sprint(err), want) != 2 {
			t.Errorf("the start on %s says %v", o.StoreDir, err)
		}
	}

	// No other machine can be in a cluster on loopback.
	writeFile(t, o.ConfigFile, strings.Replace(closed, "name: c,", "name: c, host: 127.0.0.1,", 1))
	start(t, o)
}
