package tcp

import (
	"context"
	"crypto/x509"
	"errors"
	"math/rand/v2"
	"net"
	"reflect"
	"slices"
	"time"
)

// LookupIP resolves a name, like the method of net.Resolver.
type LookupIP func(ctx context.Context, network, host string) ([]net.IP, error)

// Resolve returns the addresses to try for "host:port": at least one, in random order. A net.Dialer alone always takes the first that
// accepts a connection, and the kernel of a hung server still does.
func Resolve(ctx context.Context, lookup LookupIP, address string, timeout time.Duration) ([]string, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" || isIP(host) {
		return []string{address}, err
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	ips, err := lookup(ctx, "ip", host)
	if err != nil {
		return nil, err
	}

	// One address of each family is one server, and the dialer finds out faster which family works.
	dualStack := len(ips) == 2 && (ips[0].To4() == nil) != (ips[1].To4() == nil)
	if len(ips) <= 1 || dualStack {
		return []string{address}, nil
	}

	var addresses []string
	for _, ip := range ips {
		addresses = append(addresses, net.JoinHostPort(ip.String(), port))
	}
	rand.Shuffle(len(addresses), reflect.Swapper(addresses))
	return addresses, nil
}

// WithServerName calls dial with the name that the certificate of the server at address has to carry. configured are the addresses of its
// cluster in the configuration. All have the form "host:port".
//
// Servers announce IP addresses, which certificates often omit. So a server at an IP address may prove that address or any configured host
// name. If its certificate has another of these than the likeliest, dial is called a second time.
func WithServerName(address string, configured []string, dial func(serverName string) error) error {
	names := serverNames(address, configured)
	err := dial(names[0])

	var mismatch x509.HostnameError
	if !errors.As(err, &mismatch) {
		return err
	}
	for _, name := range names[1:] {
		if mismatch.Certificate.VerifyHostname(name) == nil {
			return dial(name)
		}
	}
	return err
}

// serverNames returns the names that WithServerName accepts, the likeliest first.
func serverNames(address string, configured []string) []string {
	host, _, _ := net.SplitHostPort(address) // addresses are validated where they enter
	if !isIP(host) {
		return []string{host}
	}

	var names []string
	for _, other := range configured {
		if name, _, _ := net.SplitHostPort(other); !isIP(name) {
			names = append(names, name)
		}
	}
	if slices.Contains(configured, address) {
		return slices.Insert(names, 0, host)
	}
	return append(names, host)
}

func isIP(host string) bool { return net.ParseIP(host) != nil }
