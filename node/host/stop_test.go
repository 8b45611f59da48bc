package host

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"weir/disk/osfs"
	"weir/model/jsapi"
	"weir/node"
	"weir/node/auth"
	"weir/node/engine"
	"weir/node/internal/step"
	"weir/spec/gate"
)

// newHost starts a server with JetStream on a real disk, after changes of its options.
func newHost(t testing.TB, dir string, changes ...func(*Options)) *Host {
	t.Helper()
	h := openHost(t, dir, changes...)
	go func() { _ = h.Run() }() // it ends with Shutdown
	return h
}

// openHost is newHost without the call of Run.
func openHost(t testing.TB, dir string, changes ...func(*Options)) *Host {
	t.Helper()
	disk, err := osfs.New(dir)
	if err != nil {
		t.Fatal(err)
	}
	everybody, err := auth.New(auth.Config{})
	if err != nil {
		t.Fatal(err)
	}
	o := Options{
		Disk: disk, Listen: "127.0.0.1:0", WriteDeadline: patience, Log: slog.New(slog.NewTextHandler(io.Discard, nil)),
		Node: node.Config{Dir: "data", Engine: engine.Config{
			ServerID: "NTEST", ServerName: "test", Auth: everybody, Server: 7, Boot: 1,
			Limits: engine.Limits{
				ControlLineBytes: 4096, PayloadBytes: 1 << 20, PendingBytes: 64 << 20, Connections: 100, PingIntervalNanos: 120e9, PingsOut: 2,
			},
			JetStream: engine.JetStream{Enabled: true, CheckpointBytes: 1 << 20, Limits: jsapi.Limits{Account: jsapi.Unlimited()}},
		}},
	}
	for _, change := range changes {
		change(&o)
	}
	h, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// flood publishes to a stream of its own, which it creates, without reading answers, until the connection ends.
func flood(h *Host, stream string, begun *sync.WaitGroup) error {
	begins := sync.OnceFunc(begun.Done)
	defer begins()
	conn, err := net.Dial("tcp", h.Addr().String())
	if err != nil {
		return err
	}
	defer conn.Close()
	config := fmt.Sprintf(`{"name":%q,"subjects":[%q],"max_msgs":20}`, stream, stream)
	_, err = fmt.Fprintf(conn, "CONNECT {\"verbose\":false}\r\nSUB answer 1\r\nPUB $JS.API.STREAM.CREATE.%s answer %d\r\n%s\r\n", stream, len(config), config)
	if err != nil {
		return err
	}
	for lines := bufio.NewReader(conn); ; {
		line, err := lines.ReadString('\n')
		if err != nil {
			return err
		}
		if strings.Contains(line, "did_create") {
			break
		}
	}
	const size = 256 << 10
	message := fmt.Sprintf("PUB %s %d\r\n%s\r\n", stream, size, strings.Repeat("m", size))
	for sent := 0; ; sent++ {
		if _, err := io.WriteString(conn, message); err != nil {
			return nil // the server has ended
		}
		if sent == 40 {
			begins()
		}
	}
}

// TestShutdownEndsABacklog shuts a server down while its log waits for message blocks, checkpoints are due and publishers keep sending, and
// then restarts it.
func TestShutdownEndsABacklog(t *testing.T) {
	gate.Only(t, "moves a lot of data")

	dir := t.TempDir()
	for range 2 {
		h := newHost(t, dir)
		var begun, ended sync.WaitGroup
		for i := range 4 {
			begun.Add(1)
			ended.Go(func() {
				if err := flood(h, fmt.Sprintf("S%d", i), &begun); err != nil {
					t.Error(err)
				}
			})
		}
		begun.Wait()
		done := make(chan error, 1)
		go func() { done <- h.Shutdown() }()
		select {
		case err := <-done:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(patience):
			t.Fatal("the server does not end")
		}
		ended.Wait()
	}
}

// TestNoWorkerStopsWhileWorkRemains keeps a drain from ending while a client causes work for both workers.
func TestNoWorkerStopsWhileWorkRemains(t *testing.T) {
	h := newHost(t, t.TempDir())
	h.unfinished.begin(1)
	var begun, ended sync.WaitGroup
	ended.Go(func() { h.drain(time.Hour) })
	begun.Add(1)
	ended.Go(func() {
		if err := flood(h, "S", &begun); err != nil {
			t.Error(err)
		}
	})
	begun.Wait()
	for _, w := range []*worker{&h.log, &h.store.workers[0]} {
		w.mu.Lock()
		stopped := w.stopped
		w.mu.Unlock()
		if stopped {
			t.Fatal("a worker has stopped although the other one may still need it")
		}
	}
	// As in Shutdown, the node takes no more input before the drain ends.
	h.mu.Lock()
	h.enter(step.Sealed)
	h.mu.Unlock()
	h.Disconnect(1)
	h.unfinished.end(1)
	ended.Wait()
	h.sysmon.stop()
	close(h.quit)
	if err := errors.Join(h.closeListeners(), h.node.Storage().Close()); err != nil {
		t.Error(err)
	}
}

// countedListener counts the calls of Close.
type countedListener struct {
	net.Listener
	closes atomic.Int32
}

func (l *countedListener) Close() error {
	l.closes.Add(1)
	return l.Listener.Close()
}

// Only the first Close of a listener waits for a running Accept. If Run made that call, a client could get in after LameDuck has returned.
func TestLameDuckAloneClosesTheListeners(t *testing.T) {
	h := openHost(t, t.TempDir(), func(o *Options) { o.MQTT = &MQTT{Listen: "127.0.0.1:0"} })
	mqtt := &countedListener{Listener: h.mqtt}
	h.mqtt = mqtt
	var running sync.WaitGroup
	running.Go(func() { _ = h.Run() }) // it reports the closed ports

	h.LameDuck()
	running.Wait()
	if closes := mqtt.closes.Load(); closes != 1 {
		t.Errorf("the MQTT port was closed %d times, want once", closes)
	}
	if err := h.Shutdown(); err != nil {
		t.Error(err)
	}
}

// patience bounds every wait in these tests.
const patience = 2 * time.Minute
