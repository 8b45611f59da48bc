package tcp

import (
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// A browser lets a page of any site connect to the visitor's own machine, so a port is not private merely because it is on loopback. This
// file tells such pages from programs, and from the pages that the machine serves itself.

// MayRead reports whether a page with this Origin header may read the answers of a port without a login: it is listed, or the visitor's
// machine has served it.
func MayRead(origin string, listed []Origin) bool {
	page, err := ParseOrigin(origin)
	return err == nil && slices.Contains(listed, page) || isLocalPage(origin)
}

// isLocalPage reports whether an Origin header names something other than a web site on another machine.
func isLocalPage(origin string) bool {
	page, err := url.Parse(origin)
	switch {
	case err != nil, page.Scheme == "": // "null" stands for a local file, but every site can get it for a sandboxed frame
		return false
	case page.Scheme != "http" && page.Scheme != "https": // an installed application, or an extension of the browser
		return true
	}
	return namesThisMachine(page.Hostname())
}

// Rebound reports whether a request may come from a page whose site has pointed its own name at the loopback address, which is called DNS
// rebinding. The browser takes the port for a part of that site, so it sends no Origin and lets the page read the answer. The host on which
// the port listens, and those of the listed origins, are the operator's own. If the port is fenced, the machine's other addresses are as
// private as loopback.
func Rebound(r *http.Request, host string, listed []Origin, fenced bool) bool {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	reached := addressOf(local)
	if r.TLS != nil || !fenced && !reached.Addr().IsLoopback() { // with TLS, the certificate would not fit the site's name
		return false
	}

	// Some browsers let a page choose the User-Agent, but none lets it remove Accept-Language.
	_, hasLanguage := r.Header["Accept-Language"]
	if agent := r.UserAgent(); agent != "" && !strings.HasPrefix(agent, "Mozilla/") && !hasLanguage {
		return false
	}

	named, err := originOf("http", r.Host)
	if err != nil {
		return true
	}
	// A browser names the port that it connects to. So another port is that of a proxy which passes on its own name. Headers such as
	// X-Forwarded-For prove nothing here, because a page can set them in requests to its own site.
	if named.Port != strconv.Itoa(int(reached.Port())) {
		return false
	}
	isAddress := net.ParseIP(strings.Trim(named.Host, "[]")) != nil
	isListed := strings.EqualFold(named.Host, host) || slices.ContainsFunc(listed, func(o Origin) bool { return o.Host == named.Host })
	return named.Host != "" && !isAddress && !isListed && !namesThisMachine(named.Host)
}

// foreignPage returns the origin of a page of another site that opens a WebSocket to its visitor's own machine, or "". The request has
// passed checkOrigin.
func (w *WebSockets) foreignPage(r *http.Request, local, remote net.Addr) string {
	origin := originHeader(r)
	if origin == "" || w.SameOrigin || len(w.Origins) > 0 || isLocalPage(origin) {
		return ""
	}
	own, peer := addressOf(local).Addr(), addressOf(remote).Addr()
	isOwn := func(host string) bool {
		ip, err := netip.ParseAddr(strings.Trim(host, "[]"))
		return err == nil && (ip.IsLoopback() || ip == own)
	}
	if page, err := url.Parse(origin); err == nil && (isOwn(page.Hostname()) || dialsOwnSiteSecurely(page, r)) {
		return ""
	}

	// A page cannot add headers to the request for a WebSocket, so this one is from a proxy.
	if forwarded := forwardedFor(r); forwarded != "" {
		if visitor, _, _ := strings.Cut(forwarded, ","); !isOwn(visitor) {
			return ""
		}
	}
	// The published port of a container hides that the visitor is on the same machine, but the name that the page has dialed shows it.
	dialed := (&url.URL{Host: r.Host}).Hostname()
	if peer.IsLoopback() || peer == own || namesLoopback(dialed) {
		return strings.Clone(origin[:min(len(origin), originBytesMax)])
	}
	return ""
}

// dialsOwnSiteSecurely reports whether a page that came over TLS has dialed its own host. A browser lets it do that only over TLS, so this
// server or its proxy has the certificate of that site, which a site that points its name at the visitor's machine cannot arrange.
func dialsOwnSiteSecurely(page *url.URL, r *http.Request) bool {
	return page.Scheme == "https" && r.Host != "" && (strings.EqualFold(r.Host, page.Host) || strings.EqualFold(r.Host, page.Hostname()))
}

// originBytesMax bounds what is kept of an origin for the log.
const originBytesMax = 100

// addressOf returns the address of one end of a TCP connection, with IPv4 in its short form. Anything else gives the zero value.
func addressOf(end net.Addr) netip.AddrPort {
	tcp, _ := end.(*net.TCPAddr)
	address := tcp.AddrPort()
	return netip.AddrPortFrom(address.Addr().Unmap().WithZone(""), address.Port())
}

// namesLoopback reports whether a host leads every browser to its own machine, whatever DNS says.
func namesLoopback(host string) bool {
	host = strings.TrimSuffix(strings.ToLower(host), ".")
	ip := net.ParseIP(host)
	return host == "localhost" || strings.HasSuffix(host, ".localhost") || ip.IsLoopback() || ip.IsUnspecified()
}

func namesThisMachine(host string) bool {
	return namesLoopback(host) || host != "" && strings.EqualFold(host, hostname())
}

// hostname returns the name of this machine, which often resolves to loopback, or "" if it is unknown.
var hostname = sync.OnceValue(func() string {
	name, _ := os.Hostname()
	return name
})
