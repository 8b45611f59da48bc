package serve

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nkeys"

	"weir/cmd/internal/tlsconfig"
	"weir/node/auth"
	"weir/node/config"
	"weir/node/event"
	"weir/node/host"
)

func leafHost(c *config.Config) string { return cmp.Or(c.LeafNodes.Host, config.DefaultHost) }

// leafDoor is what leaf nodes are told.
func leafDoor(c *config.Config) event.Door {
	l := &c.LeafNodes
	d := event.Door{Host: leafHost(c), Port: max(l.Port, 0), Protected: l.TLS != nil, Verify: l.TLS != nil && l.TLS.Verify}
	if l.Advertise != "" {
		if name, port, err := net.SplitHostPort(advertised(l.Advertise, l.Port)); err == nil {
			d.Host = name
			d.Port, _ = strconv.Atoi(port)
		}
	}
	return d
}

// linked reports whether there may be links to leaf nodes or hubs.
func linked(c *config.Config) bool { return c.LeafNodes.Port != 0 || len(c.LeafNodes.Remotes) > 0 }

// leafUsers are who may join as a leaf node; nil: the users of clients.
func leafUsers(c *config.Config) *auth.LeafNodes {
	l := &c.LeafNodes
	if l.User == "" && l.Account == "" && len(l.Users) == 0 {
		return nil
	}
	made := &auth.LeafNodes{Account: l.Account}
	if l.User != "" {
		made.Users = []auth.User{{Name: l.User, Password: l.Password, Account: l.Account}}
	}
	for _, u := range l.Users {
		made.Users = append(made.Users, auth.User{Name: u.Name, Password: u.Password, Account: u.Account})
	}
	return made
}

// hostLeafNodes is what the host needs about leaf nodes; nil without any.
func hostLeafNodes(s *settings) (*host.LeafNodes, error) {
	l := &s.LeafNodes
	if !linked(&s.Config) {
		return nil, nil
	}
	made := &host.LeafNodes{Guard: s.leafs, Reconnect: time.Duration(l.ReconnectNanos)}
	if l.Port != 0 {
		made.Listen = net.JoinHostPort(leafHost(&s.Config), strconv.Itoa(max(l.Port, 0)))
	}
	for i := range l.Remotes {
		if r := &l.Remotes[i]; s.trust != nil && !s.trust.Has(r.Account) {
			return nil, fmt.Errorf("leafnodes: account %q of a remote is not signed by a trusted operator", r.Account)
		}
		hub, err := hubOf(&s.Config, &l.Remotes[i])
		if err != nil {
			return nil, fmt.Errorf("leafnodes: remote %s: %w", strings.Join(l.Remotes[i].Addresses, ", "), err)
		}
		made.Hubs = append(made.Hubs, hub)
	}
	return made, nil
}

func hubOf(c *config.Config, r *config.LeafRemote) (host.Hub, error) {
	hub := host.Hub{Addresses: r.Addresses, Required: r.Protected || r.TLS != nil, Uplink: event.Uplink{
		Account: r.Account, User: r.User, Password: r.Password, Token: r.Token, Seed: r.Seed, DenyImports: r.DenyImports, DenyExports: r.DenyExports,
	}}
	if hub.Uplink.Account == "" {
		hub.Uplink.Account = config.GlobalAccount
		if c.NoAuthUser != "" {
			hub.Uplink.Account = c.AccountOf(c.NoAuthUser)
		}
	}
	if r.Credentials != "" {
		text, err := os.ReadFile(r.Credentials)
		if err != nil {
			return hub, err
		}
		if hub.Uplink.JWT, err = nkeys.ParseDecoratedJWT(text); err != nil {
			return hub, fmt.Errorf("%s holds no user JWT", r.Credentials)
		}
		pair, err := nkeys.ParseDecoratedNKey(text)
		if err != nil {
			return hub, fmt.Errorf("%s holds no key", r.Credentials)
		}
		seed, err := pair.Seed()
		if err != nil {
			return hub, err
		}
		hub.Uplink.Seed = string(seed)
	}
	if r.TLS != nil {
		made, err := tlsconfig.Client(r.TLS)
		if err != nil {
			return hub, err
		}
		hub.TLS, hub.First = made, r.TLS.HandshakeFirst
	}
	return hub, nil
}
