//go:build unix

package testbed

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"
	"syscall"

	"github.com/nats-io/nats.go"
)

// config returns the configuration file of the server.
func (s *Server) config() string {
	o := &s.cluster.options
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("# Written anew by each run of the command that starts this server.")
	line("server_name: %s\nlisten: %q\nhttp: %q", s.Name, s.Client, s.Monitor)
	line("jetstream {\n  store_dir: %q\n  %s\n}", s.DataDir(), o.JetStream)
	if !o.Anonymous {
		users := credentials(AppUser)
		if s.revision > 0 {
			users += ", " + credentials(revisionUser(s.revision))
		}
		line("accounts {\n  APP { jetstream: enabled, users: [ %s ] }", users)
		line("  SYS { users: [ %s ] }\n%s\n}", credentials(SystemUser), o.Accounts)
		line("system_account: SYS\nno_auth_user: %s", AppUser)
	}
	if o.Nodes > 1 {
		at := s.cluster.net.place(s.index)
		line("cluster {\n  name: %s\n  listen: %q", cmp.Or(o.Name, "testbed"), s.Route)
		if !at.advertise {
			line("  connect_retries: 0\n  no_advertise: true")
		}
		// Other accounts are closed to the no_auth_user, so a port that other machines can reach needs a login too.
		if (o.Accounts != "" || o.userConfig) && !strings.HasPrefix(s.Route, "127.") {
			line("  authorization %s", credentials("route"))
		}
		if o.Routes != nil {
			at.routes = o.Routes(s.index)
		}
		b.WriteString(o.Cluster)
		line("  routes: [")
		for _, route := range at.routes {
			line("    \"nats://%s\"", route)
		}
		line("  ]\n}")
	}
	line("%s\n%s", o.Settings, s.settings)
	if s.revision > 0 {
		// No client reaches these limits.
		line("max_connections: %d\nmax_payload: %d", 10_000+s.revision, 1<<20+s.revision)
	}
	return b.String()
}

func credentials(user string) string { return fmt.Sprintf("{ user: %s, password: %[1]s }", user) }

// revisionUser returns the user that exists only in the given revision of a configuration file.
func revisionUser(revision int) string { return fmt.Sprintf("revision%d", revision) }

// writeConfig replaces the file in one step, because the server may be starting.
func (s *Server) writeConfig() error {
	next := s.ConfigFile() + ".new"
	if err := os.WriteFile(next, []byte(s.config()), 0o600); err != nil {
		return err
	}
	return os.Rename(next, s.ConfigFile())
}

// Configure rewrites the configuration file with top-level settings for this server alone, in place of those of an earlier call. They
// take effect at the next start or SIGHUP. Calls of Configure and Reconfigure must not overlap.
func (s *Server) Configure(settings string) error {
	s.settings = settings
	return s.writeConfig()
}

// Reconfigure replaces a user and changes limits in the server's configuration file, asks the server to reload it, and waits until the
// new user can log in. A server that does not answer gets the new file at its next reload or start.
func (s *Server) Reconfigure() error {
	s.revision++
	if err := s.writeConfig(); err != nil {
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
	nc, err := nats.Connect(s.URL(), nats.UserInfo(user, user), nats.NoReconnect())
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
