//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/testbed"
	"weir/model/jsapi"
	"weir/node/storage"
)

// startTestbed returns a healthy cluster of processes with the stream S on all of them.
func startTestbed(t *testing.T, nodes int) (context.Context, *testbed.Cluster, jetstream.JetStream) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 4*patience)
	t.Cleanup(cancel)
	base := ports(t, 3*nodes)
	addresses := make([]testbed.Addresses, nodes)
	for i := range addresses {
		port := base + 3*i
		addresses[i] = testbed.Addresses{Client: testbed.Loopback(port), Route: testbed.Loopback(port + 1), Monitor: testbed.Loopback(port + 2)}
	}
	c, err := testbed.New(testbed.Options{
		Nodes: nodes, Dir: t.TempDir(), Addresses: addresses, Command: []string{os.Args[0], "serve"}, Env: []string{asCommand + "=1"},
	})
	noError(t, err)
	t.Cleanup(func() {
		c.KillAll()
		if t.Failed() {
			t.Log(c.LogTails())
		}
	})
	noError(t, c.StartAll())
	noError(t, c.AwaitHealthy(ctx))
	app, err := c.Admin(testbed.AppUser)
	noError(t, err)
	t.Cleanup(app.Conn.Close)
	js, err := jetstream.New(app.Conn)
	noError(t, err)
	noError(t, testbed.Retry(ctx, func(ctx context.Context) error {
		_, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s.>"}, Replicas: min(nodes, 3)})
		return err
	}))
	return ctx, c, js
}

// awaitUnhealthy waits until a path of the monitoring port fails for a reason.
func awaitUnhealthy(ctx context.Context, t *testing.T, s *testbed.Server, path, reason string) {
	t.Helper()
	noError(t, s.Await(ctx, testbed.RetryEvery, func(ctx context.Context) error {
		err := s.Get(ctx, path, &struct{}{})
		if err == nil || !strings.Contains(err.Error(), reason) {
			return fmt.Errorf("%s says %v, want %q", path, err, reason)
		}
		return nil
	}))
}

func TestLameDuckIsUnhealthy(t *testing.T) {
	ctx, c, _ := startTestbed(t, 1) // its client keeps the server running
	c.Servers[0].Signal(syscall.SIGUSR2)
	for _, query := range []string{"", "?js-enabled-only=true", "?js-server-only=true"} {
		awaitUnhealthy(ctx, t, c.Servers[0], "/healthz"+query, "accepts no new clients")
	}
}

// TestReplyFollowsAClientThatLameDuckModeSendsAway answers a request while its client is connected to no server.
func TestReplyFollowsAClientThatLameDuckModeSendsAway(t *testing.T) {
	ctx, c, _ := startTestbed(t, 3)
	duck, other := c.Servers[0], c.Servers[1]
	noError(t, duck.Stop()) // a reload does not change the grace period
	noError(t, duck.Configure(`lame_duck_grace_period: "1ms"`))
	noError(t, duck.Start())
	noError(t, duck.AwaitHealthy(ctx))

	responder, err := nats.Connect(other.URL())
	noError(t, err)
	defer responder.Close()
	questions, err := responder.SubscribeSync("question")
	noError(t, errors.Join(err, responder.Flush()))
	away, answered := make(chan struct{}), make(chan struct{})
	client, err := nats.Connect(duck.URL()+","+other.URL(), nats.DontRandomize(), nats.SetCustomDialer(&secondDial{before: func() {
		close(away)
		<-answered
	}}))
	noError(t, err)
	defer client.Close()
	replies, err := client.SubscribeSync(client.NewInbox())
	noError(t, err)
	var question *nats.Msg
	noError(t, testbed.Retry(ctx, func(ctx context.Context) (err error) { // until the responder's interest has arrived
		if err = client.PublishRequest("question", replies.Subject, nil); err == nil {
			question, err = questions.NextMsgWithContext(ctx)
		}
		return err
	}))

	duck.Signal(syscall.SIGUSR2)
	<-away
	err = errors.Join(question.Respond([]byte("answer")), responder.Flush())
	close(answered)
	noError(t, err)
	reply, err := replies.NextMsg(patience)
	for errors.Is(err, nats.ErrNoResponders) {
		reply, err = replies.NextMsg(patience)
	}
	if err != nil || string(reply.Data) != "answer" {
		t.Fatalf("the client gets %v: %v", reply, err)
	}
}

// secondDial calls a function before a client's first reconnect.
type secondDial struct {
	before func()
	dials  int
}

func (d *secondDial) Dial(network, address string) (net.Conn, error) {
	d.dials++
	if d.dials == 2 {
		d.before()
	}
	return net.Dial(network, address)
}

func TestNothingIsAcknowledgedWithoutTheDataDirectory(t *testing.T) {
	for name, replaced := range map[string]bool{"moved": false, "replaced": true} {
		t.Run(name, func(t *testing.T) {
			ctx, c, js := startTestbed(t, 1)
			s := c.Servers[0]
			publish(t, js, "before")
			noError(t, os.Rename(s.DataDir(), s.DataDir()+".moved"))
			if replaced {
				noError(t, os.CopyFS(filepath.Join(s.DataDir(), "jetstream"), fstest.MapFS{storage.IdentityFile: {}}))
			}
			if err := s.Get(ctx, "/healthz", &struct{}{}); err == nil || !strings.Contains(err.Error(), "the data directory is gone") {
				t.Errorf("/healthz: %v", err)
			}
			limit, cancel := context.WithTimeout(ctx, testbed.AnswerMax)
			defer cancel()
			if ack, err := js.Publish(limit, "s.x", nil); err == nil {
				t.Errorf("acknowledged as %d", ack.Sequence)
			}
		})
	}
}

func TestCanStopNamesWhatWouldLoseItsMajority(t *testing.T) {
	_, c, _ := startTestbed(t, 3)
	url := "http://" + c.Servers[0].Monitor
	if out, code := command(t, "can-stop", url, "--wait", patience.String()); code != 0 {
		t.Fatalf("with all servers: exit code %d: %s", code, out)
	}
	noError(t, c.Servers[2].Stop())
	if out, code := command(t, "can-stop", url); code != 1 || !strings.Contains(out, "stream 'APP > S': waiting for n3") {
		t.Fatalf("without n3: exit code %d: %s", code, out)
	}
	noError(t, c.Servers[2].Start())
	c.Servers[0].Signal(0) // its exit is no crash
	if out, code := command(t, "can-stop", url, "--wait", patience.String(), "--signal", fmt.Sprint("term=", c.Servers[0].Pid())); code != 0 {
		t.Fatalf("with n3 back: exit code %d: %s", code, out)
	}
	<-c.Servers[0].Done()
}

// TestRemovedServerJoinsAgainOnItsVolume scales down and up twice, as a StatefulSet does that keeps its volumes.
func TestRemovedServerJoinsAgainOnItsVolume(t *testing.T) {
	ctx, c, js := startTestbed(t, 4)
	sys, err := c.Admin(testbed.SystemUser)
	noError(t, err)
	defer sys.Conn.Close()
	s := c.Servers[3]
	for round := 1; round <= 2; round++ {
		publish(t, js, fmt.Sprint("round ", round))
		noError(t, testbed.Retry(ctx, func(ctx context.Context) error {
			_ = sys.Request(ctx, "SERVER.REMOVE", map[string]string{"peer": s.Name}, nil) // a repetition is refused
			if err := s.Get(ctx, "/healthz", &struct{}{}); err == nil || !strings.Contains(err.Error(), "removed") {
				return fmt.Errorf("not removed: %v", err)
			}
			return nil
		}))
		noError(t, s.Stop())
		noError(t, s.Start())
		noError(t, s.AwaitHealthy(ctx))
		if aside, _ := filepath.Glob(filepath.Join(s.DataDir(), "jetstream", "removed-*", "identity")); len(aside) != round {
			t.Fatalf("set aside after round %d: %q", round, aside)
		}
	}
	if seq := publish(t, js, "after"); seq != 3 {
		t.Errorf("the third message has the sequence %d", seq)
	}
}

// holds reports whether a server has a replica of a stream.
func holds(info *jetstream.StreamInfo, s *testbed.Server) bool {
	return info.Cluster.Leader == s.Name || slices.ContainsFunc(info.Cluster.Replicas, func(p *jetstream.PeerInfo) bool { return p.Name == s.Name })
}

// replaceDisks kills servers and starts them on empty disks.
func replaceDisks(t *testing.T, servers ...*testbed.Server) {
	t.Helper()
	for _, s := range servers {
		s.Kill()
		noError(t, os.RemoveAll(s.DataDir()))
	}
	for _, s := range servers {
		noError(t, s.Start())
	}
}

func TestStreamIsRescuedFromItsLastHolder(t *testing.T) {
	ctx, c, js := startTestbed(t, 5)
	publish(t, js, "before")
	noError(t, c.AwaitHealthy(ctx))
	stream, err := js.Stream(ctx, "S")
	noError(t, err)
	info := stream.CachedInfo()
	followers := slices.DeleteFunc(slices.Clone(c.Servers), func(s *testbed.Server) bool { return !holds(info, s) || s.Name == info.Cluster.Leader })
	survivor := c.Servers[slices.IndexFunc(c.Servers, func(s *testbed.Server) bool { return s.Name == info.Cluster.Leader })]
	replaceDisks(t, followers...)
	awaitUnhealthy(ctx, t, survivor, "/healthz", "if those are lost, continue from the remaining copy")

	sys, err := c.Admin(testbed.SystemUser)
	noError(t, err)
	defer sys.Conn.Close()
	noError(t, testbed.Retry(ctx, func(ctx context.Context) error {
		// An attempt that times out may have worked, and the next is refused then.
		err := sys.Request(ctx, "META.RESCUE", jsapi.RescueRequest{QuorumNeeded: 1, Account: "APP", Stream: "S"}, nil)
		if _, unread := stream.GetMsg(ctx, 1); unread != nil {
			return errors.Join(err, unread)
		}
		return nil
	}))
	noError(t, c.AwaitHealthy(ctx))
}

func TestWipedServerIsHealthyWithoutItsUnreplicatedStream(t *testing.T) {
	ctx, c, js := startTestbed(t, 3)
	config := jetstream.StreamConfig{Name: "ONE"}
	stream, err := js.CreateStream(ctx, config)
	noError(t, err)
	_, err = js.Publish(ctx, "ONE", nil)
	noError(t, err)
	holder := c.Servers[slices.IndexFunc(c.Servers, func(s *testbed.Server) bool { return holds(stream.CachedInfo(), s) })]
	replaceDisks(t, holder)
	noError(t, holder.AwaitHealthy(ctx))
	var refused *jetstream.APIError
	noError(t, testbed.Retry(ctx, func(ctx context.Context) error {
		if _, err := js.Publish(ctx, "ONE", nil); err != nil && !errors.As(err, &refused) {
			return err
		}
		return nil
	}))
	if refused == nil || !strings.Contains(refused.Description, holder.Name) {
		t.Fatalf("a publish to the lost stream gets %v", refused)
	}

	const streamLost = 10194
	if _, err = js.CreateStream(ctx, config); !errors.As(err, &refused) || refused.ErrorCode != streamLost {
		t.Fatalf("a declaration of the lost stream gets %v, want error %d", err, streamLost)
	}
	noError(t, js.DeleteStream(ctx, "ONE"))
	stream, err = js.CreateStream(ctx, config)
	if err != nil || stream.CachedInfo().State.Msgs != 0 {
		t.Fatalf("its owner creates it anew: %v", err)
	}
}
