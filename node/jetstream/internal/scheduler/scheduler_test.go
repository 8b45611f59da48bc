package scheduler

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"weir/disk/msgstore"
	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/stream"
	"weir/spec/ident"
)

// fakeWorld is one stream that this server leads. Reads and proposals wait until they are carried out.
type fakeWorld struct {
	t        *testing.T
	machine  *stream.Machine
	stored   map[uint64]msgstore.Msg
	term     uint64
	now      int64 // seconds
	full     bool
	broken   bool // messages cannot be read
	reads    []func()
	proposed []command.Command
	done     []func(*effect.Effect)
}

func newWorld(t *testing.T) (*fakeWorld, *Scheduler) {
	config := jsapi.StreamConfig{
		Name: "S", Subjects: []string{"S.>"}, Storage: jsapi.FileStorage, AllowMsgSchedules: true, Replicas: 1,
		MaxMsgs: -1, MaxBytes: -1, MaxMsgSize: -1, MaxMsgsPerSubject: -1, MaxConsumers: -1, AllowRollup: true,
	}
	w := &fakeWorld{t: t, term: 1, stored: map[uint64]msgstore.Msg{}}
	w.machine = stream.New(stream.Options{Account: "A", Name: "S", Config: &config, Incarnation: 3})
	return w, New(w)
}

func (w *fakeWorld) Stream(ident.Group) *stream.Machine { return w.machine }
func (w *fakeWorld) Term(ident.Group) uint64            { return w.term }
func (w *fakeWorld) Time(ident.Group) int64             { return w.now * int64(time.Second) }
func (w *fakeWorld) CanStore(ident.Group) bool          { return !w.full }
func (w *fakeWorld) CanFetch(ident.Group) bool          { return true }

func (w *fakeWorld) Fetch(_ ident.Group, seq uint64, done func(*msgstore.Msg, error)) {
	w.reads = append(w.reads, func() {
		if w.broken {
			done(nil, errors.New("input/output error"))
		} else if m, ok := w.stored[seq]; ok {
			done(&m, nil)
		} else {
			done(nil, nil)
		}
	})
}

func (w *fakeWorld) Propose(_ ident.Group, c *command.Command, done func(*effect.Effect)) {
	w.proposed, w.done = append(w.proposed, *c), append(w.done, done)
}

func (w *fakeWorld) Attach(g ident.Group, c *command.Command, done func(*effect.Effect)) {
	w.Propose(g, c, done)
}

func (w *fakeWorld) CanPropose(ident.Group) bool { return w.term != 0 }

// read carries out the reads that wait, and those that follow from them.
func (w *fakeWorld) read() {
	for len(w.reads) > 0 {
		next := w.reads[0]
		w.reads = w.reads[1:]
		next()
	}
}

// commit applies what is proposed.
func (w *fakeWorld) commit() {
	commands, done := w.proposed, w.done
	w.proposed, w.done = nil, nil
	for i := range commands {
		w.apply(&commands[i])
		done[i](nil)
	}
}

func (w *fakeWorld) apply(c *command.Command) {
	w.t.Helper()
	var out effect.List
	w.machine.Apply(w.machine.Applied()+1, command.Append(command.AppendHeader(nil, w.Time(0), 0), c), &out)
	for _, e := range out.Effects {
		switch e.Kind {
		case effect.Store:
			w.stored[e.Seq] = msgstore.Msg{Seq: e.Seq, Subject: e.Subject, Header: e.Header, Payload: e.Payload}
		case effect.Forget:
			for seq := e.Seq; seq <= e.LastSeq; seq++ {
				delete(w.stored, seq)
			}
		case effect.Result:
			if e.Err != nil {
				w.t.Fatalf("%v is refused: %v", c, e.Err)
			}
		}
	}
}

func (w *fakeWorld) publish(subject, fields, payload string) {
	w.t.Helper()
	if fields != "" {
		fields = "NATS/1.0\r\n" + fields + "\r\n\r\n"
	}
	w.apply(&command.Command{Kind: command.Publish, Subject: []byte(subject), Header: []byte(fields), Payload: []byte(payload)})
}

// last is the content of the last message of a subject.
func (w *fakeWorld) last(subject string) string {
	m, _ := w.machine.LastBySubject(subject)
	return string(w.stored[m.Seq].Payload)
}

func TestScheduleAndItsSourceArePublished(t *testing.T) {
	w, r := newWorld(t)
	w.publish("S.own", "Nats-Schedule: @every 5s\r\nNats-Schedule-Target: S.a", "own")
	w.publish("S.of", "Nats-Schedule: @every 5s\r\nNats-Schedule-Target: S.b\r\nNats-Schedule-Source: S.value", "default")
	for i, want := range []string{"default", "news"} {
		w.now += 5
		r.Run(1)
		w.read()
		w.commit()
		if w.last("S.a") != "own" || w.last("S.b") != want {
			t.Fatalf("time %d: published %q and %q, want %q", i, w.last("S.a"), w.last("S.b"), want)
		}
		w.publish("S.value", "", "news")
	}
	if at := r.Deadline(1); at != int64(15*time.Second) {
		t.Fatalf("next at %v", time.Duration(at))
	}
}

// TestRoundThatFailsIsRepeatedLater fails a round for lack of the disk, of space and of leadership, in turn.
func TestRoundThatFailsIsRepeatedLater(t *testing.T) {
	w, r := newWorld(t)
	w.publish("S.in", "Nats-Schedule: @at 1970-01-01T00:00:01Z\r\nNats-Schedule-Target: S.out", "x")
	for i, hinder := range []func(){
		func() { w.broken = true },
		func() { w.broken, w.full = false, true },
		func() { w.full = false; r.Run(1); w.term++ }, // deposed and elected again while the message is read
	} {
		w.now += 5
		hinder()
		r.Run(1)
		w.read()
		if at := r.Deadline(1); i < 2 && (at <= w.Time(1) || len(w.proposed) > 0) {
			t.Fatalf("case %d: %d proposed, next at %v", i, len(w.proposed), time.Duration(at))
		}
	}
	w.now += 5
	r.Run(1)
	w.read()
	w.commit()
	if w.last("S.out") != "x" || r.Deadline(1) != 0 {
		t.Fatalf("published %q, next at %v", w.last("S.out"), time.Duration(r.Deadline(1)))
	}
}

// TestManySchedulesFireInRounds fires more schedules than a round has.
func TestManySchedulesFireInRounds(t *testing.T) {
	w, r := newWorld(t)
	for i := range 3*CountMax - 1 {
		w.publish(fmt.Sprint("S.in.", i), "Nats-Schedule: @at 1970-01-01T00:00:01Z\r\nNats-Schedule-Target: S.out", "x")
	}
	w.now = 1
	rounds := 0
	for ; r.Deadline(1) != 0; rounds++ {
		r.Run(1)
		r.Run(1)
		w.read()
		w.commit()
	}
	if n := w.machine.State().Msgs; rounds != 3 || n != 3*CountMax-1 {
		t.Fatalf("%d rounds, %d messages", rounds, n)
	}
}

// No dead letter is stored during a restore, so a TickToFailure would leave an overdue timer in place and be proposed again and again.
func TestTimersRunDuringARestore(t *testing.T) {
	w, r := newWorld(t)
	w.publish("S.job", "", "x")
	config := `{"durable_name":"C","ack_policy":"explicit","ack_wait":1000000000,"max_deliver":1,"metadata":{"weir.dead_letter_subject":"S.dead"}}`
	w.apply(new(command.PutConsumerArgs{Name: "C", Config: []byte(config)}.Command()))
	w.apply(&command.Command{Kind: command.Deliver, Consumer: w.machine.ConsumerByName("C").ID(), Count: 1})
	progress := w.machine.ConsumerByName("C").Capture().Progress()

	w.machine = stream.New(stream.Options{Account: "A", Name: "S", Config: w.machine.Config().ForRestore("token"), Incarnation: 4})
	w.apply(&command.Command{Kind: command.Copy, Origin: command.Origin{Seq: 1, Time: 1}, Subject: []byte("S.job")})
	w.apply(new(command.RestoreConsumerArgs{Name: "C", Config: []byte(config), Progress: progress.AppendBinary(nil)}.Command()))
	w.now += 5
	if at := w.machine.Deadline(); at == 0 || at > w.Time(1) {
		t.Fatalf("the delivery times out at %d", at)
	}
	r.Run(1)
	w.apply(&command.Command{Kind: r.TickKind(1)})
	if at := w.machine.Deadline(); at != 0 {
		t.Errorf("a timer is still due at %d", at)
	}
	if _, waits := w.machine.ConsumerByName("C").Failures().Next(1); !waits {
		t.Error("the message does not wait for its dead letter")
	}
}
