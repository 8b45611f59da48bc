//go:build unix

package testbed

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	// stopMax is how long a server may take to shut down.
	stopMax = 20 * time.Second
	// tailMax is how many bytes from the end of a log are shown.
	tailMax = 4096
)

// Server is one server of a cluster. It has at most one process at a time.
type Server struct {
	// Name is the server's name; Client and Monitor are the addresses of its client and HTTP ports.
	Name, Client, Monitor string

	cluster *Cluster
	index   int
	dir     string

	mu     sync.Mutex
	cmd    *exec.Cmd
	exited chan struct{} // closed when cmd has exited
	wanted bool          // an exit of cmd counts as a crash
	paused bool

	revision int // of the configuration file; only Reconfigure uses it
}

// DataDir returns the server's store directory.
func (s *Server) DataDir() string { return filepath.Join(s.dir, "data") }

// LogFile returns the file that collects the output of the server's processes.
func (s *Server) LogFile() string { return filepath.Join(s.dir, "log") }

func (s *Server) configFile() string { return filepath.Join(s.dir, "weir.conf") }

// Start starts a process. The previous one must have exited.
func (s *Server) Start() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	log, err := os.OpenFile(s.LogFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	o := &s.cluster.options
	cmd := s.cluster.net.command(s.index, append(slices.Clone(o.Command), "-c", s.configFile()))
	cmd.Env = append(os.Environ(), o.Env...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = OwnProcessGroup()
	if err := cmd.Start(); err != nil {
		return errors.Join(fmt.Errorf("start %s: %w", s.Name, err), log.Close())
	}
	exited := make(chan struct{})
	s.cmd, s.wanted, s.paused, s.exited = cmd, true, false, exited
	go func() {
		defer close(exited)
		_ = cmd.Wait() // the outcome is in ProcessState
		_ = log.Close()
		s.mu.Lock()
		crashed := s.wanted && s.cmd == cmd
		s.mu.Unlock()
		if crashed {
			s.cluster.crashed(fmt.Sprintf("%s ended by itself: %v\n%s", s.Name, cmd.ProcessState, tail(s.LogFile())))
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
	if s.cmd != nil {
		_ = s.cmd.Process.Signal(sig) // it may have exited already
	}
}

// done returns a channel that is closed once the server has no process.
func (s *Server) done() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.exited == nil {
		s.exited = make(chan struct{})
		close(s.exited)
	}
	return s.exited
}

// Kill sends SIGKILL and waits for the process to exit.
func (s *Server) Kill() {
	s.Signal(syscall.SIGKILL)
	<-s.done()
}

// Stop sends SIGTERM and waits for the process to exit. If that takes too long, it kills the process and returns an error.
func (s *Server) Stop() error {
	s.Signal(syscall.SIGTERM)
	select {
	case <-s.done():
		return nil
	case <-time.After(stopMax):
		s.Kill()
		return fmt.Errorf("%s did not end within %v and was killed", s.Name, stopMax)
	}
}

// Running reports whether the server has a process that is not paused.
func (s *Server) Running() bool {
	select {
	case <-s.done():
		return false
	default:
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.paused
}

// tail returns the last lines of a file.
func tail(path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	if len(text) > tailMax {
		_, text, _ = bytes.Cut(text[len(text)-tailMax:], []byte("\n"))
	}
	return string(text)
}
