package embedded

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	paho3 "github.com/eclipse/paho.mqtt.golang"
	"github.com/nats-io/nats.go"

	"weir/node/auth"
	"weir/node/config"
)

const otherSite = "https://other.test"

// admitsPage reports whether a NATS client gets in on the WebSocket port with an Origin.
func (s *testServer) admitsPage(origin string, options ...nats.Option) bool {
	options = append(options, nats.WebSocketConnectionHeaders(http.Header{"Origin": {origin}}), nats.Timeout(patience), nats.NoReconnect())
	nc, err := nats.Connect("ws://"+s.addresses[auth.WebSocket], options...)
	nc.Close()
	return err == nil
}

func TestAPageOfAnotherSiteIsNoGuest(t *testing.T) {
	const users = "authorization { users: [ {user: guest}, {user: app, password: p} ] }\n"
	r, a := newRealm(), newAccount()
	operators := r.config(memoryResolver, r.signer.signs(a.claims)) + fmt.Sprintf("\ndefault_sentinel: %q\n", a.user(a.signer, bearer).JWT)
	for name, c := range map[string]struct {
		server, port string
		login        nats.Option // nil if there is none
	}{
		"no users":          {},
		"only system users": {server: "accounts { SYS { users: [ {user: app, password: p} ] } }, system_account: SYS", login: nats.UserInfo("app", "p")},
		"no_auth_user":      {server: users + "no_auth_user: guest", login: nats.UserInfo("app", "p")},
		"that of the port":  {server: users, port: "no_auth_user: guest", login: nats.UserInfo("app", "p")},
		"default_sentinel":  {server: operators, login: a.user(a.signer, bearer).option()},
	} {
		t.Run(name, func(t *testing.T) {
			text := c.server + "\nwebsocket { listen: \"127.0.0.1:-1\", no_tls: true, handshake_timeout: 120\n" + c.port + "\n%s }"
			s := newTestServer(t, true).start(fmt.Sprintf(text, ""))
			if s.admitsPage(otherSite) || s.admitsPage(otherSite, nats.UserInfo("guest", "")) || s.admitsPage(otherSite, nats.Token("made up")) {
				t.Fatal("the page is admitted without a login")
			}
			s.await(`a web page of "https://other.test" needs a login`, 1)
			if c.login != nil && !s.admitsPage(otherSite, c.login) {
				t.Error("the page is refused with a login")
			}
			if !s.admitsPage("http://localhost:5173") || s.dial(auth.WebSocket, login{}) == nil {
				t.Error("a local page or a program is refused")
			}
			if !newTestServer(t, true).start(fmt.Sprintf(text, `allowed_origins: ["https://other.test"]`)).admitsPage(otherSite) {
				t.Error("a listed page is refused")
			}
		})
	}
}

func TestAPageOfAnotherSiteIsNoGuestOverMQTT(t *testing.T) {
	s := newTestServer(t, true).start(webProtocols("", "no_tls: true", ""))
	page := func(origin string) *paho3.ClientOptions {
		return by(s.webURL(), s.deviceOptions("")).SetHTTPHeaders(http.Header{"Origin": {origin}})
	}
	if s.tryDevice(page(otherSite)) != nil || s.tryDevice(page("http://localhost:5173")) == nil {
		t.Error("the page of another site is admitted, or the local one is refused")
	}
}

func TestMonitoringIsReadableOnlyByLocalAndListedPages(t *testing.T) {
	const profiles = "prof_port: -1\n" + webPort
	s := newTestServer(t, true).start(profiles)
	ask := func(url, host, origin string) *http.Response {
		request := must(http.NewRequest(http.MethodGet, url, nil))
		request.Host, request.Header = net.JoinHostPort(host, request.URL.Port()), http.Header{"Origin": {origin}, "Accept-Language": {"en"}}
		response := must((&http.Client{Timeout: patience}).Do(request))
		must(0, response.Body.Close())
		return response
	}
	expect := func(readers map[string]string, rebound int) {
		t.Helper()
		for _, url := range []string{
			s.http + "/varz", s.http + "/metrics", s.http + "/stacksz", s.http + "/console/state",
			"http://" + s.weir.profiler.addr().String() + "/debug/pprof/cmdline",
		} {
			for origin, want := range readers {
				h := ask(url, "localhost", origin).Header
				if got := h.Get("Access-Control-Allow-Origin"); got != want || h.Get("Vary") != "Origin" {
					t.Errorf("%s may be read by %q if %q asks, want %q; Vary is %q", url, got, origin, want, h.Get("Vary"))
				}
			}
			if got := ask(url, "other.test", "").StatusCode; got != rebound {
				t.Errorf("%s under the name of a site: status %d, want %d", url, got, rebound)
			}
		}
	}

	expect(map[string]string{"": "*", otherSite: "", "null": "", "http://localhost:3000": "http://localhost:3000"}, http.StatusForbidden)
	s.reload(profiles + `http_allowed_origins: ["https://other.test"]`)
	expect(map[string]string{otherSite: otherSite, "https://third.test": ""}, http.StatusOK)
	if s.admitsPage(otherSite) || !s.admitsPage("http://localhost:3000") {
		t.Error("the list of dashboards has changed who may open a WebSocket")
	}
}

func TestNoProtocolSkipsALoginOnTheWebSocketPort(t *testing.T) {
	ca := newAuthority(t)
	own, holder := ca.issue("server"), ca.issue("known").settings
	bare := &tls.Config{ServerName: holder.ServerName, RootCAs: holder.RootCAs}
	const (
		plain, verify = "no_tls: true", "tls { @TLS@, verify: true }"
		token, users  = "authorization { token: t }", `authorization { users: [ {user: app, password: p}, {user: guest}, {user: "CN=known"} ] }` + "\n"
	)
	logins := map[string]login{
		"nothing": {}, "port": {User: "u", Pass: "t", Token: "t"}, "server": {User: "app", Pass: "p", Token: "p"},
		"block": {User: "own", Pass: "p"}, "name": {User: "guest"},
	}
	const all = "block name nothing port server"
	for name, c := range map[string]struct {
		server, web, block string // block is for both mqtt and leafnodes
		tls                *tls.Config
		admits             string
	}{
		"the port's login":                 {web: plain + "\n" + token, admits: "port"},
		"the port's and the server's":      {server: "authorization { token: p }", web: plain + "\n" + token, admits: "port"},
		"the block's and the port's":       {web: plain + "\n" + token, block: "authorization { user: own, password: p }", admits: "block"},
		"the port maps certificates":       {server: users, web: "tls { @TLS@, verify_and_map: true }", tls: ca.issue("unknown").settings},
		"the port maps a known one":        {server: users, web: "tls { @TLS@, verify_and_map: true }", tls: holder, admits: all},
		"only a certificate":               {web: plain, block: verify},
		"only a certificate, not shown":    {web: "tls { @TLS@, verify: optional }", block: verify, tls: bare},
		"only a certificate, shown":        {web: "tls { @TLS@, verify: optional }", block: verify, tls: holder, admits: all},
		"a certificate or the port's":      {web: plain + "\n" + token, block: verify, admits: "port"},
		"a certificate or a password":      {server: users + "no_auth_user: guest", web: plain, block: verify, admits: "server"},
		"a certificate or the block's":     {web: plain, block: verify + "\nauthorization { user: own, password: p }", admits: "block"},
		"a certificate or the port's user": {server: users, web: plain + "\nno_auth_user: guest", block: verify, admits: "name nothing server"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestServer(t, true).start(strings.ReplaceAll(webProtocols(c.server, c.web, c.block), "@TLS@", own.options))
			for _, way := range []auth.ConnType{auth.MQTTWebSocket, auth.LeafWebSocket} {
				for name, l := range logins {
					if got, want := s.try(way, c.tls, l), strings.Contains(c.admits, name); (got != refused) != want {
						t.Errorf("%v with the login %q: %s, want admitted %t", way, name, got, want)
					}
				}
			}
		})
	}
}

func webProtocols(server, web, block string) string {
	return fmt.Sprintf(`server_name: s, jetstream { store_dir: "@DIR@" }
		%s
		websocket { listen: "127.0.0.1:-1", handshake_timeout: 120, %s }
		mqtt { listen: "127.0.0.1:-1"
		%[3]s }
		leafnodes { listen: "127.0.0.1:-1", compression: off
		%[3]s }`, server, web, block)
}

func TestAReloadThatDemandsCertificatesReachesTheWebSocketPort(t *testing.T) {
	own := newAuthority(t).issue("server")
	text := func(verify bool) string {
		return webProtocols("", "no_tls: true", fmt.Sprintf("tls { %s, verify: %t }", own.options, verify))
	}
	s := newTestServer(t, true).start(text(false))
	if s.try(auth.MQTTWebSocket, nil, login{}) == refused {
		t.Fatal("refused before the reload")
	}
	s.reload(text(true))
	if s.try(auth.MQTTWebSocket, nil, login{}) != refused {
		t.Fatal("admitted after the reload")
	}
	s.await("set verify in the tls of the websocket block", 1)
}

func TestTheWebSocketPortHasALoginOnlyIfNoProtocolAdmitsAGuest(t *testing.T) {
	verify := "tls { " + newAuthority(t).issue("server").options + ", verify: true }"
	for _, guestType := range []string{"STANDARD", "WEBSOCKET", "MQTT_WS", "LEAFNODE_WS"} {
		users := "authorization { users: [ {user: guest, allowed_connection_types: [" + guestType + "]} ] }\n"
		for _, text := range []string{
			webProtocols(users+"no_auth_user: guest", "no_tls: true", ""),
			webProtocols(users+"no_auth_user: guest", "no_tls: true", verify),
			webProtocols(users, "no_tls: true, no_auth_user: guest", verify),
			strings.Replace(webProtocols(users, "no_tls: true", ""), "mqtt {", "mqtt { no_auth_user: guest,", 1),
			strings.Replace(webProtocols(users, "no_tls: true", verify), "mqtt {", "mqtt { no_auth_user: guest,", 1),
		} {
			s := newTestServer(t, false)
			loaded := must(load(&Options{ConfigFile: s.write(text)}, nil))
			a := must(auth.New(authConfig(loaded)))
			closed := a.Required(auth.WebSocket) && a.Required(auth.MQTTWebSocket) && a.Required(auth.LeafWebSocket)
			if got := loaded.HasLogin(config.WebSocketPort); got != closed {
				t.Errorf("HasLogin is %t for\n%s", got, text)
			}
		}
	}
}
