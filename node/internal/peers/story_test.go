package peers

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

const (
	second  = int64(1e9)
	message = 1 << 20 // bytes of the payload of each message
)

// network is a server with its table, and the others as bytes in both directions.
type network struct {
	table *Table
	mono  int64
	log   []string
}

func newNetwork() *network {
	w := &network{mono: second}
	w.table = New(Config{
		Log:    func(_ event.Level, text string) { w.log = append(w.log, "log: "+text) },
		Buffer: func() []byte { return nil },
		Take:   w.take,
	})
	return w
}

func (w *network) take(p *Peer, f *peerwire.Frame) error {
	switch f.Kind {
	case peerwire.Msg:
		w.table.Passed(p, f)
	case peerwire.Taken:
		return w.table.Taken(p, f)
	case peerwire.Join:
		return errors.New("it makes no sense")
	}
	w.log = append(w.log, fmt.Sprintf("takes kind %d of %d bytes from %d", f.Kind, len(f.Payload), p.ID))
	return nil
}

// flush ends a step and says what leaves with it.
func (w *network) flush() {
	var out event.Outputs
	w.table.Flush(&out)
	for _, o := range out.Peers {
		text := fmt.Sprintf("to %d:", o.To)
		for rest := o.Frames; len(rest) > 0; {
			var f peerwire.Frame
			frame, next, err := peerwire.Split(rest)
			if err == nil {
				err = peerwire.Parse(frame, &f)
			}
			if err != nil {
				w.log = append(w.log, err.Error())
				return
			}
			text += fmt.Sprintf(" kind %d (%d bytes)", f.Kind, len(f.Payload))
			rest = next
		}
		if o.Close {
			text += " and the session ends"
		}
		w.log = append(w.log, text)
	}
}

// TestStories runs the files of testdata. Each command is a step. Commands:
//
//	up ID | down ID          a session begins, or ends
//	send ID N                N frames, then a heartbeat
//	pass ID N                N messages of a megabyte, each in a step of its own; prints only how many were dropped
//	taken ID MEGABYTES       the server says that it has dealt with so much
//	from ID N                N messages of a megabyte come from the server
//	nonsense ID bytes|frame  bytes that are no frame come from the server, or a frame that makes no sense, and a message behind it
//	pass-time SECONDS        and the servers from which nothing came for three seconds fall silent
//	heard ID                 prints how long ago something came from the server
func TestStories(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		w := newNetwork()
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			w.log = nil
			w.run(t, d)
			w.flush()
			return strings.Join(w.log, "\n")
		})
	})
}

func (w *network) run(t *testing.T, d *datadriven.TestData) {
	number := func(i int) int {
		n, err := strconv.Atoi(d.CmdArgs[i].Key)
		if err != nil {
			d.Fatalf(t, "argument %d: %v", i, err)
		}
		return n
	}
	id := ident.Server(number(0))
	p := w.table.Get(id)
	m := &peerwire.Frame{Kind: peerwire.Msg, Account: []byte("A"), Subject: []byte("s"), Payload: make([]byte, message)}
	switch d.Cmd {
	case "up":
		w.table.Begin(id, &peerwire.Hello{Name: fmt.Sprint("n", id)}, w.mono)
	case "down":
		w.table.End(p)
	case "send":
		*w.table.Beats(id) = append(*w.table.Beats(id), "beat"...)
		for range number(1) {
			w.table.Send(id, &peerwire.Frame{Kind: peerwire.Ping, Token: 1})
		}
	case "pass":
		dropped := 0
		if len(d.CmdArgs) > 2 {
			m.Account = []byte(d.CmdArgs[2].Key)
		}
		for range number(1) {
			if !w.table.Pass(p, m) {
				dropped++
			}
			w.table.Flush(&event.Outputs{})
		}
		w.log = append(w.log, fmt.Sprintf("%d dropped, keeps up: %t", dropped, w.table.KeepsUp(id)))
	case "taken":
		w.table.Receive(p, peerwire.Append(nil, &peerwire.Frame{Kind: peerwire.Taken, TakenBytes: uint64(number(1)) * peerwire.MsgCost(m)}), w.mono)
	case "from":
		for range number(1) {
			w.table.Receive(p, peerwire.Append(nil, m), w.mono)
		}
	case "nonsense":
		frames := []byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
		if d.CmdArgs[1].Key == "frame" {
			frames = peerwire.Append(nil, &peerwire.Frame{Kind: peerwire.Join})
		}
		w.table.Receive(p, peerwire.Append(frames, m), w.mono)
	case "pass-time":
		w.mono += int64(number(0)) * second
		for _, p := range w.table.All() {
			if p.FallsSilent(w.mono, 3*second) {
				w.log = append(w.log, fmt.Sprintf("%d falls silent", p.ID))
			}
		}
	case "heard":
		mono, ever := w.table.Heard(id)
		w.log = append(w.log, fmt.Sprintf("heard: %t, %d s ago", ever, (w.mono-mono)/second))
	default:
		d.Fatalf(t, "unknown command %s", d.Cmd)
	}
}
