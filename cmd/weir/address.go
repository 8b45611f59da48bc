package main

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
)

// The monitoring port that a command asks unless its argument names another.
const (
	defaultMonitoringHost = "127.0.0.1"
	defaultMonitoringPort = "8222"
)

const monitoringAddressHelp = "ADDRESS is HOST, HOST:PORT or a URL. The default is http://" + defaultMonitoringHost + ":" + defaultMonitoringPort + "."

// monitoringURL returns the URL of an endpoint, such as "healthz", at the address that is a command's optional argument. As with --server,
// the address may lack the scheme and the port.
func monitoringURL(args []string, endpoint string) (*url.URL, error) {
	address := defaultMonitoringHost
	if len(args) > 0 {
		address = args[0]
	}

	// The parser's own error could quote a password.
	shown := address
	if _, host, found := strings.CutLast(address, "@"); found {
		shown = "...@" + host
	}
	invalid := fmt.Errorf("give the URL of the server's monitoring port, such as http://127.0.0.1:8222, or its HOST:PORT, instead of %q", shown)

	hasScheme := strings.Contains(address, "://")
	if !hasScheme {
		address = "http://" + address
	}
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		return nil, invalid
	}
	if u.Scheme != "http" && u.Scheme != "https" {
		return nil, fmt.Errorf("this command uses HTTP, and not the port for clients: %w", invalid)
	}

	// A full URL without a port means the port of its scheme, as behind a proxy.
	if !hasScheme {
		u.Host = net.JoinHostPort(cmp.Or(u.Hostname(), defaultMonitoringHost), cmp.Or(u.Port(), defaultMonitoringPort))
	}
	if !strings.HasSuffix(u.Path, "/"+endpoint) {
		u = u.JoinPath(endpoint)
	}
	return u, nil
}

// missingServer returns the error of a check without --server. A check writes streams and may kill servers, and NATS_URL may name
// production, so the variable's value is only suggested.
func missingServer(natsURL string) error {
	const ignored = "--server is missing: a check does not use NATS_URL, which may name production servers"
	at := strings.LastIndexByte(natsURL, '@')
	switch {
	case natsURL == "":
		return errors.New("--server is missing: say which server to check, as in: weir check --server nats://localhost:4222")
	case at >= 0 || strings.ContainsAny(natsURL, " []"):
		// Whatever precedes the last @ may be a password, and a shell would interpret spaces and brackets.
		return fmt.Errorf(`%s. To check %s, run: weir check --server "$NATS_URL"`, ignored, natsURL[at+1:])
	}
	return fmt.Errorf("%s. To check these servers, run: weir check --server %s", ignored, natsURL)
}
