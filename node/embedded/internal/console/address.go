package console

import (
	"net"
	"net/url"
	"path"
	"strconv"

	"weir/node/monitor"
)

// listeningAt returns the URL at which a server's console listens, or "" without a monitoring port.
func listeningAt(listener monitor.HTTP) string {
	scheme, port := "http", listener.Port
	if listener.TLSPort > 0 {
		scheme, port = "https", listener.TLSPort
	}
	if port <= 0 {
		return ""
	}
	address := url.URL{Scheme: scheme, Host: net.JoinHostPort(listener.Host, strconv.Itoa(port)), Path: path.Join("/", listener.BasePath)}
	return address.String()
}

// reachableAt returns the link to a console that listens at a URL, and whose server's route has the remote address routeIP. It returns ""
// if no link can lead there.
func reachableAt(listening, routeIP string) string {
	address, err := url.Parse(listening)
	if err != nil || address.Scheme != "http" && address.Scheme != "https" {
		return ""
	}

	host := address.Hostname()
	switch {
	case host == "" || net.ParseIP(host).IsUnspecified():
		address.Host = net.JoinHostPort(routeIP, address.Port())
	case isLoopback(host) && !isLoopback(routeIP):
		return "" // the link would lead to the viewer's own machine
	}
	return address.String()
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
