package features

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"weir/node"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// ReadersRow reads a stream through ordered consumers, which a leader serves without the log, while it is written and changes its leader.
//
// A new consumer counts all that was acknowledged before it was asked for. A client that makes its consumer anew after each gap gets the
// messages in order, once, and without missing one that is still stored. It gets none that the stream has not committed.
// No consumer uses a consumer sequence twice. readers_idle.go has the consumers that stay behind.
var ReadersRow = scenario.Row{
	Name: "readers", PerMille: 150,
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	Draw: func(d *scenario.Draw) {
		d.Values["history"] = keyed.Pick[int64](d.Rand, -1, -1, 1, 2)
		d.Script = d.Spread(d.Rand.Between(20, 50))
		d.Values["purges"] = int64(d.Rand.Below(2))
		d.Values["watchers"] = 2
		d.Values["before_faults"] = 8
		if d.Plan.Bounds == nil { // its clients need the whole of max_pending
			d.Values["padding"] = keyed.Pick[int64](d.Rand, 0, 0, 0, 0, 500, 500, 8<<10, 64<<10)
		}
	},
	Prepare: func(e *scenario.Env) {
		if e.Values["padding"] > 0 {
			e.World.Configure(func(_ int, c *node.Config) { c.Engine.Limits.PendingBytes = readersPendingBytes })
		}
	},
	Start: startReaders,
}

const (
	readersStream = "WATCHED"
	readersKeys   = 3
	// readerHeartbeat is the interval of heartbeats and pull requests. A reader starts over after three without a sign of its consumer.
	readerHeartbeat = second
	// readersFilter is the subject of the consumers that have a filter, and of the last message.
	readersFilter = readersStream + ".0"
	// readersPendingBytes is a max_pending with which padded messages congest a slow reader.
	readersPendingBytes = 2 << 20
)

// readers is the writer, and what all clients know together.
type readers struct {
	script
	plan    *plan.Plan
	clients []*reader
	idle    []*idleConsumer
	// padding follows each payload, so that readers meet the disk and flow control.
	padding []byte
	purges  bool
	// audited is set once the readers have left.
	audited bool
	// keepsAll is set if the stream removes no message. It never removes its last.
	keepsAll bool
	// ids counts publishes and consumers. Each publish has its number as its payload.
	ids int
	// acked is the highest sequence that was acknowledged. payloads has what any PubAck, delivery or read has shown at a sequence.
	acked    uint64
	payloads map[uint64]string
}

// reader follows the stream as the ordered consumers of client libraries do.
type reader struct {
	all    *readers
	client scenario.Client
	pulls  bool
	selection

	// name is that of its present consumer, which has made that many deliveries and was last heard of at that time.
	name      string
	delivered uint64
	heard     int64

	pass
	earlier []pass
}

// pass is one reading of the stream.
type pass struct {
	// firstID is readers.ids at the first delivery. Later publishes are newer than its start.
	firstID int
	// seen are the sequences that the application has got, and last is the newest.
	seen []uint64
	last uint64
}

// selection is what a consumer wants of the stream.
type selection struct {
	// filtered selects readersFilter, and newest begins with the last message of each subject.
	filtered, newest bool
}

func (s selection) matches(subject string) bool { return !s.filtered || subject == readersFilter }

// config returns that of an ordered consumer for a client that has got the messages up to a sequence.
func (s selection) config(last uint64) object {
	config := object{"ack_policy": "none", "mem_storage": true, "num_replicas": 1, "inactive_threshold": 3 * readerHeartbeat}
	if s.newest && last == 0 {
		config["deliver_policy"], config["filter_subject"] = "last_per_subject", readersStream+".*"
	} else {
		config["deliver_policy"], config["opt_start_seq"] = "by_start_sequence", last+1
	}
	if s.filtered {
		config["filter_subject"] = readersFilter
	}
	return config
}

func startReaders(e *scenario.Env) scenario.Running {
	s := &readers{script: script{client: e.Connect("")}, plan: e.Plan, payloads: map[uint64]string{}}
	s.padding, s.purges = make([]byte, min(max(e.Values["padding"], 0), readersPendingBytes/4)), e.Values["purges"] > 0
	s.keepsAll = e.Values["history"] <= 0 && !s.purges
	for i := range 4 {
		watches := int64(4-i) <= e.Values["watchers"]
		wants := selection{newest: watches, filtered: watches && i == 3}
		s.clients = append(s.clients, &reader{all: s, client: e.Connect(""), pulls: i == 0, selection: wants})
	}

	config := object{
		"name": readersStream, "subjects": []string{readersStream + ".*"}, "num_replicas": e.Plan.SafeReplicas(),
		"max_msgs_per_subject": e.Values["history"],
	}
	s.call(apiRequest("STREAM.CREATE."+readersStream, config), 0, func(*reply) {
		for _, r := range s.clients {
			r.restart()
			r.watch()
		}
		s.precedeFaults(int(e.Values["before_faults"]))
		e.EachStep(s.step, func() { s.whenSteady(s.audit) })
	})
	return scenario.Running{Done: s.Done}
}

// precedeFaults makes deliveries and a consumer just before each of the first n faults, so that the log has no record of them yet.
func (s *readers) precedeFaults(n int) {
	for i, f := range s.plan.Faults {
		r := s.client.Key().Rand("readers before a fault", uint64(f.AtMillis))
		at := f.AtMillis*millisecond - millis(r.Between(20, 250))
		if i >= n || at < s.client.Now() {
			continue
		}

		s.client.At(at, func() {
			if client := keyed.Pick(r, s.clients...).client; client.Connection() != 0 && !client.Steady() {
				s.step(r)
				s.addIdle(client, r)
			}
		})
	}
}

// step publishes through any client, and then has another one look.
func (s *readers) step(r *keyed.Rand) {
	writer, other := keyed.Pick(r, s.clients...), keyed.Pick(r, s.clients...)
	if s.client.Steady() || writer.client.Connection() == 0 {
		return
	}

	s.ids++
	payload := append([]byte(strconv.Itoa(s.ids)), s.padding...)
	request := scenario.Request{Subject: fmt.Sprint(readersStream, ".", r.Below(readersKeys)), Body: payload}
	writer.client.Once(request, func(a *scenario.Answer) {
		if ack, ok := succeeded(a); ok {
			s.note(ack.Seq, payload)
			s.acked = max(s.acked, ack.Seq)
			other.glance()
		}
	})

	switch r.Below(20) {
	case 0:
		writer.client.Once(apiRequest("STREAM.LEADER.STEPDOWN."+readersStream, nil), func(*scenario.Answer) {})
	case 1:
		// A pause that is over changes nothing for the client, but hands the consumer over to the log.
		writer.client.Once(apiRequest("CONSUMER.PAUSE."+readersStream+"."+other.name, nil), func(*scenario.Answer) {})
	case 2, 3:
		s.purge(writer.client, r)
	case 4, 5:
		other.rewind()
	case 6, 7, 8, 9:
		s.addIdle(other.client, r)
	case 10, 11, 12, 13, 14:
		s.touchIdle(other.client, r)
	}
}

// purge removes old messages under the readers. No subject loses a message and keeps an older one.
func (s *readers) purge(client scenario.Client, r *keyed.Rand) {
	if !s.purges || s.acked < 2 {
		return
	}

	request := object{"seq": r.Between(2, int(s.acked))}
	if r.Chance(500) {
		request["filter"] = fmt.Sprint(readersStream, ".", r.Below(readersKeys))
	}
	client.Once(apiRequest("STREAM.PURGE."+readersStream, request), func(*scenario.Answer) {})
}

// note records what a client has been told about a sequence.
func (s *readers) note(seq uint64, padded []byte) {
	payload := string(bytes.TrimSuffix(padded, s.padding))
	earlier, known := s.payloads[seq]
	s.expect(!known || earlier == payload, "reader-uncommitted", "sequence %d has been message %s and is now message %s", seq, earlier, payload)
	s.payloads[seq] = payload
}

func (s *readers) newName() string {
	s.ids++
	return fmt.Sprint("r", s.ids)
}

// create asks for an ordered consumer that starts after a sequence, and checks what that finds.
func (r *reader) create(name string, wants selection, last uint64, config object, created func()) {
	maps.Copy(config, wants.config(last))
	s, acked, from := r.all, r.all.acked, last+1
	request := apiRequest("CONSUMER.CREATE."+readersStream+"."+name, object{"stream_name": readersStream, "config": config})
	r.client.Once(request, func(a *scenario.Answer) {
		info, ok := succeeded(a)
		if !ok {
			return
		}

		least := max(acked+1, from) - from
		if wants.filtered {
			least = 0
		} else if !s.keepsAll || wants.newest {
			least = min(least, 1)
		}
		// If the first answer is lost with a route, the server repeats the request, and the consumer may have begun to deliver by then.
		// Client libraries add these two numbers too.
		found := info.Pending + info.Delivered.Consumer
		s.expect(found >= least, "reader-stale", "consumer %s finds %d messages from sequence %d on, but %d had been acknowledged",
			name, found, from, acked)
		created()
	})
}

// glance makes a consumer that lives for a moment, as a list of keys does.
func (r *reader) glance() {
	name := r.all.newName()
	r.create(name, selection{}, r.all.acked-1, object{}, func() {
		r.client.Once(apiRequest("CONSUMER.DELETE."+readersStream+"."+name, nil), func(*scenario.Answer) {})
	})
}

func (r *reader) inbox() string { return "_R." + r.name }

// leave abandons the present consumer to its inactive threshold.
func (r *reader) leave() {
	if r.name != "" && !r.pulls && r.client.Connection() != 0 {
		r.client.Unsubscribe(r.inbox(), 0)
	}
	r.name, r.delivered, r.heard = r.all.newName(), 0, r.client.Now()
}

// rewind reads the stream anew, which puts the reader far behind.
func (r *reader) rewind() {
	r.earlier = append(r.earlier, r.pass)
	r.pass = pass{}
	r.restart()
}

// restart goes on with a new consumer.
func (r *reader) restart() {
	r.leave()
	name := r.name
	r.client.WhenReady(func() {
		switch {
		case r.name != name:
		case r.pulls:
			r.create(name, r.selection, r.last, object{}, func() { r.pull(name) })
		default:
			r.client.Subscribe(r.inbox(), r.inbox(), func(m *scenario.Answer) { r.receive(name, m) })
			r.create(name, r.selection, r.last, object{"deliver_subject": r.inbox(), "idle_heartbeat": readerHeartbeat, "flow_control": true}, func() {})
		}
	})
}

func (r *reader) pull(name string) {
	if r.name != name {
		return
	}

	each := func(m *scenario.Answer) { r.receive(name, m) }
	pull := scenario.Pull{Consumer: readersStream + "." + name, Inbox: "_R.p", Batch: 3, ExpiresNanos: readerHeartbeat, Each: each}
	r.client.Pull(pull, func(last *scenario.Answer) {
		// A timeout is no sign that nothing was lost, so a reader that is behind lets its patience run out.
		if last != nil && last.Status == 408 && r.last >= r.all.acked {
			r.heard = r.client.Now()
		}
		if last != nil && last.Status != 503 {
			r.client.Later(func() { r.client.WhenReady(func() { r.pull(name) }) })
		}
	})
}

// watch starts over whenever the consumer has been silent for too long.
func (r *reader) watch() {
	if r.all.audited || r.all.Done() {
		r.leave()
		return
	}

	if r.client.Now()-r.heard >= 3*readerHeartbeat {
		r.restart()
	}
	r.client.At(r.client.Now()+readerHeartbeat, r.watch)
}

// receive takes a delivery or a heartbeat of a consumer.
func (r *reader) receive(name string, m *scenario.Answer) {
	if r.name != name {
		return
	}
	r.heard = r.client.Now()

	d, isMessage := response.ParseDelivery(m.Reply)
	if !isMessage {
		if len(m.Reply) > 0 {
			r.client.Respond(m, "")
		} else if stalled := response.Field(m.Header, "Nats-Consumer-Stalled"); stalled != "" {
			r.client.Publish(scenario.Request{Subject: stalled})
		}

		// As in nats.go, only a heartbeat that is ahead counts as a gap.
		if sent, _ := strconv.ParseUint(response.Field(m.Header, "Nats-Last-Consumer"), 10, 64); sent > r.delivered {
			r.restart()
		}
		return
	}

	if _, known := r.all.payloads[d.StreamSeq]; !known {
		r.confirm(d.StreamSeq)
	}
	r.all.note(d.StreamSeq, m.Payload)
	// A leader that counts from an old position could as well have hit the expected number, and hidden a loss.
	r.all.expect(d.ConsumerSeq > r.delivered, "reader-renumbered", "consumer %s makes delivery %d after %d", name, d.ConsumerSeq, r.delivered)
	if d.ConsumerSeq != r.delivered+1 {
		r.restart()
		return
	}
	r.all.expect(d.StreamSeq > r.last, "reader-order", "consumer %s delivers sequence %d after %d, without a gap", name, d.StreamSeq, r.last)
	if r.last == 0 {
		r.firstID = r.all.ids
	}
	r.delivered, r.last = d.ConsumerSeq, d.StreamSeq
	r.seen = append(r.seen, d.StreamSeq)
}

// confirm checks that a read which begins after a delivery finds its sequence.
func (r *reader) confirm(seq uint64) {
	r.client.Once(apiRequest("STREAM.INFO."+readersStream, nil), func(a *scenario.Answer) {
		if info, ok := succeeded(a); ok {
			r.all.expect(info.State.Last >= seq, "reader-uncommitted", "sequence %d was delivered, but the stream then ends at %d", seq, info.State.Last)
		}
	})
}

// audit waits until all readers have got a last message, and compares what they have seen with the stream.
func (s *readers) audit() {
	s.call(scenario.Request{Subject: readersFilter, Body: []byte("end")}, 0, func(end *reply) {
		s.note(end.Seq, []byte("end"))
		s.acked = max(s.acked, end.Seq)
		s.awaitReaders(end.Seq)
	})
}

func (s *readers) awaitReaders(end uint64) {
	if slices.ContainsFunc(s.clients, func(r *reader) bool { return r.last < end }) {
		s.retry(func() { s.awaitReaders(end) })
		return
	}

	s.audited = true
	s.readStored(func(stored []storedKey) {
		for _, r := range s.clients {
			for _, p := range append(r.earlier, r.pass) {
				r.judge(p, stored)
			}
		}
		s.auditIdle(stored)
	})
}

// storedKey is a message that the stream has in the end.
type storedKey struct {
	seq     uint64
	subject string
	// newest is set for the last one of its subject.
	newest bool
}

func (s *readers) readStored(done func([]storedKey)) {
	var stored []storedKey
	s.readAll(readersStream, 1, func(r *reply) {
		m := &r.Message
		s.note(m.Seq, m.Data)
		for i := range stored {
			stored[i].newest = stored[i].newest && stored[i].subject != m.Subject
		}
		stored = append(stored, storedKey{m.Seq, m.Subject, true})
	}, func() { done(stored) })
}

// judge checks that a pass has all stored messages that the reader wants, as far as it went, and no others.
func (r *reader) judge(p pass, stored []storedKey) {
	for _, m := range stored {
		seen := slices.Contains(p.seen, m.seq)
		if !r.matches(m.subject) {
			r.all.expect(!seen, "reader-unwanted", "a reader of %s has got sequence %d on %s", readersFilter, m.seq, m.subject)
			continue
		}

		id, _ := strconv.Atoi(r.all.payloads[m.seq])
		mayPrecedeStart := r.newest && !m.newest && id <= p.firstID
		r.all.expect(seen || m.seq > p.last || mayPrecedeStart, "reader-skipped", "a reader has missed sequence %d; it has seen %v", m.seq, p.seen)
	}
}
