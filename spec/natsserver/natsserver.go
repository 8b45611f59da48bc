// Package natsserver runs nats-server as a process, for tests that compare Weir with it.
//
// This module does not require nats-server, because every program that uses Weir would inherit the requirement, and with it old versions
// of the libraries that both servers use. The module in spec/sidebyside requires it instead, and has the program that this package starts:
// the launcher. The first test that needs the launcher builds it, and keeps it in the user's cache directory.
//
// With -short, the functions of this package that take a test skip it.
package natsserver

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

// Options say how a server is started. If the configuration opens no other ports, it only accepts clients, on a free port of 127.0.0.1.
type Options struct {
	// File is the name of the configuration file, and Config is the text of a configuration. Set at most one of them.
	File, Config string
	// StoreDir replaces the directory of the configuration, and JetStream enables JetStream whatever the configuration says.
	StoreDir  string
	JetStream bool
	// Monitor serves monitoring on a free port of 127.0.0.1. Without it there is no monitoring, whatever the configuration says.
	Monitor bool
	// LogFile gets the server's log. By default, there is no log.
	LogFile string
}

// Ports are the ports on which a server listens. A port that is not open is 0.
type Ports struct {
	Client, Monitor, WebSocket, LeafNode, MQTT int
}

// Reply is what the launcher writes after it has started the server, and after each reload.
type Reply struct {
	Error string
	Ports Ports
}

// Server is a process of nats-server. The process ends with the test's process at the latest.
type Server struct {
	Ports

	requests io.Writer
	replies  *json.Decoder
	// wait closes the launcher's input, and returns when the launcher has ended.
	wait func() error
}

// Start starts a server that accepts connections when Start returns, and stops it at the end of the test.
func Start(t testing.TB, o Options) *Server {
	t.Helper()
	Require(t)
	s, err := Launch(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Stop(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// Require skips the test with -short, and otherwise ends it if the launcher cannot be built.
func Require(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("starts a process of nats-server")
	}
	if _, err := launcher(); err != nil {
		t.Fatal(err)
	}
}

// ErrRefused is wrapped by the error for a configuration that nats-server does not accept.
var ErrRefused = errors.New("nats-server refuses the configuration")

// Launch is like Start, but returns the error, and leaves it to the caller to stop the server.
func Launch(o Options) (*Server, error) { return launch("serve", o) }

// Accepts reports whether nats-server accepts a configuration file. It opens no port.
func Accepts(t testing.TB, file string) bool {
	t.Helper()
	Require(t)
	s, err := launch("check", Options{File: file})
	if errors.Is(err, ErrRefused) {
		return false
	}
	if err == nil {
		err = s.Stop()
	}
	if err != nil {
		t.Fatal(err)
	}
	return true
}

func launch(mode string, o Options) (*Server, error) {
	binary, err := launcher()
	if err != nil {
		return nil, err
	}

	var stderr bytes.Buffer
	cmd := exec.Command(binary, mode)
	cmd.Stderr = &stderr
	input, inputErr := cmd.StdinPipe()
	output, outputErr := cmd.StdoutPipe()
	if err := errors.Join(inputErr, outputErr); err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start nats-server: %w", err)
	}

	s := &Server{requests: input, replies: json.NewDecoder(output)}
	s.wait = sync.OnceValue(func() error {
		if err := errors.Join(input.Close(), cmd.Wait()); err != nil {
			return fmt.Errorf("nats-server has failed: %w\n%s", err, &stderr)
		}
		return nil
	})
	if err := s.ask(o); err != nil {
		_ = s.wait() // ask has reported a process that has failed
		return nil, err
	}
	return s, nil
}

// ask sends a request to the launcher, and waits for its reply.
func (s *Server) ask(request any) error {
	var reply Reply
	err := json.NewEncoder(s.requests).Encode(request)
	if err == nil {
		err = s.replies.Decode(&reply)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("nats-server does not reply: %w", err), s.wait())
	}

	if reply.Error != "" {
		return fmt.Errorf("%w: %s", ErrRefused, reply.Error)
	}
	s.Ports = reply.Ports
	return nil
}

// URL returns the address for clients.
func (s *Server) URL() string { return fmt.Sprint("nats://127.0.0.1:", s.Client) }

// MonitorURL returns the address of monitoring, for a server that was started with Options.Monitor.
func (s *Server) MonitorURL() string { return fmt.Sprint("http://127.0.0.1:", s.Monitor) }

// Reload returns when the server has applied its configuration file again.
func (s *Server) Reload() error { return s.ask("reload") }

// Stop shuts the server down in an orderly way, and waits for the end of its process. It may be called again.
func (s *Server) Stop() error { return s.wait() }

// MonitoringMembers returns the JSON members of nats-server's documents for monitoring, as jsonfields.Of lists them. The keys are the
// names of the documents' types, such as Varz.
func MonitoringMembers(t testing.TB) (members map[string][]string) {
	t.Helper()
	Require(t)
	binary, _ := launcher() // Require has checked the error
	decodeOutput(t, exec.Command(binary, "members"), &members)
	return members
}

// Source returns the content of a file of nats-server's module, such as server/opts.go.
func Source(t testing.TB, name string) []byte {
	t.Helper()
	dir, err := moduleDir()
	if err != nil {
		t.Fatal(err)
	}
	// Reading go.mod makes Go discard the cached result of the test when the version changes.
	if _, err := os.ReadFile(filepath.Join(dir, "go.mod")); err != nil {
		t.Fatal(err)
	}

	var module struct{ Dir string }
	decodeOutput(t, goCommand(dir, "mod", "download", "-json", "github.com/nats-io/nats-server/v2"), &module)
	text, err := os.ReadFile(filepath.Join(module.Dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func decodeOutput(t testing.TB, cmd *exec.Cmd, result any) {
	t.Helper()
	cmd.Stderr = t.Output()
	output, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(output, result)
	}
	if err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, output)
	}
}
