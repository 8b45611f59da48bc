package adopt

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"weir/model/archive"
	"weir/model/archive/upload"
	"weir/model/jsapi"
	"weir/model/jsapi/advisory"
	"weir/node"
	"weir/node/auth"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/wire"
)

const (
	// chunkBytes is the size of the parts in which an archive is uploaded.
	chunkBytes = 1 << 20
	// replyBytes bounds a reply, which repeats the configuration of a stream.
	replyBytes = 64 << 20
	// cacheBytes is small, as only mirrors and sources read.
	cacheBytes = 4 << 20
	// patience is how long the node may be idle without answering.
	patience = time.Minute
)

// server is a node with one client at a time and no network. Its disk operations run between its steps. Its clock moves only when there is
// nothing else to do, so no timeout depends on the size of the data or the speed of the disk.
type server struct {
	node   *node.Node
	now    event.Time
	wakeAt int64
	ops    []event.Op

	conn     ident.Conn
	received []byte
}

// Now implements node.Clock.
func (s *server) Now() event.Time { return s.now }

// Wake implements node.Clock.
func (s *server) Wake(at int64) { s.wakeAt = at }

// Submit implements node.Worker.
func (s *server) Submit(ops []event.Op) { s.ops = append(s.ops, ops...) }

// SendPeers implements node.Network.
func (s *server) SendPeers([]event.PeerOut) {}

// Spare implements node.Network.
func (s *server) Spare(dst [][]byte) [][]byte { return dst }

// Send implements node.Network.
func (s *server) Send(out []event.ConnOut) {
	for i := range out {
		s.received = append(s.received, out[i].Bytes...)
	}
}

// startServer starts a node on dir that has the accounts, each with a user of its name.
//
// It has no limits. nats-server has admitted the data already, and like any data it is kept if it exceeds the limits of a later start.
// So the accounts' JWTs are not needed either, which a resolver may only get once their users connect.
func startServer(o *Options, dir string, accounts []string) (_ *server, err error) {
	config, own := o.Node, &o.Node.Engine
	config.Dir = dir
	config.Engine = engine.Config{
		ServerID: own.ServerID, ServerName: own.ServerName, Server: own.Server, Release: own.Release, HoldVersion: own.HoldVersion,
		Boot: ^own.Boot, Seed: own.Boot, SystemAccount: partialDir, JetStream: own.JetStream, Uncaptured: ofAdoption,
		Limits: engine.Limits{
			ControlLineBytes: chunkBytes, PayloadBytes: max(own.Limits.PayloadBytes, chunkBytes), PendingBytes: replyBytes, Connections: 1,
			PingIntervalNanos: math.MaxInt64 / 4, AuthTimeoutNanos: int64(patience),
			PingsOut: 2, // the first ping comes after two seconds whatever the interval, and nobody answers it
		},
	}
	config.Engine.JetStream.Limits = jsapi.Limits{Account: jsapi.Unlimited()}
	config.Engine.JetStream.CacheBytes = cacheBytes

	var users []auth.User
	for _, name := range accounts {
		users = append(users, auth.User{Name: name, Password: DataDir, Account: name})
		config.Engine.Accounts = append(config.Engine.Accounts, engine.Account{Name: name, JetStream: new(jsapi.Unlimited())})
	}
	if config.Engine.Auth, err = auth.New(auth.Config{Users: users}); err != nil {
		return nil, err
	}

	log := func(line event.LogLine) {
		if line.Level == event.Warn || line.Level == event.Error {
			o.Log(line)
		}
	}
	s := &server{now: event.Time{Mono: 1, Wall: o.Now}}
	if s.node, err = node.New(node.Env{Clock: s, Network: s, Worker: s, Disk: o.Disk, Log: log}, config); err != nil {
		return nil, err
	}
	if err := s.runUntil(s.node.Engine().Ready); err != nil {
		return nil, errors.Join(err, s.node.Storage().Close())
	}
	return s, nil
}

// runUntil drives the node until a condition holds. A disk operation that fails ends it.
func (s *server) runUntil(holds func() bool) error {
	deadline := s.now.Mono + int64(patience)
	for !holds() {
		if len(s.ops) > 0 {
			if err := s.work(); err != nil {
				return err
			}
			continue
		}

		next := max(cmp.Or(s.wakeAt, deadline), s.now.Mono+int64(time.Microsecond))
		if next >= deadline {
			return fmt.Errorf("the restore has stalled after the output %.200q", s.received)
		}
		s.now = event.Time{Mono: next, Wall: s.now.Wall + next - s.now.Mono}
		s.node.Step(event.Input{Kind: event.Woke})
	}
	return nil
}

// work carries out the disk operations that wait.
func (s *server) work() error {
	ops := s.ops
	s.ops = nil
	for _, done := range s.node.Storage().Do(ops, nil) {
		if done.Err != nil {
			return done.Err
		}
		s.node.Step(event.Input{Kind: event.Done, Done: done})
	}
	return nil
}

// stop makes everything durable, and closes the directory.
func (s *server) stop() error {
	s.node.Step(event.Input{Kind: event.Shutdown})
	err := s.runUntil(func() bool { return len(s.ops) == 0 })
	if err == nil {
		s.node.Storage().ShedLog()
	}
	return errors.Join(err, s.node.Storage().Close())
}

// inbox is the subject of the replies.
const inbox = "$JS.ADOPTION"

// ofAdoption selects the requests, replies and advisories of the restores, which a stream that listens to them must not gain. That a
// message has used up its deliveries meanwhile is news, though: applications keep those advisories as their dead letters.
func ofAdoption(subject []byte) bool {
	return bytes.HasPrefix(subject, []byte("$JS.")) && !bytes.HasPrefix(subject, []byte(advisory.SubjectConsumerMaxDeliver))
}

// connect replaces the client by one of the account.
func (s *server) connect(account string) error {
	if s.conn != 0 {
		s.node.Step(event.Input{Kind: event.Closed, Conn: s.conn, Reason: wire.ClientClosed})
	}
	s.conn++
	s.received = nil
	s.node.Step(event.Input{Kind: event.Opened, Conn: s.conn})

	login := jsapi.AppendJSON(nil, map[string]any{"verbose": false, "user": account, "pass": DataDir})
	text := fmt.Appendf(nil, "CONNECT %s\r\nSUB %s 1\r\nPING\r\n", login, inbox)
	ops, _, err := wire.NewParser(wire.Limits{ControlLineBytes: chunkBytes, PayloadBytes: chunkBytes}).Feed(text, nil)
	if err != nil {
		return err
	}
	s.node.Step(event.Input{Kind: event.Ops, Conn: s.conn, Ops: ops})
	return s.runUntil(func() bool { return bytes.Contains(s.received, []byte("PONG\r\n")) })
}

// request makes a request of the API, and decodes the reply into response. A refusal is an error.
func (s *server) request(subject string, body []byte, response any) error {
	reply, err := s.exchange(subject, body)
	if err != nil {
		return err
	}
	return upload.Decode(reply, response)
}

// exchange is an upload.Requester. The reply is valid until the next call.
func (s *server) exchange(subject string, body []byte) ([]byte, error) {
	s.node.Step(event.Input{Kind: event.Flushed, Conn: s.conn, N: len(s.received)})
	s.received = s.received[:0]
	publish := wire.Op{Kind: wire.KindPub, Subject: []byte(subject), Reply: []byte(inbox), Payload: body}
	s.node.Step(event.Input{Kind: event.Ops, Conn: s.conn, Ops: []wire.Op{publish}})

	// The node writes whole messages, and JSON has no carriage return.
	start, lineEnd := []byte("MSG "+inbox), []byte("\r\n")
	if err := s.runUntil(func() bool { return bytes.Contains(s.received, start) }); err != nil {
		return nil, err
	}
	_, message, _ := bytes.Cut(s.received, start)
	_, reply, _ := bytes.Cut(message, lineEnd)
	reply, _, _ = bytes.Cut(reply, lineEnd)
	return reply, nil
}

// restoreInPlaceOf is restore for a stream that keeps the identity of one that nats-server created at the given time. Sources on other
// servers would copy a stream with a new identity again. Only a staged restore inherits one, and its first archive may be empty.
func (s *server) restoreInPlaceOf(created time.Time, config *jsapi.StreamConfig, write func(io.Writer) error) (*jsapi.StreamState, error) {
	label := jsapi.Identity(created.UnixNano()) + ":adopted"
	_, err := s.restore(config, &jsapi.StageRequest{Action: jsapi.StageAppend, Label: label}, func(w io.Writer) error {
		empty := archive.AppendEnd(new(archive.State).Append(nil))
		_, err := w.Write(archive.AppendFrames(archive.AppendFrameStart(nil), empty))
		return err
	})
	if err != nil {
		return nil, err
	}
	return s.restore(config, &jsapi.StageRequest{Action: jsapi.StageFinish, Label: label}, write)
}

// restore creates a stream in the client's account from the archive that write produces, and returns its state. stage may be nil.
func (s *server) restore(config *jsapi.StreamConfig, stage *jsapi.StageRequest, write func(io.Writer) error) (*jsapi.StreamState, error) {
	var begun jsapi.RestoreResponse
	request := jsapi.AppendJSON(nil, &jsapi.RestoreRequest{Config: *config, Stage: stage})
	if err := s.request("$JS.API.STREAM.RESTORE."+config.Name, request, &begun); err != nil {
		return nil, err
	}

	to := &upload.Transfer{Subject: begun.DeliverSubject, ChunkBytes: chunkBytes}
	return &to.State, to.SendAll(s.exchange, write)
}
