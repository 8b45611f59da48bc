//go:build unix

package embedded

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"weir/node/auth"
	"weir/spec/browser"
	"weir/spec/gate"
)

// sendScript opens a WebSocket, sends operations and a PING, and says whether the server answers that.
const sendScript = `(url, operations) => new Promise(done => {
	const socket = new WebSocket(url)
	socket.binaryType = 'arraybuffer'
	socket.onopen = () => socket.send(operations + 'PING\r\n')
	socket.onmessage = m => new TextDecoder().decode(m.data).includes('PONG') && done('admitted')
	socket.onclose = () => done('refused')
})`

// readScript says whether the page can read monitoring data. It first has the browser cache an answer to a request without an Origin.
const readScript = `async url => {
	await fetch(url, {mode: 'no-cors'}).catch(() => {})
	const text = await fetch(url, {cache: 'force-cache'}).then(answer => answer.text(), () => '')
	return text.includes('server_id') ? 'admitted' : 'refused'
}`

func TestChromiumGivesPagesOfOtherSitesNothing(t *testing.T) {
	gate.Only(t, "starts a browser")
	tab := browser.Start(t)
	tab.IgnoreLog()
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.SetCookie(w, &http.Cookie{Name: "session", Value: "t", Domain: "shop.test"})
		_, _ = io.WriteString(w, "<!doctype html><title>page</title>")
	}))
	defer site.Close()
	at := func(host, url string) string { return strings.Replace(url, "127.0.0.1", host, 1) }

	withoutLogin := newTestServer(t, true).start(webPort + fmt.Sprintf("http_allowed_origins: [%q]", at("dash.test", site.URL)))
	withToken := newTestServer(t, true).start(webPort + "authorization { token: t, timeout: 120 }")
	withCookie := newTestServer(t, true).start(fmt.Sprintf(`authorization { token: t, timeout: 120 }
		websocket { listen: "127.0.0.1:-1", no_tls: true, handshake_timeout: 120, token_cookie: session, allowed_origins: [%q] }`,
		at("app.shop.test", site.URL)))
	send := func(s *testServer, host, operations string) string {
		return tab.Run(sendScript, at(host, "ws://"+s.addresses[auth.WebSocket]), operations)
	}

	const connect = "CONNECT {}\r\n"
	for _, page := range []struct{ host, monitoring, openPort, cookie string }{
		{host: "app.shop.test", monitoring: refused, openPort: refused, cookie: admitted},
		{host: "blog.shop.test", monitoring: refused, openPort: refused, cookie: refused}, // the browser sends the cookie for it too
		{host: "other.test", monitoring: refused, openPort: refused, cookie: refused},
		{host: "dash.test", monitoring: admitted, openPort: refused, cookie: refused},
		{host: "localhost", monitoring: admitted, openPort: admitted, cookie: refused},
	} {
		tab.Open(at(page.host, site.URL))
		for _, c := range []struct{ what, got, want string }{
			{"monitoring", tab.Run(readScript, withoutLogin.http+"/varz"), page.monitoring},
			{"the open port", send(withoutLogin, "127.0.0.1", connect), page.openPort},
			{"the open port without CONNECT", send(withoutLogin, "127.0.0.1", ""), page.openPort},
			{"the cookie", send(withCookie, "ws.shop.test", connect), page.cookie},
			{"a token of its own", send(withToken, "127.0.0.1", `CONNECT {"auth_token":"t"}`+"\r\n"), admitted},
		} {
			if c.got != c.want {
				t.Errorf("a page of %s, with %s: %s, want %s", page.host, c.what, c.got, c.want)
			}
		}
	}

	// After DNS rebinding, a page has the origin of the monitoring port under the name of its own site.
	for host, want := range map[string]string{"other.test": refused, "localhost": admitted, "127.0.0.1": admitted} {
		tab.Open(at(host, withoutLogin.http))
		if got := tab.Run(readScript, "/varz"); got != want {
			t.Errorf("the monitoring port as %s: %s, want %s", host, got, want)
		}
	}
}
