//go:build unix

// Package cluster runs a cluster on one machine, for a person to play with: each server is a process of its own with a
// configuration file and a directory of its own, so that it can be killed, looked at and started again by hand.
//
// It starts the servers once, prefixes their log lines with their names, and reports when one exits. Nothing is restarted. An interrupt
// shuts them all down gracefully.
package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"weir/cmd/internal/servertest/testbed"
)

// Options configure a local cluster.
type Options struct {
	// Nodes is how many servers there are.
	Nodes int
	// Dir holds a directory for each server: its configuration and its data.
	Dir string
	// Port, ClusterPort and HTTPPort are the first server's for clients, for servers and for monitoring; the others have
	// the numbers that follow.
	Port, ClusterPort, HTTPPort int
	// Command starts a server: it is followed by -c and the configuration file.
	Command []string
	// Args are further flags for each server.
	Args []string
	// Out receives what there is to read.
	Out io.Writer
}

// NodesMax bounds the servers of a local cluster.
const NodesMax = 9

const (
	// startMax is how long the guide waits for a cluster that does not become healthy.
	startMax = 8 * time.Second
	// lastLinesDelay lets healthy servers log their version and their leader before the guide is printed.
	lastLinesDelay = 1500 * time.Millisecond
)

// Run starts the servers and waits for all to exit. It returns an error if they fail to start or exit with an error without being
// interrupted.
func Run(o Options) (err error) {
	if o.Nodes < 1 || o.Nodes > NodesMax {
		return fmt.Errorf("a local cluster has between 1 and %d servers", NodesMax)
	}
	if o.Dir, err = filepath.Abs(o.Dir); err != nil {
		return err
	}
	// Servers have process groups of their own, so the terminal's interrupt comes only here.
	interrupt := make(chan os.Signal, 2)
	signal.Notify(interrupt, syscall.SIGINT, syscall.SIGTERM)
	defer signal.Stop(interrupt)
	// A Logger writes each text in one piece, and ignores an output that is no longer read.
	out := log.New(o.Out, "", 0)
	cluster, err := configure(o, out)
	if err != nil {
		return err
	}
	if err := cluster.StartAll(); err != nil {
		cluster.KillAll()
		return err
	}
	return wait(cluster, guide(o.Dir, cluster), interrupt, out)
}

// started returns a channel that is closed once the servers have logged their start, or have failed to become healthy.
func started(ctx context.Context, cluster *testbed.Cluster) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		limited, cancel := context.WithTimeout(ctx, startMax)
		defer cancel()

		_ = cluster.AwaitHealthy(limited) // the servers' own lines say what is wrong
		testbed.Sleep(ctx, lastLinesDelay)
	}()
	return done
}

// configure writes the configuration files.
func configure(o Options, out *log.Logger) (*testbed.Cluster, error) {
	var addresses []testbed.Addresses
	for i := range o.Nodes {
		addresses = append(addresses, testbed.Addresses{
			Client: testbed.Loopback(o.Port + i), Route: testbed.Loopback(o.ClusterPort + i), Monitor: testbed.Loopback(o.HTTPPort + i),
		})
	}
	cluster, err := testbed.New(testbed.Options{
		Nodes: o.Nodes, Dir: o.Dir, Persistent: true, Addresses: addresses, Command: o.Command, Flags: o.Args,
		Name: "local",
		Output: func(s *testbed.Server) io.WriteCloser {
			p := &prefixer{name: s.Name, out: out}
			// Whoever passes flags to the servers wants to see their effect.
			if len(o.Args) == 0 {
				p.quietUntil = time.Now().Add(startMax)
			}
			return p
		},
	})
	if err != nil {
		return nil, err
	}
	for _, s := range cluster.Servers {
		if err := s.Configure(fmt.Sprintf("pid_file: %q", filepath.Join(s.Dir(), "weir.pid"))); err != nil {
			return nil, err
		}
	}
	return cluster, nil
}

// wait waits until all servers have ended. The first interrupt shuts them down, and a second one kills them.
// It prints the instructions after the servers' start, whose log would push them off the screen.
func wait(cluster *testbed.Cluster, instructions string, interrupt <-chan os.Signal, out *log.Logger) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	ready := started(ctx, cluster)

	ended := make(chan *testbed.Server)
	for _, s := range cluster.Servers {
		go func() {
			<-s.Done()
			ended <- s
		}()
	}
	var failures error
	var overdue <-chan time.Time // nil before the first interrupt
	for left := len(cluster.Servers); left > 0; {
		select {
		case <-ready:
			ready = nil
			out.Print(instructions)
		case <-interrupt:
			ready = nil
			if overdue != nil {
				cluster.KillAll()
				continue
			}
			overdue = time.After(testbed.StopMax)
			for _, s := range cluster.Servers {
				s.Signal(syscall.SIGINT)
			}
		case <-overdue:
			cluster.KillAll()
		case s := <-ended:
			left--
			state := s.State()
			if overdue == nil {
				out.Printf("%s | ended: %v. To start it again: %s -c %s", s.Name, state, strings.Join(s.Command, " "), s.ConfigFile())
			}
			if state.ExitCode() > 0 {
				failures = errors.Join(failures, fmt.Errorf("%s: %v", s.Name, state))
				// The guide would name addresses that may belong to another program.
				instructions = fmt.Sprintf("\nThe cluster is incomplete: %s has failed to start, and its lines above say why.\n"+
					"Remove the cause and start that server again, or end all servers with Ctrl-C.\n", s.Name)
			}
		}
	}
	return failures
}

// prefixer shows each line of a server's output behind its name.
type prefixer struct {
	name    string
	out     *log.Logger
	partial string // the beginning of a line
	// quietUntil is the end of the server's start, whose routine lines are left out. A slow start shows its progress from then on.
	quietUntil time.Time
}

func (p *prefixer) Write(data []byte) (int, error) {
	lines := strings.Split(p.partial+string(data), "\n")
	p.partial = lines[len(lines)-1]
	for _, line := range lines[:len(lines)-1] {
		if strings.HasSuffix(line, "Server is ready") {
			p.quietUntil = time.Time{}
		}
		routine := strings.Contains(line, " [INF] ") && time.Now().Before(p.quietUntil)
		if !routine {
			p.out.Printf("%s | %s", p.name, line)
		}
	}
	return len(data), nil
}

func (p *prefixer) Close() error {
	if p.partial != "" {
		p.out.Printf("%s | %s", p.name, p.partial)
	}
	return nil
}

// guide says what to do with a cluster that runs.
func guide(dir string, cluster *testbed.Cluster) string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("\n%d servers in %s:", len(cluster.Servers), dir)
	for _, s := range cluster.Servers {
		route := ""
		if len(cluster.Servers) > 1 { // a single server runs without a cluster
			route = "  servers " + s.Route
		}
		line("  %s  pid %d  clients %s%s  monitoring http://%s", s.Name, s.Pid(), s.URL(), route, s.Monitor)
	}
	line("\nOpen the console at http://%s/, or try this in another terminal:", cluster.Servers[0].Monitor)
	line("\n  export NATS_URL=%s", cluster.URLs())
	line("  nats stream add ORDERS --subjects 'orders.>' --replicas %d --defaults", min(len(cluster.Servers), 3))
	line("  nats pub --jetstream orders.new hello && nats stream report")
	line("  nats --user %s --password %[1]s server list", testbed.SystemUser)
	line("  nats --user %s --password %[1]s server report jetstream", testbed.SystemUser)
	line("  kill -9 PID kills one of them; Ctrl-C ends all.\n")
	return b.String()
}
