package broker

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"weir/node/broker/exports"
	"weir/node/broker/subs"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/peerwire"
	"weir/transport/wire"
)

// TestStories runs the files of testdata/stories. Each command is a step of the server, and prints all of its output. Commands:
//
//	accounts NAME[:streams]...          begins with a new server
//	add NAME[:streams] | grant NAME     a reload adds an account, or lets it have streams
//	share                               its input has lines "service|stream EXPORTER SUBJECT IMPORTER [AS]", or "map ACCOUNT SUBJECT TO"
//	connect CLIENT ACCOUNT
//	send CLIENT                         its input is protocol text
//	close CLIENT | slow CLIENT | drain CLIENT
//	capture STREAM ACCOUNT SUBJECT... | release STREAM
//	lead STREAM ACCOUNT NAME | resign STREAM
//	watch TOKEN ACCOUNT SUBJECT [QUEUE] | unwatch TOKEN
//	listen TOKEN ACCOUNT PATTERN | unlisten TOKEN
//	publish ACCOUNT SUBJECT TEXT[*TIMES] [STREAM]   JetStream publishes, for a consumer of a stream if one is named
//	congested ACCOUNT SUBJECT
//	refuse on|off                       whether JetStream takes nothing
//	peer N [plain] | gone N             a session with another server begins, or ends; a plain one has no JetStream
//	interest N ACCOUNT SUBJECT [QUEUE]  that server tells of a subscription
//	message N ACCOUNT SUBJECT TEXT      and sends a message for plain subscriptions
//	tick DURATION | lameduck | part | parted
//	limit CONNECTIONS                   a reload allows so many
func TestStories(t *testing.T) {
	datadriven.Walk(t, "testdata/stories", func(t *testing.T, path string) {
		var s *stage
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd == "accounts" {
				var names []string
				for i := range d.CmdArgs {
					names = append(names, d.CmdArgs[i].Key)
				}
				s = newStage(t, names)
			}
			s.t, s.log = t, nil
			if c := s.client(word(d, 0)); !s.runClient(d, c) && !s.runJetStream(d) && !s.runServer(d) && d.Cmd != "accounts" {
				d.Fatalf(t, "unknown command %s", d.Cmd)
			}
			s.finish()
			if len(s.log) == 0 {
				return "nothing\n"
			}
			return strings.Join(s.log, "\n") + "\n"
		})
	})
}

func word(d *datadriven.TestData, i int) string {
	if i < len(d.CmdArgs) {
		return d.CmdArgs[i].Key
	}
	return ""
}

func number(d *datadriven.TestData, i int) uint64 {
	n, err := strconv.ParseUint(word(d, i), 10, 64)
	if err != nil {
		panic(d.Pos + ": " + err.Error())
	}
	return n
}

// runClient carries out a command about a client, and reports false for others.
func (s *stage) runClient(d *datadriven.TestData, c *actor) bool {
	switch d.Cmd {
	case "connect":
		s.connect(word(d, 0), word(d, 1))
	case "send":
		s.send(c, strings.ReplaceAll(d.Input, "\n", "\r\n")+"\r\n")
	case "close":
		s.broker.Step(&event.Input{Kind: event.Closed, Conn: c.id, Reason: wire.ClientClosed})
	case "slow":
		c.slow = true
	case "drain":
		c.slow = false
		s.broker.Step(&event.Input{Kind: event.Flushed, Conn: c.id, N: c.unread})
		c.unread = 0
	default:
		return false
	}
	return true
}

// runJetStream carries out a command of JetStream, and reports false for others.
func (s *stage) runJetStream(d *datadriven.TestData) bool {
	a := s.broker.named[word(d, 1)]
	switch d.Cmd {
	case "capture":
		var subjects []string
		for i := 2; i < len(d.CmdArgs); i++ {
			subjects = append(subjects, word(d, i))
		}
		a.Capture(ident.Group(number(d, 0)), "S", subjects)
	case "release":
		s.broker.Release(ident.Group(number(d, 0)))
	case "lead":
		a.Lead(ident.Group(number(d, 0)), word(d, 2))
	case "resign":
		s.broker.Resign(ident.Group(number(d, 0)))
	case "watch":
		s.say("interested %v", a.Watch(&subs.Watch{Token: number(d, 0), Subject: word(d, 2), Group: word(d, 3)}))
	case "unwatch":
		s.broker.Unwatch(number(d, 0))
	case "listen":
		a.Listen(number(d, 0), word(d, 2))
	case "unlisten":
		s.broker.Unlisten(number(d, 0))
	case "publish":
		text, times, _ := strings.Cut(word(d, 2), "*")
		if n, err := strconv.Atoi(times); err == nil {
			text = strings.Repeat(text, n)
		}
		m := subs.Message{Subject: []byte(word(d, 1)), Payload: []byte(text)}
		if len(d.CmdArgs) > 3 {
			m.Stream = ident.Group(number(d, 3))
		}
		s.say("%d took it", s.broker.named[word(d, 0)].Publish(m.Subject, m))
	case "congested":
		s.say("%v", s.broker.named[word(d, 0)].Congested([]byte(word(d, 1))))
	case "refuse":
		s.refuses = word(d, 0) == "on"
	default:
		return false
	}
	return true
}

// runServer carries out a command about the server as a whole or another one, and reports false for others.
func (s *stage) runServer(d *datadriven.TestData) bool {
	switch d.Cmd {
	case "add":
		name, streams := strings.CutSuffix(word(d, 0), ":streams")
		s.broker.Serve(s.broker.Add(name, streams))
	case "grant":
		s.broker.GrantStreams(s.broker.named[word(d, 0)])
	case "share":
		s.broker.Reshare(shared(d.Input))
	case "peer":
		hello := &peerwire.Hello{JetStream: word(d, 1) != "plain", ClientURLs: []string{"10.0.0." + word(d, 0) + ":4222"}}
		s.broker.PeerUp(s.peers.Begin(ident.Server(number(d, 0)), hello, s.step.Mono))
	case "gone":
		p := s.peers.Get(ident.Server(number(d, 0)))
		s.peers.End(p)
		s.broker.PeerDown(p)
	case "interest", "message":
		f := peerwire.Frame{
			Kind: peerwire.Interest, Account: []byte(word(d, 1)), Subject: []byte(word(d, 2)), Queue: []byte(word(d, 3)),
			Interest: peerwire.InterestState{Count: 1},
		}
		if d.Cmd == "message" {
			f = peerwire.Frame{Kind: peerwire.Msg, Account: f.Account, Subject: f.Subject, Payload: f.Queue, Plain: true}
		}
		s.peers.Receive(s.peers.Get(ident.Server(number(d, 0))), peerwire.Append(nil, &f), s.step.Mono)
	case "tick":
		by, err := time.ParseDuration(word(d, 0))
		if err != nil {
			d.Fatalf(s.t.(*testing.T), "%v", err)
		}
		s.step.Begin(event.Time{Mono: s.step.Mono + int64(by), Wall: s.step.Wall + int64(by)}, s.step.Wall+int64(by))
	case "lameduck":
		s.broker.Step(&event.Input{Kind: event.LameDuck})
	case "part":
		s.broker.Step(&event.Input{Kind: event.Part})
	case "parted":
		s.say("%v", s.broker.Parted(s.step.Now()))
	case "limit":
		sessions := s.broker.Sessions()
		s.broker.Reload(&event.Reload{
			ControlLineBytes: 4096, PayloadBytes: 1 << 20, PendingBytes: sessions.PendingBytesMax, Connections: int(number(d, 0)),
			PingIntervalNanos: sessions.PingIntervalNanos, PingsOut: 2, AuthTimeoutNanos: sessions.AuthTimeoutNanos,
		})
	default:
		return false
	}
	return true
}

// shared reads what accounts share.
func shared(text string) (all []exports.Account) {
	of := func(name string) *exports.Account {
		for i := range all {
			if all[i].Name == name {
				return &all[i]
			}
		}
		all = append(all, exports.Account{Name: name})
		return &all[len(all)-1]
	}
	for line := range strings.Lines(text) {
		f := append(strings.Fields(line), "")
		if f[0] == "map" {
			a := of(f[1])
			a.Mappings = append(a.Mappings, exports.Mapping{Subject: f[2], Destinations: []exports.Destination{{Subject: f[3], Weight: 100}}})
			continue
		}
		kind := exports.Stream
		if f[0] == "service" {
			kind = exports.Service
		}
		exporter := of(f[1])
		exporter.Exports = append(exporter.Exports, exports.Export{Kind: kind, Subject: f[2]})
		importer := of(f[3])
		importer.Imports = append(importer.Imports, exports.Import{Kind: kind, Account: f[1], Subject: f[2], To: f[4]})
	}
	return all
}
