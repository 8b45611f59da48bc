package tcp

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
)

func endpoint(text string) net.Addr { return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(text)) }

var dashboard = []Origin{{Scheme: "https", Host: "dash.example", Port: "443"}}

func TestOnlyLocalAndListedPagesMayRead(t *testing.T) {
	for origin, want := range map[string]bool{
		"https://dash.example": true, "https://DASH.example:443": true, "http://dash.example": false, "https://dash.example:8443": false,
		"http://localhost:5173": true, "http://app.localhost": true, "http://127.0.0.2:1": true, "http://[::1]": true, "http://0.0.0.0:8000": true,
		"http://" + hostname(): true, "chrome-extension://abc": true, "file://": true,
		"https://other.test": false, "http://localhost.other.test": false, "http://127.0.0.1.other.test": false, "http://notlocalhost": false,
		"http://192.0.2.1": false, "null": false, "http://": false, "http://[::1": false,
	} {
		if got := MayRead(origin, dashboard); got != want {
			t.Errorf("%s: %t, want %t", origin, got, want)
		}
	}
}

func TestRebindingIsToldFromProxiesAndPrograms(t *testing.T) {
	const loopback = "127.0.0.1:8222"
	browser := http.Header{"User-Agent": {"Mozilla/5.0"}, "Accept-Language": {"en"}}
	for name, c := range map[string]struct {
		host, reached string
		header        http.Header
		tls, rebound  bool
	}{
		"another site":          {host: "other.test:8222", reached: loopback, header: browser, rebound: true},
		"over IPv6":             {host: "other.test:8222", reached: "[::1]:8222", header: browser, rebound: true},
		"on both families":      {host: "other.test:8222", reached: "[::ffff:127.0.0.1]:8222", header: browser, rebound: true},
		"on port 80":            {host: "other.test", reached: "127.0.0.1:80", header: browser, rebound: true},
		"posing as a proxy":     {host: "other.test:8222", reached: loopback, header: http.Header{"X-Forwarded-For": {"192.0.2.1"}}, rebound: true},
		"posing as a program":   {host: "other.test:8222", reached: loopback, header: http.Header{"User-Agent": {"curl/8"}, "Accept-Language": {""}}, rebound: true},
		"a program":             {host: "n1.example:8222", reached: "127.0.1.1:8222", header: http.Header{"User-Agent": {"Prometheus/3"}}},
		"no Host":               {reached: "127.0.0.1:80"},
		"localhost":             {host: "localhost:8222", reached: loopback, header: browser},
		"the name of the host":  {host: hostname() + ":8222", reached: loopback, header: browser},
		"an address":            {host: "[2001:db8::1]:8222", reached: loopback, header: browser},
		"a listed host":         {host: "dash.example:8222", reached: loopback, header: browser},
		"the host of the port":  {host: "written.example:8222", reached: loopback, header: browser},
		"a proxy":               {host: "console.example", reached: loopback, header: browser},
		"a proxy with its port": {host: "console.example:8443", reached: loopback, header: browser},
		"over the network":      {host: "n1.example:8222", reached: "192.0.2.1:8222", header: browser},
		"TLS":                   {host: "n1.example:8222", reached: loopback, header: browser, tls: true},
	} {
		r := &http.Request{Host: c.host, Header: c.header}
		if c.tls {
			r.TLS = &tls.ConnectionState{}
		}
		r = r.WithContext(context.WithValue(t.Context(), http.LocalAddrContextKey, endpoint(c.reached)))
		if got := Rebound(r, "Written.example", dashboard, false); got != c.rebound {
			t.Errorf("%s: %t, want %t", name, got, c.rebound)
		}
	}
}

func TestAPageIsForeignOnlyOnItsVisitorsOwnMachine(t *testing.T) {
	const site, loopback, own, other = "https://other.test", "127.0.0.1:1", "192.0.2.1:1", "192.0.2.2:1"
	for name, c := range map[string]struct {
		how                     WebSockets
		origin, host, forwarded string
		local, remote           string
		foreign                 bool
	}{
		"another site":                  {origin: site, host: "localhost:80", local: loopback, remote: loopback, foreign: true},
		"a sandboxed frame":             {origin: "null", host: "localhost:80", local: loopback, remote: loopback, foreign: true},
		"rebinding":                     {origin: "http://other.test", host: "other.test", local: loopback, remote: "[::1]:1", foreign: true},
		"the machine's public address":  {origin: site, host: own, local: own, remote: own, foreign: true},
		"a container":                   {origin: site, host: "localhost:80", local: own, remote: other, foreign: true},
		"a proxy for a local visitor":   {origin: site, host: "h", forwarded: "::1", local: loopback, remote: loopback, foreign: true},
		"a proxy for a remote visitor":  {origin: site, host: loopback, forwarded: "192.0.2.7, 127.0.0.1", local: loopback, remote: loopback},
		"a proxy with the site's name":  {origin: site, host: "other.test", local: loopback, remote: loopback},
		"a proxy that omits its port":   {origin: site + ":8443", host: "other.test", local: loopback, remote: loopback},
		"the site's name, another port": {origin: site, host: "other.test:8080", local: loopback, remote: loopback, foreign: true},
		"a proxy of another site":       {origin: site, host: "shop.test", local: loopback, remote: loopback, foreign: true},
		"a remote visitor":              {origin: site, host: hostname(), local: own, remote: other},
		"a program":                     {host: "h", local: loopback, remote: loopback},
		"a page on localhost":           {origin: "http://localhost:5173", host: "h", local: loopback, remote: loopback},
		"a page on the same address":    {origin: "http://192.0.2.1:5173", host: own, local: own, remote: own},
		"a listed page":                 {how: WebSockets{Origins: dashboard}, origin: "https://dash.example", local: loopback, remote: loopback},
		"same_origin":                   {how: WebSockets{SameOrigin: true}, origin: "http://h", host: "h", local: loopback, remote: loopback},
	} {
		r := &http.Request{Host: c.host, Header: http.Header{"Origin": {c.origin}, "X-Forwarded-For": {c.forwarded}}}
		if got := c.how.foreignPage(r, endpoint(c.local), endpoint(c.remote)); (got != "") != c.foreign {
			t.Errorf("%s: %q, want foreign %t", name, got, c.foreign)
		}
	}
}

func TestALongOriginIsCutAndStaysForeign(t *testing.T) {
	for _, size := range []int{originBytesMax - 1, originBytesMax, originBytesMax + 1, RequestBytesMax} {
		origin := ("https://other.test" + strings.Repeat("x", size))[:size]
		r := &http.Request{Header: http.Header{"Origin": {origin}}}
		if got := new(WebSockets).foreignPage(r, endpoint("127.0.0.1:1"), endpoint("127.0.0.1:2")); got != origin[:min(size, originBytesMax)] {
			t.Errorf("of %d bytes, %d are kept", size, len(got))
		}
	}
}
