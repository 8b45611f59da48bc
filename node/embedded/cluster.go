package embedded

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"weir/node/config"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/host/cluster"
	"weir/node/monitor"
	"weir/transport/tcp"
)

// unnamedCluster is the default cluster name. Only servers without streams may omit the name.
const unnamedCluster = "default"

// clusterName is the name of the cluster.
func clusterName(c *config.Config) string {
	if c.Cluster.Name == "" {
		return unnamedCluster
	}
	return c.Cluster.Name
}

// clusterConfig returns the engine's cluster settings. The host adds those that depend on ports.
func clusterConfig(c *config.Config) engine.Cluster {
	k := &c.Cluster
	if k.Port == 0 {
		return engine.Cluster{Tags: c.ServerTags}
	}
	made := engine.Cluster{Name: clusterName(c), Expected: 1, Tags: c.ServerTags, User: k.User, Password: k.Password}
	made.Expected += routesToOthers(k)
	urls := configuredURLs(c)
	made.ClientURLs, made.WebURLs = urls.ClientURLs, urls.WebURLs
	return made
}

// configuredURLs returns the addresses for clients that the configuration announces in place of those of the ports.
func configuredURLs(c *config.Config) *event.Advertised {
	a := &event.Advertised{}
	if c.ClientAdvertise != "" && !c.Cluster.NoAdvertise {
		a.ClientURLs = []string{advertised(c.ClientAdvertise, c.Port)}
	}
	if c.WebSocket.Advertise != "" && !c.Cluster.NoAdvertise {
		a.WebURLs = []string{advertised(c.WebSocket.Advertise, c.WebSocket.Port)}
	}
	return a
}

// changedURLs returns configuredURLs if a reload changes what is to be announced, and otherwise nil. An announcement closes all routes, so
// a network interface that has come or gone since the start is no reason for one.
func changedURLs(was, next *config.Config) *event.Advertised {
	if was.ClientAdvertise == next.ClientAdvertise && was.WebSocket.Advertise == next.WebSocket.Advertise &&
		was.Cluster.Advertise == next.Cluster.Advertise && was.Cluster.NoAdvertise == next.Cluster.NoAdvertise {
		return nil
	}
	return configuredURLs(next)
}

// lookupWait bounds how long a start or a reload waits for the name server, which may be silent.
const lookupWait = 2 * time.Second

// lookupIP resolves a name. Tests replace it.
var lookupIP = net.DefaultResolver.LookupIP

// routesToOthers counts the routes that are not known to lead to this server. It looks up all their names at once.
func routesToOthers(k *config.Cluster) int {
	ctx, cancel := context.WithTimeout(context.Background(), lookupWait)
	defer cancel()

	var others atomic.Int64
	var lookups sync.WaitGroup
	for _, r := range k.Routes {
		lookups.Go(func() {
			if !leadsHere(ctx, r.Address, k) {
				others.Add(1)
			}
		})
	}
	lookups.Wait()
	return int(others.Load())
}

// leadsHere reports whether a route leads to this very server and no other: configurations commonly list all servers. In doubt it does
// not, since dialing the route reveals the truth, while a server that expects too few may found a second catalog.
func leadsHere(ctx context.Context, address string, k *config.Cluster) bool {
	name, port, err := net.SplitHostPort(address)
	if err != nil || port != strconv.Itoa(k.Port) {
		return false
	}
	ips, err := lookupIP(ctx, "ip", name)
	if err != nil || slices.ContainsFunc(ips, func(ip net.IP) bool { return !isLocal(ip) }) {
		return false
	}
	own, err := lookupIP(ctx, "ip", cmp.Or(k.Host, config.DefaultHost))
	if err != nil || len(own) == 0 {
		return false
	}
	// A listener takes the first IPv4 address of a name, if there is one.
	bound := own[max(0, slices.IndexFunc(own, func(ip net.IP) bool { return ip.To4() != nil }))]
	if bound.IsUnspecified() {
		return true
	}
	// Other servers may listen on the other addresses of this machine.
	return slices.ContainsFunc(ips, bound.Equal) && cluster.SharedAddresses(ips) == nil
}

// isLocal reports whether an address is known to belong to this machine.
func isLocal(ip net.IP) bool { return ip.IsLoopback() || ip.IsUnspecified() || tcp.IsOwnAddress(ip) }

// hostCluster returns the host's settings for connecting to other servers, or nil without a cluster.
func hostCluster(c *config.Config) (*cluster.Options, error) {
	k := &c.Cluster
	if k.Port == 0 {
		return nil, nil
	}
	address := k.Host
	if address == "" {
		address = config.DefaultHost
	}
	made := &cluster.Options{
		Listen: net.JoinHostPort(address, strconv.Itoa(max(k.Port, 0))), NoAdvertise: k.NoAdvertise, User: k.User, Password: k.Password,
		Timeout: time.Duration(k.TimeoutNanos), WriteDeadline: time.Duration(k.WriteDeadlineNanos), Retries: k.ConnectRetries,
		DialPassword: k.PasswordForRoutes(),
		WritePolicy:  tcp.WritePolicy(cmp.Or(k.WriteTimeout, config.WriteTimeoutRetry)),
	}
	if k.Advertise != "" {
		made.Advertise = advertised(k.Advertise, k.Port)
	}
	for _, r := range k.Routes {
		made.Routes = append(made.Routes, cluster.Route{Address: r.Address, User: r.User, Password: r.Password})
	}
	if k.TLS == nil {
		return made, nil
	}
	made.Timeout += time.Duration(k.TLS.TimeoutNanos)
	made.MapCertificates, made.KnownHosts = k.TLS.VerifyAndMap, k.TLS.CheckKnownURLs
	made.Pins = k.TLS.Pinned
	var err error
	made.ServerTLS, made.ClientTLS, err = clusterTLS(k.TLS)
	return made, err
}

// clusterOptions returns the cluster configuration as monitoring shows it.
func clusterOptions(c *config.Config, addr net.Addr) monitor.ClusterOptions {
	k := &c.Cluster
	listens, ok := addr.(*net.TCPAddr)
	if !ok {
		return monitor.ClusterOptions{}
	}
	o := monitor.ClusterOptions{
		Name: clusterName(c), Host: k.Host, Port: listens.Port, AuthTimeoutNanos: k.TimeoutNanos, TLSTimeoutNanos: config.DefaultTLSTimeoutNanos,
		WriteDeadlineNanos: k.WriteDeadlineNanos,
	}
	if o.Host == "" {
		o.Host = config.DefaultHost
	}
	for _, r := range k.Routes {
		o.URLs = append(o.URLs, r.Address)
	}
	if k.TLS != nil {
		o.TLS, o.TLSTimeoutNanos = true, k.TLS.TimeoutNanos
	}
	return o
}
