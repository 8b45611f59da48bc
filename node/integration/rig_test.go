package integration

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/model/jsapi"
	"weir/node"
	"weir/node/auth"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/monitor"
	"weir/node/replica"
	"weir/node/storage"
	"weir/spec/ident"
	"weir/spec/splitmix"
	"weir/transport/wire"
)

// rig is a node on a simulated disk. A client is just a parser for its input and a buffer for its output. Storage operations run after each
// step, and time advances only when a test says so.
type rig struct {
	t       *testing.T
	node    *node.Node
	now     event.Time
	ops     []event.Op
	appends int // handed out so far
	parsers map[ident.Conn]*wire.Parser
	out     map[ident.Conn]*strings.Builder
	orders  map[ident.Conn][]event.ConnOut // without bytes
	// unread holds back the reports that bytes were written.
	unread  bool
	written []event.Input

	// roundsMax, if not 0, ends settle early: streams that feed each other never run out of storage operations.
	roundsMax int

	// delays, if not nil, picks the completions that wait in delayed until the test hands them in.
	delays  func(c *event.Completion) bool
	delayed []event.Input

	submitted func(ops []event.Op) // is shown every operation
	peers     func(out []event.PeerOut)
	logged    func(line event.LogLine)

	// stepBegins is called whenever the node reads the clock, which a step does first, and stepEnded after each step.
	stepBegins, stepEnded func()
	wakeAt                int64 // when the node has asked for its next step; 0 for never

	disk    *memfs.FS
	volume  int64 // see node.Config.VolumeBytes
	storage storage.Options
	config  engine.Config
}

// electionTimeout replaces the one that Raft draws from no seed, so that every run of a test has the same elections.
func (r *rig) electionTimeout(group ident.Group, term uint64, role uint8) int {
	ticks := cmp.Or(r.config.Cluster.ElectionTicks, engine.ElectionTicksDefault)
	draw := splitmix.Mix(splitmix.Mix(uint64(r.config.Server)<<32^uint64(group)) ^ term<<8 ^ uint64(role))
	return ticks + int(draw%uint64(ticks))
}

func newRig(t *testing.T, change func(*engine.Config)) *rig {
	t.Helper()
	r := &rig{
		t: t, now: event.Time{Mono: 1, Wall: 1_700_000_000_000_000_000},
		parsers: map[ident.Conn]*wire.Parser{}, out: map[ident.Conn]*strings.Builder{},
		orders: map[ident.Conn][]event.ConnOut{},
	}
	config := engine.Config{
		ServerID: "NTEST", ServerName: "test", Host: "127.0.0.1", Port: 4222, GoVersion: "go",
		Limits: engine.Limits{
			ControlLineBytes: 4096, PayloadBytes: 1 << 20, PendingBytes: 64 << 20, Connections: 100,
			PingIntervalNanos: 120e9, PingsOut: 2, AuthTimeoutNanos: 2e9,
		},
		JetStream: engine.JetStream{Enabled: true, StoreDir: "data", Strict: true, Limits: jsapi.Limits{Account: jsapi.Unlimited()}},
		Seed:      1, Boot: 1, Pin: r.electionTimeout,
	}
	var err error
	if config.Auth, err = auth.New(auth.Config{}); err != nil {
		t.Fatal(err)
	}
	if change != nil {
		change(&config)
	}
	r.disk, r.config = memfs.New(memfs.Options{}), config
	r.start()
	return r
}

func (r *rig) start() {
	r.t.Helper()
	env := node.Env{Clock: (*rigClock)(r), Network: (*rigNetwork)(r), Worker: (*rigWorker)(r), Disk: r.disk, Log: func(line event.LogLine) {
		if r.logged != nil {
			r.logged(line)
		}
	}}
	var err error
	if r.node, err = node.New(env, node.Config{Engine: r.config, Storage: r.storage, Dir: "data", VolumeBytes: r.volume}); err != nil {
		r.t.Fatal(err)
	}
	r.settle()
}

// restart shuts the node down cleanly and starts another on its data. Clients have to reconnect.
func (r *rig) restart() {
	r.t.Helper()
	if err := r.node.Storage().Close(); err != nil {
		r.t.Fatal(err)
	}
	r.config.Boot++
	r.written, r.ops = nil, nil
	r.start()
}

// settle carries out storage operations until there are none.
func (r *rig) settle() {
	for round := 1; round != r.roundsMax && (len(r.ops) > 0 || len(r.written) > 0 && !r.unread); round++ {
		inputs := r.written
		r.written = nil
		ops := r.ops
		r.ops = nil
		if len(ops) > 0 {
			for _, c := range r.node.Storage().Do(ops, nil) {
				if done := (event.Input{Kind: event.Done, Done: c}); r.delays != nil && r.delays(&c) {
					r.delayed = append(r.delayed, done)
				} else {
					inputs = append(inputs, done)
				}
			}
		}
		if r.node.Engine().Behind() {
			inputs = append(inputs, event.Input{Kind: event.Woke}) // a host's timer would have fired meanwhile
		}
		r.node.StepAll(inputs)
	}
}

// open connects a client with the given options of CONNECT, not verbose.
func (r *rig) open(id ident.Conn, connect string) {
	r.parsers[id] = wire.NewParser(wire.Limits{ControlLineBytes: 4096, PayloadBytes: 1 << 20})
	r.out[id] = &strings.Builder{}
	r.node.Step(event.Input{Kind: event.Opened, Conn: id, Text: "127.0.0.1:5000"})
	r.send(id, "CONNECT {\"verbose\":false,"+connect+"}\r\n")
	r.out[id].Reset()
}

// send passes a client's protocol text to the node and runs all resulting work.
func (r *rig) send(id ident.Conn, text string) {
	r.t.Helper()
	buffer := []byte(text)
	ops, used, err := r.parsers[id].Feed(buffer, nil)
	if err != nil || used != len(text) {
		r.t.Fatalf("parse %q: %d bytes, %v", text, used, err)
	}
	r.node.Step(event.Input{Kind: event.Ops, Conn: id, Ops: ops})
	clear(buffer) // the transport reuses it
	r.settle()
}

// pub has a client publish.
func (r *rig) pub(id ident.Conn, to, reply, body string) {
	r.t.Helper()
	r.send(id, "PUB "+to+" "+reply+" "+itoa(len(body))+"\r\n"+body+"\r\n")
}

// read returns what a client was sent since the last read.
func (r *rig) read(id ident.Conn) string {
	text := r.out[id].String()
	r.out[id].Reset()
	return text
}

func itoa(n int) string {
	digits := ""
	for {
		digits = string(rune('0'+n%10)) + digits
		if n /= 10; n == 0 {
			return digits
		}
	}
}

type rigClock rig

func (c *rigClock) Now() event.Time {
	if c.stepBegins != nil {
		c.stepBegins()
	}
	return c.now
}

func (c *rigClock) Wake(at int64) {
	c.wakeAt = at
	if c.stepEnded != nil {
		c.stepEnded()
	}
}

type rigNetwork rig

func (n *rigNetwork) Send(out []event.ConnOut) {
	for _, o := range out {
		n.out[o.Conn].Write(o.Bytes)
		if len(o.Bytes) > 0 {
			n.written = append(n.written, event.Input{Kind: event.Flushed, Conn: o.Conn, N: len(o.Bytes)})
		}
		o.Bytes = nil
		n.orders[o.Conn] = append(n.orders[o.Conn], o)
	}
}
func (n *rigNetwork) SendPeers(out []event.PeerOut) {
	if n.peers != nil {
		n.peers(out)
	}
}

func (n *rigNetwork) Spare(dst [][]byte) [][]byte { return dst }

type rigWorker rig

func (w *rigWorker) Submit(ops []event.Op) {
	for i := range ops {
		if ops[i].Kind == event.Persist {
			w.appends++
		}
	}
	w.ops = append(w.ops, ops...)
	if w.submitted != nil {
		w.submitted(ops)
	}
}

// openLeaf accepts a leaf connection with the given fields of CONNECT.
func (r *rig) openLeaf(id ident.Conn, connect string) {
	r.parsers[id], r.out[id] = wire.NewLeafParser(wire.Limits{ControlLineBytes: 4096, PayloadBytes: 1 << 20}), &strings.Builder{}
	r.node.Step(event.Input{Kind: event.Opened, Conn: id, Text: "127.0.0.1:5000", ConnType: auth.LeafNode})
	r.send(id, "CONNECT {"+connect+"}\r\n")
}

func (r *rig) withClient() *rig {
	r.open(1, `"headers":true`)
	r.send(1, "SUB in 1\r\n")
	return r
}

// api makes a request and returns the answer.
func (r *rig) api(subject, body string) map[string]any {
	r.t.Helper()
	r.pub(1, "$JS.API."+subject, "answer", body)
	var answer map[string]any
	for _, m := range r.messages(1) {
		if m.subject == "answer" {
			if err := json.Unmarshal(m.payload, &answer); err != nil {
				r.t.Fatal(err)
			}
		}
	}
	return answer
}

// mustAPI sends a request that must succeed, and returns the response.
func (r *rig) mustAPI(subject, body string) string {
	r.t.Helper()
	r.pub(1, "$JS.API."+subject, "in", body)
	got := r.read(1)
	if got == "" || strings.Contains(got, `"error"`) {
		r.t.Fatalf("%s: %q", subject, got)
	}
	return got
}

// asker connects a client and returns a function that sends its requests.
func (r *rig) asker(id ident.Conn) func(subject, body string) string {
	r.open(id, `"headers":true,"no_responders":true`)
	r.send(id, "SUB in.> 1\r\n")
	return func(subject, body string) string {
		r.read(id)
		r.pub(id, subject, "in.x", body)
		return r.read(id)
	}
}

func (r *rig) get(id ident.Conn, stream, seq string) string {
	r.pub(id, "$JS.API.DIRECT.GET."+stream, "in.x", `{"seq":`+seq+`}`)
	return r.read(id)
}

// messages reads what a client was sent.
func (r *rig) messages(id ident.Conn) (all []delivered) {
	r.t.Helper()
	text := r.read(id)
	for text != "" {
		line, rest, _ := strings.Cut(text, "\r\n")
		args := strings.Fields(line)
		if len(args) < 4 || args[0] != "MSG" && args[0] != "HMSG" {
			r.t.Fatalf("the client was sent %q", line)
		}
		size, _ := strconv.Atoi(args[len(args)-1])
		head, fixed := 0, 4
		if args[0] == "HMSG" {
			head, _ = strconv.Atoi(args[len(args)-2])
			fixed = 5
		}
		m := delivered{subject: args[1], header: rest[:head], payload: []byte(rest[head:size])}
		if len(args) > fixed {
			m.reply = args[3]
		}
		all = append(all, m)
		text = rest[size+2:]
	}
	return all
}

// burst publishes n messages before the disk does anything, on the subjects in turn, and returns how many were stored. The others must be refused for lack of space.
func (r *rig) burst(n, size int, subjects ...string) (stored int) {
	r.t.Helper()
	var text strings.Builder
	payload := strings.Repeat("x", size)
	for i := range n {
		fmt.Fprintf(&text, "PUB %s in %d\r\n%s\r\n", subjects[i%len(subjects)], size, payload)
	}
	for rest := []byte(text.String()); len(rest) > 0; {
		ops, used, err := r.parsers[1].Feed(rest, nil)
		if err != nil {
			r.t.Fatal(err)
		}
		r.node.Step(event.Input{Kind: event.Ops, Conn: 1, Ops: ops})
		rest = rest[used:]
	}
	r.settle()
	got := r.read(1)
	refused := strings.Count(got, `"err_code":10023`)
	if answers := strings.Count(got, "MSG in "); answers != n || strings.Count(got, `"error"`) != refused {
		r.t.Fatalf("%d messages have got %d answers: %.300s", n, answers, got)
	}
	return n - refused
}

// backup takes an archive of a stream in chunks of 1 KiB. meanwhile is called after the first chunk.
func (r *rig) backup(stream string, meanwhile func()) ([]byte, string) {
	r.t.Helper()
	return r.backupAs(stream, "", meanwhile)
}

// backupAs is backup with further fields of the request, each of which begins with a comma.
func (r *rig) backupAs(stream, fields string, meanwhile func()) ([]byte, string) {
	r.t.Helper()
	r.pub(1, "$JS.API.STREAM.SNAPSHOT."+stream, "answer", `{"deliver_subject":"chunks","chunk_size":1024,"window_size":1024`+fields+"}")
	var data []byte
	for range 10_000 {
		for _, m := range r.messages(1) {
			switch {
			case m.subject != "chunks":
				if bytes.Contains(m.payload, []byte(`"error"`)) {
					r.t.Fatalf("%s: %s", m.subject, m.payload)
				}
			case len(m.payload) == 0:
				return data, strings.TrimSpace(m.header)
			default:
				data = append(data, m.payload...)
				if meanwhile != nil {
					meanwhile()
					meanwhile = nil
				}
				if m.reply != "" {
					r.pub(1, m.reply, "", "")
				}
			}
		}
	}
	r.t.Fatal("the archive does not end")
	return nil, ""
}

// restore sends an archive and returns the answer to the last chunk.
func (r *rig) restore(config string, data []byte) map[string]any {
	r.t.Helper()
	var request struct{ Name string }
	if err := json.Unmarshal([]byte(config), &request); err != nil {
		r.t.Fatal(err)
	}
	begun := r.api("STREAM.RESTORE."+request.Name, `{"config":`+config+`,"state":{}}`)
	to, _ := begun["deliver_subject"].(string)
	if to == "" {
		return begun
	}
	for {
		n := min(len(data), 1000)
		r.pub(1, to, "answer", string(data[:n]))
		answers := r.messages(1)
		if len(answers) != 1 {
			r.t.Fatalf("a chunk of %d bytes has %d answers", n, len(answers))
		}
		if len(answers[0].payload) > 0 {
			var answer map[string]any
			if err := json.Unmarshal(answers[0].payload, &answer); err != nil {
				r.t.Fatal(err)
			}
			return answer
		}
		data = data[n:]
	}
}

// idle lets seconds pass in which neither frames nor completions arrive.
func (r *rig) idle(seconds int) {
	for range seconds {
		r.now.Mono += 1e9
		r.node.Step(event.Input{Kind: event.Woke})
	}
}

// wait lets time pass, and runs the timers that are due.
func (r *rig) wait(nanos int64) {
	r.now.Mono, r.now.Wall = r.now.Mono+nanos, r.now.Wall+nanos
	r.node.Step(event.Input{Kind: event.Woke})
	r.settle()
}

// sleep advances the clock and runs the timers that are due.
func (r *rig) sleep(nanos int64) {
	r.now.Mono += nanos
	r.now.Wall += nanos
	r.node.Step(event.Input{Kind: event.Woke})
	r.settle()
}

// pass lets time pass, with the idle work that a host does.
func (r *rig) pass(seconds int) {
	for range seconds {
		r.sleep(1e9)
		for more := true; more; {
			var err error
			if more, err = r.node.Storage().IdleLog(); err != nil {
				r.t.Fatal(err)
			}
		}
	}
}

// health returns the response to /healthz.
func (r *rig) health() string {
	return strings.ReplaceAll(string(monitor.Handle("/healthz", nil, source{r}).Body), `\u003e`, ">")
}

// reached returns the counts of the limits that have been reached, by name.
func (r *rig) reached() map[string]uint64 {
	counts := map[string]uint64{}
	for _, l := range r.node.Engine().Snapshot(r.now, monitor.Want{}).Limits {
		if l.Count > 0 {
			counts[l.Name] = l.Count
		}
	}
	return counts
}

// replica is the replica of a group on a server, nil where there is none.
func (r *rig) replica(group ident.Group) (own *replica.Replica) {
	r.node.Engine().EachReplica(func(id ident.Group, other *replica.Replica) {
		if id == group {
			own = other
		}
	})
	return own
}
