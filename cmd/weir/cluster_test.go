//go:build unix

package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/spec/soak"
)

// playground is `weir cluster` as a process of a test.
type playground struct {
	t     *testing.T
	dir   string
	cmd   *exec.Cmd
	log   *buffer
	urls  []string
	pids  map[string]int
	ended chan error
}

var portsTried atomic.Int64

// untriedPorts returns the first of n ports that no other test has got. They lie below the ephemeral range, so that no outgoing connection
// takes one before its server does.
func untriedPorts(n int) int {
	return 10000 + (os.Getpid()*499+int(portsTried.Add(int64(n)))-n)%20000
}

// ports returns the first of n free ports that follow each other.
func ports(t *testing.T, n int) int {
	t.Helper()
	soak.Only(t, soak.Ports)

	for range 100 {
		base := untriedPorts(n)
		var held []net.Listener
		for i := range n {
			l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", base+i))
			if err != nil {
				break
			}
			held = append(held, l)
		}
		for _, l := range held {
			l.Close()
		}
		if len(held) == n {
			return base
		}
	}
	t.Fatal("no free ports that follow each other")
	return 0
}

// launchCluster runs `weir cluster` on the ports from base on, and does not wait for its servers.
func launchCluster(t *testing.T, nodes, base int) *playground {
	t.Helper()
	p := &playground{t: t, dir: t.TempDir(), log: &buffer{awaits: map[string]chan struct{}{}}, pids: map[string]int{}, ended: make(chan error, 1)}
	p.cmd = exec.Command(os.Args[0], "cluster", "--nodes", strconv.Itoa(nodes), "--dir", p.dir, "--port", strconv.Itoa(base),
		"--cluster-port", strconv.Itoa(base+nodes), "--http-port", strconv.Itoa(base+2*nodes))
	p.cmd.Env = append(os.Environ(), asCommand+"=1")
	p.cmd.Stdout, p.cmd.Stderr = p.log, p.log
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { p.ended <- p.cmd.Wait() }()
	t.Cleanup(func() {
		if p.cmd.ProcessState == nil {
			_ = p.cmd.Process.Signal(syscall.SIGINT)
			<-p.ended
		}
		if t.Failed() {
			t.Log(p.log)
		}
	})
	return p
}

func startCluster(t *testing.T, nodes int) *playground {
	t.Helper()
	p := launchCluster(t, nodes, ports(t, 3*nodes))
	p.await("Ctrl-C ends all")
	for _, m := range regexp.MustCompile(`(?m)^  (n\d)  pid (\d+)  clients (\S+)`).FindAllStringSubmatch(p.log.String(), -1) {
		p.pids[m[1]], _ = strconv.Atoi(m[2])
		p.urls = append(p.urls, m[3])
	}
	if len(p.pids) != nodes {
		t.Fatalf("the guide names %d of %d processes", len(p.pids), nodes)
	}
	return p
}

func (p *playground) await(text string) {
	p.t.Helper()
	select {
	case <-p.log.written(text):
	case err := <-p.ended:
		p.ended <- err
		p.t.Fatalf("waiting for %q: the cluster has ended: %v", text, err)
	case <-time.After(patience):
		p.t.Fatalf("waiting for %q: not after %v", text, patience)
	}
}

// publish publishes a message with an id. A client that does not learn what became of it asks again with the same id: it is
// stored once all the same.
func publish(t *testing.T, js jetstream.JetStream, body string) uint64 {
	t.Helper()
	all, end := context.WithTimeout(context.Background(), patience)
	defer end()
	for {
		ctx, cancel := context.WithTimeout(all, 2*time.Second)
		ack, err := js.Publish(ctx, "s.x", []byte(body), jetstream.WithMsgID(body), jetstream.WithRetryAttempts(8))
		cancel()
		if err == nil {
			return ack.Sequence
		}
		if all.Err() != nil {
			t.Fatalf("publish %q: %v", body, err)
		}
	}
}

// TestClusterLosesNothingWithItsLeader kills the leader of a stream in mid-publish.
func TestClusterLosesNothingWithItsLeader(t *testing.T) {
	p := startCluster(t, 3)
	p.await("bootstrapped by this server")
	told := make(chan struct{}, 1)
	tell := func(*nats.Conn) {
		select {
		case told <- struct{}{}:
		default:
		}
	}
	nc, err := nats.Connect(p.urls[0], nats.MaxReconnects(-1), nats.ReconnectWait(20*time.Millisecond), nats.RetryOnFailedConnect(true),
		nats.ConnectHandler(tell), nats.DiscoveredServersHandler(tell))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	for limit := time.After(patience); len(nc.Servers()) < len(p.urls); {
		select {
		case <-told:
		case <-limit:
			t.Fatalf("the client knows %v", nc.Servers())
		}
	}
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 6*patience)
	defer cancel()
	if _, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s.>"}, Replicas: 3}); err != nil {
		t.Fatal(err)
	}
	const messages = 60
	acked := map[uint64]string{}
	for i := range messages {
		body := fmt.Sprintf("message %d", i)
		if i == messages/2 {
			p.killLeader(ctx, js)
		}
		acked[publish(t, js, body)] = body
	}
	if len(acked) != messages {
		t.Errorf("%d messages have %d sequences", messages, len(acked))
	}
	stream, err := js.Stream(ctx, "S")
	if err != nil {
		t.Fatal(err)
	}
	for seq, want := range acked {
		if m, err := stream.GetMsg(ctx, seq); err != nil || string(m.Data) != want {
			t.Errorf("message %d is %v, want %q: %v", seq, m, want, err)
		}
	}
	if err := p.cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-p.ended:
		if err != nil {
			t.Errorf("the cluster ended with %v", err)
		}
	case <-time.After(patience):
		t.Fatal("the cluster does not end")
	}
	formats, err := filepath.Glob(filepath.Join(p.dir, "*", "*", "format"))
	if err != nil || len(formats) != 3 {
		t.Fatalf("the data directories have %v, %v", formats, err)
	}
	for _, format := range formats {
		out, code := command(t, "inspect", filepath.Dir(format))
		if code != 0 || !strings.Contains(out, "streams: 1") || !strings.Contains(out, "state: ") || strings.Contains(out, "DAMAGE") {
			t.Errorf("inspect of a healthy server: exit code %d\n%s", code, out)
		}
	}
}

// killLeader kills the server that leads the stream.
func (p *playground) killLeader(ctx context.Context, js jetstream.JetStream) {
	s, err := js.Stream(ctx, "S")
	if err != nil {
		p.t.Fatal(err)
	}
	leader := s.CachedInfo().Cluster.Leader
	if p.pids[leader] == 0 {
		p.t.Fatalf("the leader is %q", leader)
	}
	if err := syscall.Kill(p.pids[leader], syscall.SIGKILL); err != nil {
		p.t.Fatal(err)
	}
	p.await(leader + " | ended: signal: killed. To start it again: ")
}

func TestClusterNeedsPorts(t *testing.T) {
	base := ports(t, 3)
	taken, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", base))
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	out, code := command(t, "cluster", "--nodes", "1", "--dir", t.TempDir(), "--port", strconv.Itoa(base),
		"--cluster-port", strconv.Itoa(base+1), "--http-port", strconv.Itoa(base+2))
	if code != 1 || !strings.Contains(out, "address already in use") {
		t.Errorf("exit code %d:\n%s", code, out)
	}
}

func TestClusterSaysThatAServerHasFailedToStart(t *testing.T) {
	const nodes = 2
	base := ports(t, 3*nodes)
	taken, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", base))
	noError(t, err)
	defer taken.Close()

	p := launchCluster(t, nodes, base)
	p.await("The cluster is incomplete: n1 has failed to start")
	if strings.Contains(p.log.String(), "NATS_URL") {
		t.Error("the output still suggests the address of the failed server")
	}
}

func TestRoutezListsSubscriptions(t *testing.T) {
	const config = `cluster { name: c, ` + anyPort + `, routes: [ %s ] }`
	a := startLeafServer(t, true, config, "")
	b := startLeafServer(t, true, config, fmt.Sprintf(`"nats://127.0.0.1:%d"`, a.port("cluster")))
	nc := b.client("")
	must(nc.QueueSubscribeSync("jobs.*", "workers"))(t)
	barrier(t, a.client(""), nc)
	for query, want := range map[string]string{"1": `"jobs.*"`, "detail": `"workers"`} {
		if got := get(t, a.http+"/routez?subs="+query); !strings.Contains(got, want) {
			t.Errorf("subs=%s lacks %s: %s", query, want, got)
		}
	}
}
