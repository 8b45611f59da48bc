//go:build unix

package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// server is one process, which is started again and again.
type server struct {
	name, url, health, file, log string
	config                       string // the contents of file
	leafAddress                  string // free for a leaf node port
	options                      *Options
	cmd                          *exec.Cmd
	ended                        chan struct{} // closed when cmd has ended
}

// newServers makes the configurations of n servers that form a cluster, if n > 1. domain, unless empty, is their JetStream domain and
// part of their names.
func newServers(o *Options, dir string, n int, domain string) ([]*server, error) {
	ports, err := freePorts(4 * n)
	if err != nil {
		return nil, err
	}
	var routes []string
	for i := range n {
		routes = append(routes, fmt.Sprintf("%q", fmt.Sprintf("nats://127.0.0.1:%d", ports[3*i+2])))
	}
	var servers []*server
	for i := range n {
		home := filepath.Join(dir, fmt.Sprintf("n%d", i+1))
		if err := os.MkdirAll(home, 0o755); err != nil {
			return nil, err
		}
		text := fmt.Sprintf("server_name: %sn%d\nlisten: \"127.0.0.1:%d\"\nhttp: \"127.0.0.1:%d\"\njetstream { store_dir: %q, domain: %q }\n",
			domain, i+1, ports[3*i], ports[3*i+1], home, domain)
		if n > 1 {
			text += fmt.Sprintf("cluster { name: %s, listen: \"127.0.0.1:%d\", routes: [%s] }\n",
				cmp.Or(domain, "C"), ports[3*i+2], strings.Join(routes, ", "))
		}
		s := &server{
			name: fmt.Sprintf("n%d", i+1), url: fmt.Sprintf("nats://127.0.0.1:%d", ports[3*i]),
			health: fmt.Sprintf("http://127.0.0.1:%d/healthz", ports[3*i+1]), file: filepath.Join(home, "server.conf"),
			log: filepath.Join(home, "log"), options: o, config: text, leafAddress: fmt.Sprintf("127.0.0.1:%d", ports[3*n+i]),
		}
		servers = append(servers, s)
	}
	return servers, nil
}

// start begins the process.
func (s *server) start() error {
	if err := os.WriteFile(s.file, []byte(s.config), 0o600); err != nil {
		return err
	}
	log, err := os.OpenFile(s.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // the process has its own
	s.cmd = exec.Command(s.options.Binary, "-c", s.file)
	s.cmd.Env = append(os.Environ(), s.options.Env...)
	s.cmd.Stdout, s.cmd.Stderr = log, log
	if err := s.cmd.Start(); err != nil {
		return err
	}
	s.ended = make(chan struct{})
	go func(cmd *exec.Cmd, ended chan struct{}) {
		_ = cmd.Wait() // how it ended is in its state
		close(ended)
	}(s.cmd, s.ended)
	return nil
}

// ready waits until the server says that it is healthy.
func (s *server) ready(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readyMax)
	defer cancel()
	for {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.health, nil)
		if err != nil {
			return err
		}
		answer, err := http.DefaultClient.Do(request)
		if err == nil {
			_ = answer.Body.Close()
			if answer.StatusCode == http.StatusOK {
				return nil
			}
		}
		select {
		case <-s.ended:
			return fmt.Errorf("%s has ended: %v; see %s", s.name, s.cmd.ProcessState, s.log)
		case <-ctx.Done():
			return fmt.Errorf("%s is not ready after %v; see %s", s.name, readyMax, s.log)
		case <-time.After(pollEvery):
		}
	}
}

// pollEvery is the time between two looks at whether something is ready.
const pollEvery = 20 * time.Millisecond

// end sends a signal and returns how long the process took to end. One that does not is killed.
func (s *server) end(signal syscall.Signal) (time.Duration, error) {
	begin := time.Now()
	if err := s.cmd.Process.Signal(signal); err != nil {
		return 0, err
	}
	select {
	case <-s.ended:
		return time.Since(begin), nil
	case <-time.After(4 * EndMax):
		err := fmt.Errorf("%s has not ended %v after signal %v", s.name, 4*EndMax, signal)
		return time.Since(begin), errors.Join(err, s.kill())
	}
}

func (s *server) kill() error {
	if s.cmd == nil {
		return nil
	}
	select {
	case <-s.ended:
		return nil
	default:
	}
	err := s.cmd.Process.Kill()
	<-s.ended
	return err
}

// startAll starts servers and waits until they are ready.
func startAll(ctx context.Context, servers []*server) error {
	for _, s := range servers {
		if err := s.start(); err != nil {
			return err
		}
	}
	return allReady(ctx, servers)
}

func allReady(ctx context.Context, servers []*server) error {
	for _, s := range servers {
		if err := s.ready(ctx); err != nil {
			return err
		}
	}
	return nil
}

func killAll(servers []*server) {
	for _, s := range servers {
		_ = s.kill() // it may have ended by itself
	}
}

func urls(servers []*server) string {
	var all []string
	for _, s := range servers {
		all = append(all, s.url)
	}
	return strings.Join(all, ",")
}
