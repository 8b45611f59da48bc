package embedded

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/nats-io/jwt/v2"

	"weir/node/auth"
	"weir/node/config"
	"weir/node/engine"
	"weir/node/host"
	"weir/node/monitor"
	"weir/transport/tcp"
)

// defaultHostVariable names the address of all ports that have none written. The images set it, because whoever publishes the port of a
// container has opened it.
const defaultHostVariable = "WEIR_DEFAULT_HOST"

// fromOwnMachine tells strangers from the others. Tests replace it.
var fromOwnMachine = tcp.FromOwnMachine

// fences holds a fence for each port that serves only its own machine, and nil for the others.
type fences [config.PortCount]*tcp.Fence

func newFences(c *config.Config) (f fences) {
	for port := range config.PortCount {
		// A push can remove the callout of the sentinel's account at any time, and the fence does not stop the clients of a callout.
		if c.LocalOnly(port) || c.SentinelLocalOnly(port) {
			f[port] = &tcp.Fence{Refusal: c.StrangerRefusal(port), AdmitsLogins: c.OffersLogin(port), IsOwn: fromOwnMachine}
		}
	}
	return f
}

// ofHost returns the fences of the ports on which the host accepts clients and leaf nodes.
func (f *fences) ofHost() host.Fences {
	return host.Fences{
		auth.Standard: f[config.ClientPort], auth.WebSocket: f[config.WebSocketPort], auth.MQTT: f[config.MQTTPort],
		auth.LeafNode: f[config.LeafPort],
	}
}

// announceFences logs the ports that serve only this machine although they listen on other addresses too.
func (p *process) announceFences(s *settings) {
	l := p.listeners(&s.Config)
	addrs := [config.PortCount]net.Addr{
		config.ClientPort: l.client, config.WebSocketPort: l.web, config.MQTTPort: l.mqtt, config.LeafPort: l.leafs,
		config.ClusterPort: l.cluster, config.MonitoringPort: l.monitoring, config.ProfilingPort: l.profile,
	}
	var names []string
	for port := range config.PortCount {
		if addr, listens := addrs[port].(*net.TCPAddr); listens && s.fences[port] != nil && !addr.IP.IsLoopback() {
			name := s.PortName(port)
			if s.fences[port].AdmitsLogins {
				name += " without a login"
			}
			names = append(names, name)
		}
	}
	if len(names) > 0 {
		p.log.Info("Only this machine can use " + strings.Join(names, ", ") + "; to admit others, see `weir help security`")
	}
}

// fenced keeps the handler of the monitoring port or of the profiling port to this machine, as far as the settings in effect say so.
// public, if not nil, gets the requests of strangers, and reports whether it has answered one.
func (p *process) fenced(port config.Port, handler http.Handler, public func(http.ResponseWriter, *http.Request) bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fence := p.current.Load().fences[port]
		local, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
		from, _ := netip.ParseAddrPort(r.RemoteAddr) // an invalid address is a stranger's
		remote := net.TCPAddrFromAddrPort(from)
		if !fence.Stops(local, remote) {
			handler.ServeHTTP(w, r)
			return
		}

		if public != nil && public(w, r) {
			return
		}
		fence.Report(p.log, remote)
		w.Header().Set("Connection", "close")
		http.Error(w, fence.Refusal, http.StatusForbidden)
	})
}

// servePublicHealth answers the health check of a stranger, such as a load balancer. It reports false for any other request.
func (m *monitoring) servePublicHealth(w http.ResponseWriter, r *http.Request) bool {
	if r.URL.Path != m.process.Monitoring.BasePath+"/healthz" {
		return false
	}
	status, isPublic := monitor.PublicHealth(r.URL.Query(), m)
	if isPublic {
		m.count("/healthz")
		answer(w, status)
	}
	return isPublic
}

// namesLoopback reports whether a host is a name whose addresses are all loopback addresses.
func namesLoopback(host string) bool {
	if host == "" || net.ParseIP(host) != nil || config.IsLoopback(host) {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookupWait)
	defer cancel()
	ips, err := lookupIP(ctx, "ip", host) // a start fails on the same error, when it listens
	return err == nil && !slices.ContainsFunc(ips, func(ip net.IP) bool { return !ip.IsLoopback() })
}

// cutOffPorts returns the ports that a cluster on several machines needs, and that would serve only this machine.
func (s *settings) cutOffPorts(o *Options) []config.Port {
	return slices.DeleteFunc([]config.Port{config.ClientPort, config.ClusterPort}, func(port config.Port) bool {
		return s.Cluster.Port == 0 || !s.refusesStrangers(o, port)
	})
}

// refusesStrangers reports whether a port is open, and refuses other machines that it would admit from its own.
func (s *settings) refusesStrangers(o *Options, port config.Port) bool {
	isFenced := s.LocalOnly(port) || s.SentinelLocalOnly(port) && s.sentinelIsGuest()
	return isFenced && !(port == config.ClientPort && o.DontListen)
}

// noticeFences is announceFences for a check. Such a server starts, so the operator would otherwise hear of it from the refused clients.
func (s *settings) noticeFences(o *Options) {
	for port := range config.PortCount {
		takesClientHost := port == config.MonitoringPort || port == config.ProfilingPort
		isOnLoopback := takesClientHost && (config.IsLoopback(s.Host) || s.HostNamesLoopback)
		if s.refusesStrangers(o, port) && !isOnLoopback {
			s.notice(s.StrangerRefusal(port))
		}
	}
}

// sentinelIsGuest reports whether the account of the default_sentinel is known, and admits that user without asking a callout service.
func (s *settings) sentinelIsGuest() bool {
	token, err := auth.ParseToken[*jwt.UserClaims](s.Trust.Sentinel)
	if err != nil {
		return false
	}
	user := token.Claims
	a := s.accounts.Get(cmp.Or(user.IssuerAccount, user.Issuer))
	return a != nil && (!a.Claims.Authorization.IsEnabled() || a.Claims.Authorization.AuthUsers.Contains(user.Subject))
}

// checkRoutesNotCutOff refuses a server whose routes name another machine, if that machine or its clients would be refused.
func (s *settings) checkRoutesNotCutOff(o *Options) error {
	ports := s.cutOffPorts(o)
	if len(ports) == 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(context.Background(), lookupWait)
	defer cancel()
	isRemote := make([]bool, len(s.Cluster.Routes))
	var lookups sync.WaitGroup
	for i, r := range s.Cluster.Routes {
		lookups.Go(func() {
			name, _ := config.SplitAdvertised(r.Address)
			ips, err := lookupIP(ctx, "ip", name) // a name that is unknown now may be that of a machine which is down
			isRemote[i] = err != nil || slices.ContainsFunc(ips, func(ip net.IP) bool { return !isLocal(ip) })
		})
	}
	lookups.Wait()
	if i := slices.Index(isRemote, true); i >= 0 {
		return s.CutOffRefusals(fmt.Sprintf("the route to %s names another machine", s.Cluster.Routes[i].Address), ports...)
	}
	return nil
}

// seedRefusals returns why a seed must not start if its data names other servers. A seed has no route to another server, so its
// configuration does not say where the others run, unless its cluster port is on loopback.
func (s *settings) seedRefusals(o *Options, evidence string) config.Problems {
	ports := s.cutOffPorts(o)
	k := &s.Cluster
	if len(ports) == 0 || !s.JetStream.Enabled || config.IsLoopback(k.Host) || namesLoopback(k.Host) || routesToOthers(k) > 0 {
		return nil
	}
	return s.CutOffRefusals(evidence, ports...)
}

// seedCheck returns the check that the data of a seed has to pass. The check itself does not wait for anything.
func (s *settings) seedCheck(o *Options) func(*engine.Engine) error {
	refusals := s.seedRefusals(o, "the data of this server names other servers, which may run on other machines")
	return func(e *engine.Engine) error {
		if len(refusals) > 0 && e.KnowsOtherServers() {
			return refusals
		}
		return nil
	}
}
