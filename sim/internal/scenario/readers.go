package scenario

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
)

// ReadersRow reads a stream through ordered consumers, which a leader serves without the log, while it is written and changes its leader.
//
// A new consumer counts all that was acknowledged before it was asked for. A client that makes its consumer anew after each gap gets the
// messages in order, once, and without missing one that is still stored. It gets none that the stream has not committed.
var ReadersRow = Row{
	Name: "readers", PerMille: 80,
	Excludes: []Condition{Growth, Blackout},
	Draw: func(d *Draw) {
		d.Values["history"] = keyed.Pick[int64](d.Rand, -1, -1, 1, 2)
		d.Script = d.Spread(d.Rand.Between(20, 50))
	},
	Start: startReaders,
}

const (
	readersStream = "WATCHED"
	readersKeys   = 3
	// readerHeartbeat is the interval of heartbeats and pull requests. A reader starts over after three without a sign of its consumer.
	readerHeartbeat = second
)

// readers is the writer, and what all clients know together.
type readers struct {
	script
	clients []*reader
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
	client Client
	pulls  bool

	// name is that of its present consumer, which has made that many deliveries and was last heard of at that time.
	name      string
	delivered uint64
	heard     int64
	// seen are the sequences that it has passed on to its application, and last is the newest.
	seen []uint64
	last uint64
}

func startReaders(e *Env) Running {
	s := &readers{script: script{client: e.Connect("")}, keepsAll: e.Values["history"] <= 0, payloads: map[uint64]string{}}
	for i := range 4 {
		s.clients = append(s.clients, &reader{all: s, client: e.Connect(""), pulls: i == 0})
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
		e.EachStep(s.step, func() { s.whenSteady(s.audit) })
	})
	return Running{Done: s.Done}
}

// step publishes through any client, and then has another one look.
func (s *readers) step(r *keyed.Rand) {
	writer, other := keyed.Pick(r, s.clients...), keyed.Pick(r, s.clients...)
	if s.client.Steady() || writer.client.Connection() == 0 {
		return
	}

	s.ids++
	payload := strconv.Itoa(s.ids)
	writer.client.Once(Request{Subject: fmt.Sprint(readersStream, ".", r.Below(readersKeys)), Body: []byte(payload)}, func(a *Answer) {
		if ack, ok := succeeded(a); ok {
			s.note(ack.Seq, payload)
			s.acked = max(s.acked, ack.Seq)
			other.glance()
		}
	})

	switch r.Below(20) {
	case 0:
		writer.client.Once(apiRequest("STREAM.LEADER.STEPDOWN."+readersStream, nil), func(*Answer) {})
	case 1:
		// A pause that is over changes nothing for the client, but hands the consumer over to the log.
		writer.client.Once(apiRequest("CONSUMER.PAUSE."+readersStream+"."+other.name, nil), func(*Answer) {})
	}
}

// note records what a client has been told about a sequence.
func (s *readers) note(seq uint64, payload string) {
	earlier, known := s.payloads[seq]
	s.expect(!known || earlier == payload, "reader-uncommitted", "sequence %d has been message %s and is now message %s", seq, earlier, payload)
	s.payloads[seq] = payload
}

func (s *readers) newName() string {
	s.ids++
	return fmt.Sprint("r", s.ids)
}

// create asks for an ordered consumer that starts at a sequence, and checks what that finds.
func (r *reader) create(name string, from uint64, config object, created func()) {
	maps.Copy(config, object{
		"ack_policy": "none", "mem_storage": true, "num_replicas": 1, "deliver_policy": "by_start_sequence", "opt_start_seq": from,
	})
	s, acked := r.all, r.all.acked
	request := apiRequest("CONSUMER.CREATE."+readersStream+"."+name, object{"stream_name": readersStream, "config": config})
	r.client.Once(request, func(a *Answer) {
		info, ok := succeeded(a)
		if !ok {
			return
		}

		least := max(acked+1, from) - from
		if !s.keepsAll {
			least = min(least, 1)
		}
		s.expect(info.Pending >= least, "reader-stale", "consumer %s finds %d messages from sequence %d on, but %d had been acknowledged",
			name, info.Pending, from, acked)
		created()
	})
}

// glance makes a consumer that lives for a moment, as a list of keys does.
func (r *reader) glance() {
	name := r.all.newName()
	r.create(name, r.all.acked, object{}, func() {
		r.client.Once(apiRequest("CONSUMER.DELETE."+readersStream+"."+name, nil), func(*Answer) {})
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

// restart goes on with a new consumer.
func (r *reader) restart() {
	r.leave()
	name := r.name
	r.client.WhenReady(func() {
		switch {
		case r.name != name:
		case r.pulls:
			r.create(name, r.last+1, object{}, func() { r.pull(name) })
		default:
			r.client.Subscribe(r.inbox(), r.inbox(), func(m *Answer) { r.receive(name, m) })
			r.create(name, r.last+1, object{"deliver_subject": r.inbox(), "idle_heartbeat": readerHeartbeat}, func() {})
		}
	})
}

func (r *reader) pull(name string) {
	if r.name != name {
		return
	}

	each := func(m *Answer) { r.receive(name, m) }
	r.client.Pull(Pull{Consumer: readersStream + "." + name, Inbox: "_R.p", Batch: 3, ExpiresNanos: readerHeartbeat, Each: each}, func(last *Answer) {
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
	if r.all.Done() {
		r.leave()
		return
	}

	if r.client.Now()-r.heard >= 3*readerHeartbeat {
		r.restart()
	}
	r.client.At(r.client.Now()+readerHeartbeat, r.watch)
}

// receive takes a delivery or a heartbeat of a consumer.
func (r *reader) receive(name string, m *Answer) {
	if r.name != name {
		return
	}
	r.heard = r.client.Now()

	d, isMessage := response.ParseDelivery(m.Reply)
	if !isMessage {
		// As in nats.go, only a heartbeat that is ahead counts as a gap.
		if sent, _ := strconv.ParseUint(response.Field(m.Header, "Nats-Last-Consumer"), 10, 64); sent > r.delivered {
			r.restart()
		}
		return
	}

	if _, known := r.all.payloads[d.StreamSeq]; !known {
		r.confirm(d.StreamSeq)
	}
	r.all.note(d.StreamSeq, string(m.Payload))
	if d.ConsumerSeq != r.delivered+1 {
		r.restart()
		return
	}
	r.all.expect(d.StreamSeq > r.last, "reader-order", "consumer %s delivers sequence %d after %d, without a gap", name, d.StreamSeq, r.last)
	r.delivered, r.last = d.ConsumerSeq, d.StreamSeq
	r.seen = append(r.seen, d.StreamSeq)
}

// confirm checks that a read which begins after a delivery finds its sequence.
func (r *reader) confirm(seq uint64) {
	r.client.Once(apiRequest("STREAM.INFO."+readersStream, nil), func(a *Answer) {
		if info, ok := succeeded(a); ok {
			r.all.expect(info.State.Last >= seq, "reader-uncommitted", "sequence %d was delivered, but the stream then ends at %d", seq, info.State.Last)
		}
	})
}

// audit waits until all readers have got a last message, and compares what they have seen with the stream.
func (s *readers) audit() {
	s.call(Request{Subject: readersStream + ".end", Body: []byte("end")}, 0, func(end *reply) {
		s.note(end.Seq, "end")
		s.acked = max(s.acked, end.Seq)
		s.awaitReaders(end.Seq)
	})
}

func (s *readers) awaitReaders(end uint64) {
	if slices.ContainsFunc(s.clients, func(r *reader) bool { return r.last < end }) {
		s.retry(func() { s.awaitReaders(end) })
		return
	}

	s.readAll(readersStream, 1, func(stored *reply) {
		seq := stored.Message.Seq
		s.note(seq, string(stored.Message.Data))
		for i, r := range s.clients {
			s.expect(seq > end || slices.Contains(r.seen, seq), "reader-skipped", "reader %d has missed sequence %d; it has seen %v", i, seq, r.seen)
		}
	}, func() { s.finished = true })
}
