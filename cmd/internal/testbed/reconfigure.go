//go:build unix

package testbed

import (
	"context"
	"fmt"
	"os"
	"strings"
	"syscall"

	"github.com/nats-io/nats.go"
)

// revisionUser returns the user that exists only in the given revision of a configuration file.
func revisionUser(revision int) string { return fmt.Sprintf("revision%d", revision) }

// Reconfigure replaces a user and changes limits in the server's configuration file, asks the server to reload it, and waits until the
// new user can log in. A server that does not answer gets the new file at its next reload or start. Calls must not overlap.
func (s *Server) Reconfigure() error {
	s.revision++
	// The file is replaced in one step, because the server may be starting.
	next := s.configFile() + ".new"
	if err := os.WriteFile(next, []byte(s.cluster.config(s, s.revision)), 0o600); err != nil {
		return err
	}
	if err := os.Rename(next, s.configFile()); err != nil {
		return err
	}
	// SIGHUP would end a process that has not installed its signal handlers yet.
	if err := s.logIn(AppUser); err != nil {
		return fmt.Errorf("no reload, because the server does not answer: %w", err)
	}
	s.Signal(syscall.SIGHUP)
	ctx, cancel := context.WithTimeout(context.Background(), AnswerMax)
	defer cancel()
	return Retry(ctx, func(context.Context) error { return s.logIn(revisionUser(s.revision)) })
}

func (s *Server) logIn(user string) error {
	nc, err := nats.Connect(s.cluster.URL(s.index), nats.UserInfo(user, user), nats.NoReconnect())
	if err == nil {
		nc.Close()
	}
	return err
}

// CheckReloads returns an error if the server's log says that it rejected a configuration file.
func (s *Server) CheckReloads() error {
	text, err := os.ReadFile(s.LogFile())
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(text)) {
		if strings.Contains(line, "Failed to reload") {
			return fmt.Errorf("%s: %s", s.Name, strings.TrimSpace(line))
		}
	}
	return nil
}
