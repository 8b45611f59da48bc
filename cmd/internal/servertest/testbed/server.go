//go:build unix

package testbed

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	// StopMax is how long a server may take to shut down.
	StopMax = 30 * time.Second
	// tailMax is how many bytes from the end of a log are shown.
	tailMax = 4096
	// healthEvery is the time between two requests of AwaitHealthy.
	healthEvery = 10 * time.Millisecond
)

// Addresses are the host and port on which a server listens for clients, other servers and HTTP. Leaf and MQTT are for the settings of the caller.
type Addresses struct{ Client, Route, Monitor, Leaf, MQTT string }

// Server is one server of a cluster. It has at most one process at a time.
type Server struct {
	Name string
	Addresses
	// Start runs Command, followed by "-c", the configuration file and Flags. Both begin as in Options, and may change between starts.
	Command, Flags []string
	// MayExit says that the exit of a process that is started meanwhile is no crash.
	MayExit bool

	cluster  *Cluster
	index    int
	dir      string
	settings string // see Configure
	revision int    // see Reconfigure
	disk     disk

	mu      sync.Mutex
	process *process // the last one; nil before the first start
	wanted  bool     // its exit counts as a crash
	paused  bool
}

// process is one run of a server.
type process struct {
	*os.Process
	exited chan struct{}
	state  *os.ProcessState // valid once exited is closed
}

// URL returns the URL for clients.
func (s *Server) URL() string { return "nats://" + s.Client }

// Dir returns the directory that holds the server's files.
func (s *Server) Dir() string { return s.dir }

// DataDir returns the server's store directory.
func (s *Server) DataDir() string {
	if s.cluster.options.Persistent {
		return s.dir
	}
	return filepath.Join(s.dir, "data")
}

// LogFile returns the file that collects the output of the server's processes, unless Options.Output takes it.
func (s *Server) LogFile() string { return filepath.Join(s.dir, "log") }

// ConfigFile returns the server's configuration file.
func (s *Server) ConfigFile() string { return filepath.Join(s.dir, "weir.conf") }

func (s *Server) openOutput() (io.WriteCloser, error) {
	if open := s.cluster.options.Output; open != nil {
		return open(s), nil
	}
	return os.OpenFile(s.LogFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
}

// Start starts a process. The previous one must have exited.
func (s *Server) Start() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	output, err := s.openOutput()
	if err != nil {
		return err
	}
	cmd := s.cluster.net.command(s.index, slices.Concat(s.Command, []string{"-c", s.ConfigFile()}, s.Flags))
	cmd.Env = append(os.Environ(), s.cluster.options.Env...)
	cmd.Stdout = output
	cmd.Stderr = output
	cmd.SysProcAttr = OwnProcessGroup()
	exited := make(chan struct{})
	if s.cluster.options.HangingDisks || s.disk.delay > 0 {
		err = s.disk.start(cmd, exited)
	} else {
		err = cmd.Start()
	}
	if err != nil {
		return errors.Join(fmt.Errorf("start %s: %w", s.Name, err), output.Close())
	}
	p := &process{Process: cmd.Process, exited: exited}
	s.process = p
	s.wanted = !s.MayExit
	s.paused = false
	go func() {
		defer close(p.exited)
		_ = cmd.Wait() // the outcome is in ProcessState
		_ = output.Close()
		p.state = cmd.ProcessState
		s.mu.Lock()
		crashed := s.wanted && s.process == p
		s.mu.Unlock()
		if crashed {
			s.cluster.crashed(fmt.Sprintf("%s ended by itself: %v\n%s", s.Name, p.state, s.LogTail()))
		}
	}()
	return nil
}

// Signal sends sig to the process, if there is one. After a signal other than SIGSTOP, SIGCONT and SIGHUP, its exit does
// not count as a crash.
func (s *Server) Signal(sig syscall.Signal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch sig {
	case syscall.SIGSTOP:
		s.paused = true
	case syscall.SIGCONT:
		s.paused = false
	case syscall.SIGHUP:
	default:
		s.wanted = false
	}
	if s.process != nil {
		_ = s.process.Signal(sig) // it may have exited already
	}
}

// last returns the last process. Before the first start, that is one which has exited and has no state.
func (s *Server) last() *process {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.process != nil {
		return s.process
	}
	none := &process{Process: &os.Process{}, exited: make(chan struct{})}
	close(none.exited)
	return none
}

// Done returns a channel that is closed once the server has no process.
func (s *Server) Done() <-chan struct{} { return s.last().exited }

// State waits until the last process has exited and returns how it did. It returns nil before the first start.
func (s *Server) State() *os.ProcessState {
	p := s.last()
	<-p.exited
	return p.state
}

// Pid returns the id of the last process, or 0 before the first start.
func (s *Server) Pid() int { return s.last().Pid }

// Kill sends SIGKILL and waits for the process to exit.
func (s *Server) Kill() {
	s.Signal(syscall.SIGKILL)
	<-s.Done()
}

// Stop is End with SIGTERM.
func (s *Server) Stop() error { return s.End(syscall.SIGTERM) }

// End sends sig and waits for the process to exit. After StopMax it kills the process and returns an error.
func (s *Server) End(sig syscall.Signal) error {
	s.Signal(sig)
	select {
	case <-s.Done():
		return nil
	case <-time.After(StopMax):
		s.Kill()
		return fmt.Errorf("%s did not end within %v and was killed", s.Name, StopMax)
	}
}

// Running reports whether the server has a process that is not paused.
func (s *Server) Running() bool {
	select {
	case <-s.Done():
		return false
	default:
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.paused
}

// Await calls try, with pauses of the given length, until it succeeds. It fails when ctx ends or the process exits.
func (s *Server) Await(ctx context.Context, pause time.Duration, try func(context.Context) error) error {
	var reason error
	for {
		err := try(ctx)
		if err == nil {
			return nil
		}
		// An attempt that the end of ctx has cut short says less than the attempt before it.
		if reason == nil || ctx.Err() == nil {
			reason = err
		}

		select {
		case <-s.Done():
			return fmt.Errorf("%s has ended: %v\n%s", s.Name, s.State(), s.LogTail())
		case <-ctx.Done():
			return fmt.Errorf("%s is not ready: %w: %w\n%s", s.Name, context.Cause(ctx), reason, s.LogTail())
		case <-time.After(pause):
		}
	}
}

// AwaitHealthy waits until the server says that it is healthy. It then has all its streams and consumers, and they are current.
func (s *Server) AwaitHealthy(ctx context.Context) error {
	return s.Await(ctx, healthEvery, func(ctx context.Context) error { return s.Get(ctx, "/healthz", &struct{}{}) })
}

// Get decodes a document of the monitoring port into doc. Any status but 200 is an error.
func (s *Server) Get(ctx context.Context, path string, doc any) error {
	text, err := s.Read(ctx, path)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, doc)
}

// Read is Get without decoding.
func (s *Server) Read(ctx context.Context, path string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.Monitor+path, nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s: %s", path, response.Status, text)
	}
	return text, nil
}

// LogTail returns the last lines of the log file.
func (s *Server) LogTail() string {
	text, err := os.ReadFile(s.LogFile())
	if err != nil {
		return err.Error()
	}
	if len(text) > tailMax {
		_, text, _ = bytes.Cut(text[len(text)-tailMax:], []byte("\n"))
	}
	return string(text)
}
