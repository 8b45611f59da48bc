package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"
)

// A port without a login and without a written address serves only its own machine. It still listens where any other port would, so that
// it can tell strangers why they are refused, and so that a reload can add or remove the login.

// portOptions says how a port is configured.
type portOptions struct {
	// users names those who connect, and block is the path of the port's options.
	users, block string
	// login says how to give the port a login; "" if it cannot have one.
	login string
	// address is the line that opens the port on all addresses; PORT stands for its number.
	address string
	host    *string
	number  int
}

func (c *Config) portOptions(port Port) portOptions {
	const inBlock = `host: "0.0.0.0" in the %s block`
	users := "configure users with a login"
	if c.NoAuthUser != "" || c.WebSocket.NoAuthUser != "" || c.MQTT.NoAuthUser != "" {
		users = "remove no_auth_user so that everybody needs a login"
	} else if c.Trust.Enabled() && c.Trust.Sentinel != "" {
		users = "remove default_sentinel so that everybody needs a login"
	}
	routes := "give the cluster block an authorization"
	if c.Cluster.TLS != nil {
		routes += " or a ca_file in its tls"
	}
	m := &c.Monitoring
	monitoring := "http"
	if m.TLS {
		monitoring = "https"
	}
	return [PortCount]portOptions{
		ClientPort:     {"clients", "port", users, `host: "0.0.0.0" (or pass -a 0.0.0.0)`, &c.Host, c.Port},
		WebSocketPort:  {"WebSocket clients", "websocket", users, fmt.Sprintf(inBlock, "websocket"), &c.WebSocket.Host, c.WebSocket.Port},
		MQTTPort:       {"MQTT clients", "mqtt", users, fmt.Sprintf(inBlock, "mqtt"), &c.MQTT.Host, c.MQTT.Port},
		LeafPort:       {"leaf nodes", "leafnodes", users, fmt.Sprintf(inBlock, "leafnodes"), &c.LeafNodes.Host, c.LeafNodes.Port},
		ClusterPort:    {"routes", "cluster", routes, fmt.Sprintf(inBlock, "cluster"), &c.Cluster.Host, c.Cluster.Port},
		MonitoringPort: {"monitoring", monitoring, "", monitoring + `: "0.0.0.0:PORT"`, &m.Host, m.Port},
		ProfilingPort:  {"profiling", "prof_port", "", `prof_port: "0.0.0.0:PORT"`, &m.ProfHost, m.ProfPort},
	}[port]
}

// completeHosts gives the client port its default address, and all ports that of HostFromEnvironment.
func (c *Config) completeHosts() {
	if c.Host == "" {
		c.Host, c.hostIsDefault = cmp.Or(c.HostFromEnvironment, DefaultHost), c.HostFromEnvironment == ""
	}
	for port := range PortCount {
		o := c.portOptions(port)
		switch {
		case *o.host != "", o.number == 0, c.HostFromEnvironment == "":
		case o.login == "" && isUnspecified(c.HostFromEnvironment):
			*o.host = c.Host // these ports never listen on more addresses than the client port does
		default:
			*o.host = c.HostFromEnvironment
		}
	}
}

// LocalOnly reports whether a port of a complete configuration serves only its own machine, because it has neither a login nor a written
// address. It is false for a port that is turned off. OffersLogin gives the exception.
func (c *Config) LocalOnly(port Port) bool {
	o := c.portOptions(port)
	isWritten := *o.host != "" && !(port == ClientPort && c.hostIsDefault)
	return o.number != 0 && !isWritten && !c.HasLogin(port) && !c.clientAddressOpens(port)
}

// SentinelLocalOnly reports whether a port admits the default_sentinel only from its own machine, unless a callout service decides. That
// is so where the port would be LocalOnly without the operators.
func (c *Config) SentinelLocalOnly(port Port) bool {
	withoutOperators := *c
	withoutOperators.Trust = Trust{}
	return c.Trust.Enabled() && c.Trust.Sentinel != "" && c.OffersLogin(port) && withoutOperators.LocalOnly(port)
}

// OffersLogin reports whether there are credentials with which somebody could log in at a port, even if others get in without. If such a
// port is LocalOnly, other machines can still use it with those credentials.
func (c *Config) OffersLogin(port Port) bool {
	switch port {
	case ClientPort:
		return c.HasUsers() || c.systemHasLogin()
	case MQTTPort, LeafPort:
		return c.HasUsers()
	case WebSocketPort:
		return c.HasUsers() || c.MQTT.Port != 0 && c.MQTT.Overrides() || c.LeafNodes.Port != 0 && c.LeafNodes.hasUsers()
	}
	return false
}

// clientAddressOpens reports whether the operator has opened the client port to strangers, who gain nothing from another port then.
func (c *Config) clientAddressOpens(port Port) bool {
	if c.hostIsDefault || c.HostNamesLoopback || IsLoopback(c.Host) || c.HasLogin(ClientPort) {
		return false
	}
	if port == ClusterPort && c.systemHasLogin() {
		return false
	}
	// A no_auth_user is confined to its account and its permissions, but these ports are not.
	reachesAllAccounts := port == ClusterPort || port == MonitoringPort || port == ProfilingPort
	return !reachesAllAccounts || !c.HasUsers() || c.OnlySystemHasUsers()
}

// PortName names a port in messages, as in "the port for leaf nodes".
func (c *Config) PortName(port Port) string { return "the port for " + c.portOptions(port).users }

// StrangerRefusal returns the sentence with which a port that is LocalOnly refuses other machines. It has no apostrophe, because the
// protocol puts errors in single quotes.
func (c *Config) StrangerRefusal(port Port) string {
	if c.OffersLogin(port) {
		return fmt.Sprintf("%s serves only its own machine and users with a login, because no address is set for it; send a login, or set %s",
			c.PortName(port), c.portOptions(port).address)
	}
	advice := "to open it,"
	if c.portOptions(port).login == "" {
		advice = "ask from that machine, or"
	}
	return fmt.Sprintf("%s serves only its own machine, %s; %s %s", c.PortName(port), whyLocal, advice, c.remedies(port))
}

const whyLocal = "because it has no login and no address is set for it"

// remedies says how to open a port that is LocalOnly.
func (c *Config) remedies(port Port) string {
	o := c.portOptions(port)
	address := "set " + o.address
	if o.number > 0 {
		address = strings.Replace(address, "PORT", fmt.Sprint(o.number), 1)
	}
	switch {
	case o.login == "":
		return address
	case port == ClusterPort && (c.HasUsers() || c.systemHasLogin() || c.Cluster.TLS != nil):
		return o.login + ", or set trusted_network: true in that block" // checkClusterLogin would refuse an address alone
	case port == ClusterPort:
		return o.login + ", or, if clients are to need no login either, " + address
	}
	return o.login + ", or " + address
}

// CutOffRefusals returns a problem for each of these ports, which are LocalOnly. It is for a server whose cluster
// has other machines, as evidence says. Such a server must not start, or a rolling upgrade would cut off one server after another.
func (c *Config) CutOffRefusals(evidence string, ports ...Port) (p Problems) {
	for _, port := range ports {
		option := c.portOptions(port).block
		if c.positions.nearest(option).Line == 0 {
			option = "cluster"
		}
		why := ", " + whyLocal
		if c.OffersLogin(port) {
			why = " and users with a login, because it needs no login and no address is set for it"
		}
		p = append(p, c.Refusal(option, "%s, but %s would serve only this machine%s; %s", evidence, c.PortName(port), why, c.remedies(port)))
	}
	return p
}

// IsLoopback reports whether a host is a loopback address, or the name that always stands for one.
func IsLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || err == nil && ip.IsLoopback()
}

func isUnspecified(host string) bool {
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsUnspecified()
}
