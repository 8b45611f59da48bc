//go:build unix

// Package testbed configures, starts, awaits and stops the server processes of all commands that run servers: Weir or nats-server.
//
// Servers are numbered from 0. They either listen on addresses that the caller chose, or on a network that can be broken on purpose:
// each in its own network namespace where the machine allows that, or else on loopback with a proxy between every two. The package
// provides the primitives (signals, cut links, slow and thin links, hung disks); package nemesis combines them into faults.
package testbed

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// The users of the cluster. The password of each is its name. Clients without credentials are AppUser.
const (
	AppUser    = "app"
	SystemUser = "sys"
)

// NodesMax is the largest number of servers on a network that can be broken.
const NodesMax = 9

// Options configures a cluster.
type Options struct {
	// Nodes is the number of servers.
	Nodes int
	// Dir holds one subdirectory for each server, which must not exist yet unless Persistent is set.
	Dir string
	// Persistent lets servers go on with the data of an earlier run. Each one's subdirectory is then its store directory.
	Persistent bool

	// Addresses, if set, has those of each server. The servers then dial each other directly, and the network cannot be broken.
	Addresses []Addresses
	// Routes, if not nil, returns the addresses that a server dials, in place of those of all servers.
	Routes func(server int) []string
	// Network is otherwise "on" for network namespaces, "off" for loopback with proxies, and "auto" or "" for namespaces if available.
	Network string
	// Port is the first of the ports used on loopback with proxies; see FreePorts.
	Port int
	// HangingDisks allows Server.HangDisk. Every sync of a server then takes a detour through this process.
	HangingDisks bool
	// SyncDelay is added to every sync of a server, by the same detour. It needs Linux 5.5.
	SyncDelay time.Duration

	// Command starts a server when "-c", a configuration file and Flags are appended. Env is added to its environment.
	Command, Flags, Env []string
	// Name is that of the cluster. Servers are named Prefix and their number from 1; without a Prefix, by ServerName.
	Name, Prefix string
	// Anonymous leaves out the accounts and users.
	Anonymous bool
	// Accounts, Cluster and JetStream are added to these blocks of each configuration file, Settings to its top level.
	Accounts, Cluster, JetStream, Settings string
	userConfig                             bool // see UseConfig

	// Output, if not nil, is called for each new process, and takes its output in place of the log file. It is closed after the exit.
	Output func(*Server) io.WriteCloser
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

// Cluster is a set of servers and the network between them. Cut, Unplug, Slow, Thin, HasQuorum and Heal must not be called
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
	thinned   map[int]bool

	mu      sync.Mutex
	crashes []string
}

// New sets up the network and writes the configuration files. It starts no server.
func New(o Options) (*Cluster, error) {
	net, err := newNetwork(o)
	if err != nil {
		return nil, err
	}
	c := &Cluster{options: o, net: net, cuts: map[[2]int]bool{}, unplugged: map[int]bool{}, slowed: map[int]bool{}, thinned: map[int]bool{}}
	for i := range o.Nodes {
		if err := c.addServer(i); err != nil {
			return nil, errors.Join(err, net.close())
		}
	}
	return c, nil
}

func (c *Cluster) addServer(i int) error {
	o := &c.options
	s := &Server{Name: ServerName(i), Addresses: c.net.place(i).Addresses, Command: o.Command, Flags: o.Flags, cluster: c, index: i}
	s.disk.delay = o.SyncDelay
	if o.Prefix != "" {
		s.Name = o.Prefix + strconv.Itoa(i+1)
	}
	s.dir = filepath.Join(o.Dir, s.Name)
	if _, err := os.Stat(s.dir); err == nil && !o.Persistent {
		return fmt.Errorf("testbed: %s is there already: a run begins with servers that have no data", s.dir)
	}
	if err := os.MkdirAll(s.dir, 0o755); err != nil {
		return err
	}
	c.Servers = append(c.Servers, s)
	return s.writeConfig()
}

// ServerName returns the name of server i.
func ServerName(i int) string { return fmt.Sprintf("n%d", i+1) }

// Network describes the kind of network in one line.
func (c *Cluster) Network() string { return c.net.describe() }

// URL returns the client URL of server i.
func (c *Cluster) URL(i int) string { return c.Servers[i].URL() }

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

// AwaitHealthy waits until each server has said that it is healthy.
func (c *Cluster) AwaitHealthy(ctx context.Context) error {
	for _, s := range c.Servers {
		if err := s.AwaitHealthy(ctx); err != nil {
			return err
		}
	}
	return nil
}

// KillAll kills all servers and waits for them to exit.
func (c *Cluster) KillAll() {
	for _, s := range c.Servers {
		s.Kill()
	}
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
		fmt.Fprintf(&b, "--- %s\n%s\n", s.Name, s.LogTail())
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
