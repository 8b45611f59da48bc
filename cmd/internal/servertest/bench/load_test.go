//go:build unix

package bench

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/testbed"
	"weir/spec/gate"
)

// scriptedSocket reads a script, and keeps what is written.
type scriptedSocket struct {
	net.Conn
	script  io.Reader
	written strings.Builder
}

func (s *scriptedSocket) Read(p []byte) (int, error)  { return s.script.Read(p) }
func (s *scriptedSocket) Write(p []byte) (int, error) { return s.written.Write(p) }

func TestRawConnReadsMessagesInAnyPieces(t *testing.T) {
	const script = "INFO {}\r\nMSG a 1 2\r\nhi\r\nPING\r\nHMSG a 12 $JS.ACK.1 12 14\r\nNATS/1.0\r\n\r\nho\r\n"
	socket := &scriptedSocket{script: iotest.OneByteReader(strings.NewReader(script))}
	c := newRawConn(socket)

	var m rawMessage
	if err := c.receive(&m); err != nil || m.sid != 1 || len(m.reply) != 0 || string(m.body) != "hi" {
		t.Errorf("the first message is %+v: %v", m, err)
	}
	if err := c.receive(&m); err != nil || m.sid != 12 || !strings.HasSuffix(string(m.body), "\nho") {
		t.Errorf("the second message is %+v: %v", m, err)
	}
	c.ack(&m)
	if err := c.receive(&m); err != io.EOF || !strings.HasSuffix(socket.written.String(), "PONG\r\nPUB $JS.ACK.1 4\r\n+ACK\r\n") {
		t.Errorf("the client has sent %q: %v", socket.written.String(), err)
	}
}

func TestRawConnCountsNoRefusalAsAnAnswer(t *testing.T) {
	for script, want := range map[string]string{
		"HMSG a 1 16 16\r\nNATS/1.0 503\r\n\r\n\r\n": "503",
		"MSG a 1 12\r\n{\"error\":{}}\r\n":           "error",
		"-ERR 'Slow Consumer'\r\n":                   "Slow Consumer",
		"MSG a 1\r\n":                                "malformed",
		"MSG a 1 -7\r\n":                             "malformed",
	} {
		err := newRawConn(&scriptedSocket{script: strings.NewReader(script)}).receive(new(rawMessage))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q gives the error %v", script, err)
		}
	}
}

func TestLoadCountsWhatTheServerHasDone(t *testing.T) {
	gate.Only(t, "it stores thousands of messages")
	for _, readers := range []readerKind{consumers, getters, onlyGetters} {
		nc, js := connectToNewServer(t)
		node := new(testbed.Server)
		node.Client = nc.ConnectedAddr()
		r := &runningLoad{load: load{bytes: payloadSize, window: 20, readers: readers}}
		r.trial = &trial{run: &run{Options: Options{Replicas: 1}, ctx: t.Context()}, nodes: []*testbed.Server{node}}
		startOnePair(t, r, js)

		operations := 0
		for operations < 2000 {
			n, waits, err := r.run(time.Millisecond)
			if err != nil || len(waits) == 0 {
				t.Fatalf("the small client has waited %v: %v", waits, err)
			}
			operations += n
		}

		stored := 0
		for _, i := range []int{0, loadPublishers} {
			name, _ := r.stream(i)
			stream, err := js.Stream(t.Context(), name)
			succeed(t, err)
			stored += int(stream.CachedInfo().State.LastSeq)
		}
		// The first put of each key has no gets, and the gets may be two windows behind.
		missingGets := stored + getsPerPut*(stored-2*loadSubjects) - operations
		if readers == consumers && operations != stored || readers == getters && (missingGets < 0 || missingGets > getsPerPut*2*int(r.window)) {
			t.Errorf("with %s: %d operations for %d stored messages", readers, operations, stored)
		}
		if keys := 2 * loadSubjects; readers == onlyGetters && (stored < keys || stored > keys+int(r.window)) {
			t.Errorf("%d puts have filled %d keys for the gets", stored, keys)
		}
	}
}

// startOnePair is load.start with only the first publisher and its partner.
func startOnePair(t *testing.T, r *runningLoad, js jetstream.JetStream) {
	t.Helper()
	r.ctx, r.fail = context.WithCancelCause(t.Context())
	t.Cleanup(r.stop)
	succeed(t, errors.Join(r.create(r.trial, js, 0), r.create(r.trial, js, loadPublishers), r.trial.makeUsedStream(js, bystanderStream)))

	var err error
	r.small, err = r.dial(loadInbox("small", 0))
	succeed(t, err)
	succeed(t, r.addPair(0))
}

func TestProcessorsAreDividedBetweenServersAndClients(t *testing.T) {
	allowed := []uint64{0, 1, 4, 5}
	for n, want := range map[int]string{1: "0 1,4,5", 3: "0,1,4 5", 4: "0,1,4,5 0,1,4,5", 5: " ", -1: " "} {
		servers, clients, err := divideProcessors(allowed, n)
		if got := servers + " " + clients; got != want || (err != nil) != (want == " ") {
			t.Errorf("%d processors give %q, want %q: %v", n, got, want, err)
		}
	}
}

func TestWorksAreChosenByPattern(t *testing.T) {
	if chosen, err := choose([]string{"load-*", "load-kv"}, worksOf(1)); err != nil || len(chosen) != len(loadWorks) {
		t.Errorf("%d works are chosen: %v", len(chosen), err)
	}
}
