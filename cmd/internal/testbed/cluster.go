//go:build unix

// Package testbed runs a cluster of server processes on a network that can be broken on purpose.
//
// Servers are numbered from 0. Each runs in its own network namespace where the machine allows that, or else on loopback
// with a proxy between every two servers. The package provides the primitives (signals, cut links, slow links); package
// nemesis combines them into faults.
package testbed

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
)

// The users of the cluster. The password of each is its name. Clients without credentials are AppUser.
const (
	AppUser    = "app"
	SystemUser = "sys"
)

// NodesMax is the largest supported number of servers.
const NodesMax = 9

// Options configures a cluster.
type Options struct {
	// Nodes is the number of servers.
	Nodes int
	// Dir holds one subdirectory for each server, which must not exist yet.
	Dir string
	// Network is "on" for network namespaces, "off" for loopback with proxies, and "auto" or "" for namespaces if available.
	Network string
	// Port is the first of the ports used on loopback; see FreePorts.
	Port int
	// Command starts a server when "-c" and a configuration file are appended. Env is added to its environment.
	Command, Env []string
	// Accounts is added to the accounts block of each configuration file, Settings to its top level.
	Accounts, Settings string
	// Crashed, if not nil, is called from any goroutine when a server exits unexpectedly.
	Crashed func(description string)
}

// PrepareDir makes o.Dir an absolute path. If it is empty, PrepareDir creates a temporary directory whose name begins with
// prefix and reports true; the caller removes it.
func (o *Options) PrepareDir(prefix string) (temporary bool, err error) {
	if temporary = o.Dir == ""; temporary {
		if o.Dir, err = os.MkdirTemp("", prefix); err != nil {
			return false, err
		}
	}
	o.Dir, err = filepath.Abs(o.Dir)
	return temporary, err
}

// Cluster is a set of servers and the network between them. Cut, Unplug, Slow, HasQuorum and Heal must not be called
// concurrently with each other.
type Cluster struct {
	// Servers does not change after New.
	Servers []*Server

	options Options
	net     network
	// The network faults in effect.
	cuts      map[[2]int]bool // by sender and receiver
	unplugged map[int]bool
	slowed    map[int]bool

	mu      sync.Mutex
	crashes []string
}

// New sets up the network and writes the configuration files. It starts no server.
func New(o Options) (*Cluster, error) {
	if o.Nodes < 1 || o.Nodes > NodesMax {
		return nil, fmt.Errorf("testbed: between 1 and %d servers, not %d", NodesMax, o.Nodes)
	}
	net, err := newNetwork(o)
	if err != nil {
		return nil, err
	}
	c := &Cluster{options: o, net: net, cuts: map[[2]int]bool{}, unplugged: map[int]bool{}, slowed: map[int]bool{}}
	for i := range o.Nodes {
		at := net.place(i)
		s := &Server{Name: ServerName(i), Client: at.client, Monitor: at.monitor, cluster: c, index: i}
		s.dir = filepath.Join(o.Dir, s.Name)
		c.Servers = append(c.Servers, s)
		if _, err := os.Stat(s.dir); err == nil {
			return nil, errors.Join(fmt.Errorf("testbed: %s is there already: a run begins with servers that have no data", s.dir), net.close())
		}
		if err := os.MkdirAll(s.dir, 0o755); err != nil {
			return nil, errors.Join(err, net.close())
		}
		if err := os.WriteFile(s.configFile(), []byte(c.config(s, 0)), 0o600); err != nil {
			return nil, errors.Join(err, net.close())
		}
	}
	return c, nil
}

// ServerName returns the name of server i.
func ServerName(i int) string { return fmt.Sprintf("n%d", i+1) }

// config returns the configuration file of a server. Revisions differ in one user and in limits that no client reaches.
func (c *Cluster) config(s *Server, revision int) string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	at := c.net.place(s.index)
	line("server_name: %s\nlisten: %q\nhttp: %q", s.Name, at.client, at.monitor)
	line("jetstream { store_dir: %q }", s.DataDir())
	line("accounts {\n  APP { jetstream: enabled, users: [ { user: %s, password: %[1]s }, { user: %s, password: %[2]s } ] }",
		AppUser, revisionUser(revision))
	line("  SYS { users: [ { user: %s, password: %s } ] }\n%s\n}", SystemUser, SystemUser, c.options.Accounts)
	line("system_account: SYS\nno_auth_user: %s\n%s", AppUser, c.options.Settings)
	if revision > 0 {
		line("max_connections: %d\nmax_payload: %d", 10_000+revision, 1<<20+revision)
	}
	if c.options.Nodes == 1 {
		return b.String()
	}
	line("cluster {\n  name: torture\n  listen: %q\n  connect_retries: 0\n  no_advertise: true\n  routes: [", at.peer)
	for _, route := range at.routes {
		line("    \"nats://%s\"", route)
	}
	line("  ]\n}")
	return b.String()
}

// Network describes the kind of network in one line.
func (c *Cluster) Network() string { return c.net.describe() }

// URL returns the client URL of server i.
func (c *Cluster) URL(i int) string { return "nats://" + c.Servers[i].Client }

// URLs returns the client URLs of all servers, separated by commas.
func (c *Cluster) URLs() string {
	var urls []string
	for i := range c.Servers {
		urls = append(urls, c.URL(i))
	}
	return strings.Join(urls, ",")
}

// StartAll resumes every paused server and starts every server that has no process.
func (c *Cluster) StartAll() error {
	var all error
	for _, s := range c.Servers {
		s.Signal(syscall.SIGCONT)
		if !s.Running() {
			all = errors.Join(all, s.Start())
		}
	}
	return all
}

// Crashes describes each unexpected exit of a server so far.
func (c *Cluster) Crashes() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.crashes)
}

func (c *Cluster) crashed(description string) {
	c.mu.Lock()
	c.crashes = append(c.crashes, description)
	c.mu.Unlock()
	if c.options.Crashed != nil {
		c.options.Crashed(description)
	}
}

// LogTails returns the end of each server's log.
func (c *Cluster) LogTails() string {
	var b strings.Builder
	for _, s := range c.Servers {
		fmt.Fprintf(&b, "--- %s\n%s\n", s.Name, tail(s.LogFile()))
	}
	return b.String()
}

// Close stops all servers and takes the network down.
func (c *Cluster) Close() error {
	var all error
	for _, s := range c.Servers {
		s.Signal(syscall.SIGCONT)
		s.Signal(syscall.SIGTERM)
	}
	for _, s := range c.Servers {
		all = errors.Join(all, s.Stop())
	}
	return errors.Join(all, c.net.close())
}
