package mirror

import (
	"cmp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/spec/ident"
)

// TestStories runs the files of testdata. Each command prints the frames that travelled because of it and what the mirrors
// hold then. Commands:
//
//	stream SERVER         its input is the configuration in JSON; the server leads it
//	update STREAM         its input is the configuration in JSON
//	consumer STREAM NAME  makes a consumer with the ack policy flow_control, or another one that is the input
//	remove STREAM         deletes the stream
//	lead STREAM SERVER    moves the leadership; 0: no leader
//	publish STREAM SUBJECT...
//	delete STREAM SEQ
//	purge STREAM
//	cold on|off           whether messages are read in a later step
//	read                  ends the reads under way, the last one first
//	damaged SEQ           the message with the sequence cannot be read
//	full on|off           whether streams refuse to store messages
//	slow on|off           whether servers do not keep up
//	down|up SERVER        whether frames from and to the server are lost
//	tick DURATION
func TestStories(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		w := newWorld()
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			w.log = nil
			w.run(t, d)
			w.settle()
			return strings.Join(append(w.log, w.show()), "\n")
		})
	})
}

func word(d *datadriven.TestData, i int) string {
	if i < len(d.CmdArgs) {
		return d.CmdArgs[i].Key
	}
	return ""
}

func number(t *testing.T, d *datadriven.TestData, i int) uint64 {
	t.Helper()
	n, err := strconv.ParseUint(word(d, i), 10, 64)
	if err != nil {
		d.Fatalf(t, "argument %d: %v", i, err)
	}
	return n
}

func config(t *testing.T, d *datadriven.TestData) *jsapi.StreamConfig {
	t.Helper()
	config, err := jsapi.ParseStreamConfig([]byte(d.Input))
	if err != nil {
		d.Fatalf(t, "%v", err)
	}
	return config
}

func (w *fakeWorld) run(t *testing.T, d *datadriven.TestData) {
	on := word(d, 0) == "on"
	switch d.Cmd {
	case "stream":
		w.create(config(t, d), ident.Server(number(t, d, 0)))
	case "update":
		w.update(word(d, 0), config(t, d))
	case "consumer":
		policy := cmp.Or(d.Input, "flow_control")
		config := []byte(`{"durable_name":"` + word(d, 1) + `","deliver_subject":"d","max_ack_pending":9,"ack_policy":"` + policy + `"}`)
		put := command.PutConsumerArgs{Name: word(d, 1), Config: config}.Command()
		w.byName(word(d, 0)).propose(&put, nil)
	case "remove":
		w.remove(word(d, 0))
	case "lead":
		w.lead(word(d, 0), ident.Server(number(t, d, 1)))
	case "publish":
		for i := range d.CmdArgs[1:] {
			w.byName(word(d, 0)).propose(&command.Command{Kind: command.Publish, Subject: []byte(word(d, i+1))}, nil)
		}
	case "delete":
		w.byName(word(d, 0)).propose(new(command.DeleteMsgArgs{Seq: number(t, d, 1)}.Command()), nil)
	case "purge":
		w.byName(word(d, 0)).propose(new(command.PurgeArgs{}.Command()), nil)
	case "cold":
		w.cold = on
	case "read":
		for len(w.unread) > 0 {
			last := w.unread[len(w.unread)-1]
			w.unread = w.unread[:len(w.unread)-1]
			last()
		}
	case "damaged":
		w.damaged = number(t, d, 0)
	case "full":
		w.full = on
	case "slow":
		w.slow = on
	case "down", "up":
		w.session(ident.Server(number(t, d, 0)), d.Cmd == "up")
	case "tick":
		nanos, err := time.ParseDuration(word(d, 0))
		if err != nil {
			d.Fatalf(t, "%v", err)
		}
		w.tick(int64(nanos))
	default:
		d.Fatalf(t, "unknown command %s", d.Cmd)
	}
}

// session begins or ends the sessions of a server.
func (w *fakeWorld) session(id ident.Server, up bool) {
	w.server(id).down = !up
	for _, s := range w.servers {
		if !up && s.id != id {
			s.copier.ServerLost(id)
			w.server(id).copier.ServerLost(s.id)
		}
	}
}

// TestBusyMirrorHasOneTimer simulates load, under which a timer per request would fill the memory and cause needless engine steps. A timer
// that fires early is set again for the newest request.
func TestBusyMirrorHasOneTimer(t *testing.T) {
	w := newWorld()
	w.create(&jsapi.StreamConfig{Name: "O", Subjects: []string{"o"}, MaxMsgs: -1, MaxBytes: -1, MaxMsgsPerSubject: -1}, 1)
	w.create(&jsapi.StreamConfig{Name: "M", Mirror: &jsapi.StreamSource{Name: "O"}, MaxMsgs: -1, MaxBytes: -1, MaxMsgsPerSubject: -1}, 2)
	c := w.server(2).copier
	first := c.Deadline()
	for range 1000 {
		w.step.Mono++
		w.byName("O").propose(&command.Command{Kind: command.Publish, Subject: []byte("o")}, nil)
		w.settle()
		if n := c.timers.Len(); n != 1 {
			t.Fatalf("%d timers wait", n)
		}
	}
	if held := len(w.byName("M").stored); held != 1000 || c.Deadline() != first {
		t.Fatalf("%d messages are copied, the timer is at %d instead of %d", held, c.Deadline(), first)
	}
	w.tick(first - w.step.Mono)
	if next := c.Deadline(); next <= first || next > w.step.Mono+requestNanos {
		t.Fatalf("the timer is set again for %d", next)
	}
}

// TestMirrorLeavesAFrozenLeader has the origin elect a new leader while the old one neither answers nor loses its sessions.
func TestMirrorLeavesAFrozenLeader(t *testing.T) {
	w := newWorld()
	w.create(&jsapi.StreamConfig{Name: "O", Subjects: []string{"o"}, MaxMsgs: -1, MaxBytes: -1, MaxMsgsPerSubject: -1}, 3)
	w.create(&jsapi.StreamConfig{Name: "M", Mirror: &jsapi.StreamSource{Name: "O"}, MaxMsgs: -1, MaxBytes: -1, MaxMsgsPerSubject: -1}, 2)
	w.settle()
	w.server(3).down = true
	w.lead("O", 1)
	w.byName("O").propose(&command.Command{Kind: command.Publish, Subject: []byte("o")}, nil)
	w.settle()
	if held := len(w.byName("M").stored); held != 1 {
		t.Errorf("%d messages are copied", held)
	}
}

func TestMalformedBatchIsRequestedAgain(t *testing.T) {
	for name, garble := range map[string]func([]byte) []byte{
		"header":        func(b []byte) []byte { return b[:1] },
		"first message": func(b []byte) []byte { return b[:command.HeaderSize+1] },
		"last message":  func(b []byte) []byte { return b[:len(b)-1] },
	} {
		w := newWorld()
		w.create(&jsapi.StreamConfig{Name: "O", Subjects: []string{"o"}, MaxMsgs: -1, MaxBytes: -1, MaxMsgsPerSubject: -1}, 1)
		w.create(&jsapi.StreamConfig{Name: "M", Mirror: &jsapi.StreamSource{Name: "O"}, MaxMsgs: -1, MaxBytes: -1, MaxMsgsPerSubject: -1}, 2)
		w.settle()
		w.garble = garble
		for range 3 {
			w.byName("O").propose(&command.Command{Kind: command.Publish, Subject: []byte("o")}, nil)
		}
		w.settle()
		w.tick(retryMaxNanos)
		if held := len(w.byName("M").stored); held != 3 || w.garble != nil {
			t.Errorf("%s: %d messages are copied", name, held)
		}
	}
}
