package sidebyside

import (
	"strings"
	"testing"
	"time"

	"weir/disk/memfs"
	"weir/model/jsapi"
	"weir/node"
	"weir/node/auth"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/wire"
)

// weir is a node on a disk in memory. Its storage has done everything when a step ends; its time is that of the bubble.
type weir struct {
	t       *testing.T
	node    *node.Node
	started time.Time
	wakeAt  int64
	ops     []event.Op
	written []event.Input
	clients map[ident.Conn]*weirClient
}

// weirClient is a parser for what it says and a text of what it hears.
type weirClient struct {
	parser *wire.Parser
	heard  strings.Builder
}

var clientLimits = wire.Limits{ControlLineBytes: 4096, PayloadBytes: 1 << 20}

func startWeir(t *testing.T, with settings) *weir {
	t.Helper()
	w := &weir{t: t, started: time.Now(), clients: map[ident.Conn]*weirClient{}}
	authenticator, err := auth.New(auth.Config{})
	if err != nil {
		t.Fatal(err)
	}
	js := engine.JetStream{Enabled: true, StoreDir: "data", Strict: true, ScopedReplies: with.scoped, Limits: jsapi.Limits{
		Account: jsapi.Unlimited(), ServerMaxMemory: storageMax, ServerMaxStore: storageMax,
	}}
	if with.restricted {
		js.Domain, js.Strict = "hub", false
		js.Limits.DuplicateWindow, js.Limits.ServerMaxAckPending, js.Limits.MaxRequestBatch = time.Minute, 800, 5
	}
	w.node, err = node.New(
		node.Env{Clock: (*weirClock)(w), Network: (*weirNetwork)(w), Worker: (*weirWorker)(w), Disk: memfs.New(memfs.Options{})},
		node.Config{Dir: "data", Engine: engine.Config{
			ServerID: "NTEST", ServerName: "srv", Host: "0.0.0.0", Port: 4222, GoVersion: "go", Auth: authenticator, Seed: 1, Boot: 1,
			Limits: engine.Limits{
				ControlLineBytes: clientLimits.ControlLineBytes, PayloadBytes: clientLimits.PayloadBytes, PendingBytes: 64 << 20,
				Connections: 100, PingIntervalNanos: int64(pingInterval), PingsOut: 2, AuthTimeoutNanos: 2e9,
			},
			JetStream: js,
		}})
	if err != nil {
		t.Fatalf("start weir: %v", err)
	}
	w.settle()
	return w
}

func (w *weir) open(client int) {
	id := ident.Conn(client)
	w.clients[id] = &weirClient{parser: wire.NewParser(clientLimits)}
	w.node.Step(event.Input{Kind: event.Opened, Conn: id})
	w.settle()
}

func (w *weir) send(client int, text string) {
	id := ident.Conn(client)
	ops, used, err := w.clients[id].parser.Feed([]byte(text), nil)
	if err != nil || used != len(text) {
		w.t.Fatalf("parse %q: %d bytes, %v", text, used, err)
	}
	w.node.Step(event.Input{Kind: event.Ops, Conn: id, Ops: ops})
	w.settle()
}

// settle carries out storage operations until there are none.
func (w *weir) settle() {
	for len(w.ops)+len(w.written) > 0 {
		inputs, ops := w.written, w.ops
		w.written, w.ops = nil, nil
		if len(ops) > 0 {
			for _, c := range w.node.Storage().Do(ops, nil) {
				inputs = append(inputs, event.Input{Kind: event.Done, Done: c})
			}
		}
		w.node.StepAll(inputs)
	}
}

// sleep lets time pass, and wakes the node whenever it asked for that.
func (w *weir) sleep(d time.Duration) {
	for end, n := time.Now().Add(d), 0; ; n++ {
		if n > 100000 {
			panic("busy")
		}
		due := w.started.Add(time.Duration(w.wakeAt))
		if w.wakeAt == 0 || due.After(end) {
			time.Sleep(time.Until(end))
			return
		}
		time.Sleep(time.Until(due))
		w.wakeAt = 0
		w.node.Step(event.Input{Kind: event.Woke})
		w.settle()
	}
}

func (w *weir) read(client int) string {
	c := w.clients[ident.Conn(client)]
	text := c.heard.String()
	c.heard.Reset()
	return text
}

type weirClock weir

func (c *weirClock) Now() event.Time {
	now := time.Now()
	return event.Time{Mono: int64(now.Sub(c.started)), Wall: now.UnixNano()}
}

func (c *weirClock) Wake(at int64) { c.wakeAt = at }

type weirNetwork weir

func (n *weirNetwork) Send(out []event.ConnOut) {
	for _, o := range out {
		if len(o.Bytes) > 0 {
			n.clients[o.Conn].heard.Write(o.Bytes)
			n.written = append(n.written, event.Input{Kind: event.Flushed, Conn: o.Conn, N: len(o.Bytes)})
		}
	}
}

func (n *weirNetwork) SendPeers([]event.PeerOut)     {}
func (n *weirNetwork) Spare(spare [][]byte) [][]byte { return spare }

type weirWorker weir

func (w *weirWorker) Submit(ops []event.Op) { w.ops = append(w.ops, ops...) }
