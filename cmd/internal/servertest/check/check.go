// Package check is `weir check`. It checks a live NATS server or cluster of any make.
//
// Run drives the servers with its own clients. Record is a proxy that watches the clients of an application instead. Both can inject
// faults meanwhile, read the streams back at the end, and report each violation with the operations that prove it.
//
// Packages record and proxy record the operations, package faults breaks the servers, and package judge decides.
// Unlike package torture, it starts no server.
package check

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/check/faults"
	"weir/cmd/internal/servertest/judge"
	"weir/cmd/internal/servertest/record"
)

// Options configure a check.
type Options struct {
	// Servers are the URLs to connect to. Further servers of the cluster are discovered.
	Servers []string
	// Connection returns further options for each connection, such as credentials. It may be nil.
	Connection func() []nats.Option
	// TLS configures connections to the servers. It may be nil.
	TLS *tls.Config
	// ConnectHint ends the error if the first connection fails.
	ConnectHint string
	// Duration is how long the check lasts; 0 is until the context ends.
	Duration time.Duration
	// Load describes the clients of Run.
	Load Load
	// Faults are injected meanwhile.
	Faults Faults
	// Out receives progress lines.
	Out io.Writer
	// AllReplicas makes the check wait even for a server that was down at its start, and be incomplete without that server.
	AllReplicas bool
}

// Bounds of a check.
const (
	// answerMax is how long clients wait for an answer. It exceeds the default length of a fault, because the most revealing answers
	// are those of a server that has just resumed.
	answerMax = 15 * time.Second
	// retryPause is the time between two attempts to reach a server.
	retryPause = 250 * time.Millisecond
)

// lacksJetStream reports whether a request has failed because no JetStream serves the account.
func lacksJetStream(err error) bool {
	return errors.Is(err, nats.ErrNoResponders) || errors.Is(err, jetstream.ErrJetStreamNotEnabled) ||
		errors.Is(err, jetstream.ErrJetStreamNotEnabledForAccount)
}

const noJetStream = "JetStream is off on this server, or for this account; start the server with -js, or log in to an account with JetStream"

// session is the state that Run and Record share.
type session struct {
	options Options
	admin   jetstream.JetStream // for requests that are not part of the history
	servers []server
	log     *record.Log
	report  Report
	outMu   sync.Mutex
	// down names the servers that were already offline before the check began.
	down []string
	// waitedInVain says that the servers have had recoveryMax once, and have not recovered.
	waitedInVain bool
}

// server is one reachable server.
type server struct {
	faults.Server
	url *url.URL
}

// open connects to the cluster and finds its servers. The caller closes s.api.Conn().
func open(o Options) (*session, error) {
	s := &session{options: o, log: record.NewLog()}
	var err error
	if s.admin, err = s.connect(o.Servers...); err != nil {
		return nil, fmt.Errorf("connect to the servers that --server names: %w%s", err, o.ConnectHint)
	}
	for _, address := range slices.Concat(o.Servers, slices.Sorted(slices.Values(s.admin.Conn().DiscoveredServers()))) {
		if err := s.addServer(address); err != nil {
			s.say("leaving out a server that cannot be reached: %v", err)
		}
	}
	if len(s.servers) == 0 {
		s.admin.Conn().Close()
		return nil, errors.New("no server accepts a second connection")
	}
	return s, nil
}

// addServer asks the server at address for its name, and adds it unless it is known under another address.
func (s *session) addServer(address string) error {
	if u, err := url.Parse(address); err == nil && u.Host != "" && u.User == nil && len(s.servers) > 0 {
		u.User = s.servers[0].url.User // Discovered addresses have no credentials.
		address = u.String()
	}
	js, err := s.connect(address)
	if err != nil {
		return err
	}
	nc := js.Conn()
	defer nc.Close()
	u, err := url.Parse(nc.ConnectedUrl())
	if name := nc.ConnectedServerName(); err == nil && name != "" && !slices.ContainsFunc(s.servers, func(o server) bool { return o.Name == name }) {
		checked := identify(nc)
		s.servers = append(s.servers, server{faults.Server{Name: name, Address: checked.Address, OnlyAppends: checked.isOther}, u})
		s.report.Servers = append(s.report.Servers, checked)
	}
	return err
}

// connect returns a connection that reconnects without limit.
func (s *session) connect(servers ...string) (jetstream.JetStream, error) {
	options := nats.GetDefaultOptions()
	options.Servers, options.NoRandomize, options.Name = servers, true, "weir check"
	options.MaxReconnect, options.ReconnectWait, options.ReconnectJitter, options.Timeout = -1, retryPause, 0, answerMax
	options.Secure, options.TLSConfig = s.options.TLS != nil, s.options.TLS
	options.AsyncErrorCB = func(*nats.Conn, *nats.Subscription, error) {} // Errors that matter reach the callers.
	// All but the first connection stay with their server. Otherwise a restarted server would never be asked again.
	options.IgnoreDiscoveredServers = s.admin != nil
	if s.options.Connection != nil {
		for _, option := range s.options.Connection() {
			if err := option(&options); err != nil {
				return nil, err
			}
		}
	}
	nc, err := options.Connect()
	if err != nil {
		return nil, err
	}
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(answerMax))
	if err != nil {
		nc.Close()
	}
	return js, err
}

// during runs work and the faults side by side until the time is over or one of them fails.
func (s *session) during(ctx context.Context, work func(context.Context) error) error {
	chosen, err := s.prepareFaults()
	if err != nil {
		return err
	}

	ctx, stop := context.WithCancel(ctx)
	defer stop()
	if s.options.Duration > 0 {
		defer time.AfterFunc(s.options.Duration, stop).Stop()
	}
	s.report.Began = time.Now()
	faultErr := make(chan error, 1)
	go func() {
		defer stop()
		faultErr <- s.injectFaults(ctx, chosen)
	}()
	err = work(ctx)
	stop()
	err = errors.Join(err, <-faultErr)
	s.report.Ended = time.Now()
	if s.log.Full() {
		s.report.LeaveOpen("lost messages, and all that followed the limit of %d operations; record for a shorter time", record.OpsMax)
	}
	return err
}

func (s *session) say(format string, args ...any) {
	s.outMu.Lock()
	defer s.outMu.Unlock()
	fmt.Fprintf(s.options.Out, "%s  %s\n", time.Now().Format(judge.ClockLayout), fmt.Sprintf(format, args...))
}

// note adds a remark to the report. What was asked for and not done belongs in Report.LeaveOpen instead.
func (s *session) note(format string, args ...any) {
	s.report.Notes = append(s.report.Notes, fmt.Sprintf(format, args...))
}

// sleep waits for d and reports whether ctx is still active.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
