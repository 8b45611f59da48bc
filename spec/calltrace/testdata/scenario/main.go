// Scenario publishes one message to a file stream and pulls it, and prints the calls of each, followed by an empty line.
package main

import (
	"fmt"
	"log"
	"strings"

	"weir/disk/memfs"
	"weir/model/jsapi"
	"weir/node"
	"weir/node/auth"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/calltrace/testdata/probe"
	"weir/transport/wire"
)

// server is a node with one client, a stopped clock and a disk in memory.
type server struct {
	node     *node.Node
	ops      []event.Op
	received string
}

func (s *server) Now() event.Time             { return event.Time{Mono: 1, Wall: 1e18} }
func (s *server) Wake(int64)                  {}
func (s *server) SendPeers([]event.PeerOut)   {}
func (s *server) Spare(dst [][]byte) [][]byte { return dst }
func (s *server) Submit(ops []event.Op)       { s.ops = append(s.ops, ops...) }
func (s *server) Send(out []event.ConnOut)    { s.received += string(out[0].Bytes) }

// exchange sends protocol text, completes all disk operations, and checks the response.
func (s *server) exchange(text, want string) {
	ops, _, err := wire.NewParser(wire.Limits{ControlLineBytes: 4096, PayloadBytes: 4096}).Feed([]byte(text), nil)
	check(err)
	s.received = ""
	s.node.Step(event.Input{Kind: event.Ops, Conn: 1, Ops: ops})
	for len(s.ops) > 0 {
		pending := s.ops
		s.ops = nil
		for _, done := range s.node.Storage().Do(pending, nil) {
			s.node.Step(event.Input{Kind: event.Done, Done: done})
		}
	}
	if !strings.Contains(s.received, want) {
		log.Fatalf("%q: got %q, want %q", text, s.received, want)
	}
}

func (s *server) request(subject, body, want string) {
	s.exchange(fmt.Sprintf("PUB %s inbox %d\r\n%s\r\n", subject, len(body), body), want)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	anybody, err := auth.New(auth.Config{})
	check(err)
	s := &server{}
	s.node, err = node.New(node.Env{Clock: s, Network: s, Worker: s, Disk: memfs.New(memfs.Options{})}, node.Config{Engine: engine.Config{
		ServerID: "N", ServerName: "n", Auth: anybody, Boot: 1,
		Limits:    engine.Limits{ControlLineBytes: 4096, PayloadBytes: 4096, PendingBytes: 1 << 20, Connections: 1, PingIntervalNanos: 1e9},
		JetStream: engine.JetStream{Enabled: true, Limits: jsapi.Limits{Account: jsapi.Unlimited()}},
	}})
	check(err)
	s.node.Step(event.Input{Kind: event.Opened, Conn: 1})
	s.exchange("CONNECT {\"verbose\":false}\r\nSUB inbox 1\r\nPING\r\n", "PONG")
	s.request("$JS.API.STREAM.CREATE.S", `{"name":"S"}`, "created")
	s.request("$JS.API.CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit"}}`, "created")

	probe.Recording = true
	s.request("S", "hello", `"seq":1`)
	fmt.Println()
	s.request("$JS.API.CONSUMER.MSG.NEXT.S.C", "1", "hello")
	fmt.Println()
}
