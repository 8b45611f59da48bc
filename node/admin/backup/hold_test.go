package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/node/admin/points"
	"weir/sim/weirtest"
)

// when returns a watcher for undo that calls do at each line with a text.
func when(text string, do func(*nats.Conn)) func(string, *nats.Conn) {
	return func(line string, nc *nats.Conn) {
		if strings.Contains(line, text) {
			do(nc)
		}
	}
}

func wantRefusal(t *testing.T, err error, why string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), why) {
		t.Errorf("the command ends with %v, want %q", err, why)
	}
}

func TestAHeldStreamHasNoMQTTPublishAcknowledged(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		s.create("S", `"storage":"file"`)
		s.publishEach("S", "a")
		s.saveAndPurge(r, "S")
		device := s.device(nil)
		defer device.Disconnect(0)
		complete(device.Publish("S", 1, false, "b"))

		check(s.undo(r, when("is held", func(*nats.Conn) {
			if sent := device.Publish("S", 1, false, "c"); sent.WaitTimeout(time.Second) && sent.Error() == nil {
				t.Error("a message that the stream has refused is acknowledged")
			}
		}), "S"))
		s.wantLetters(t, "S", "ab")
	})
}

func TestAnAckThatTheSuccessorLacksIsNotConfirmed(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		s.create("S", `"num_replicas":3`)
		s.publishEach("S", "a")
		s.saveAndPurge(r, "S")
		s.publishEach("S", "b")
		slow := must(must(s.js().CreateConsumer(s.ctx, "S", jetstream.ConsumerConfig{Durable: "C"})).Next())

		ack := func() error {
			ctx, cancel := context.WithTimeout(s.ctx, time.Second)
			defer cancel()
			return slow.DoubleAck(ctx)
		}
		check(s.undo(r, when("point 3 of", func(*nats.Conn) {
			if ack() == nil {
				t.Error("an ack after the last restore point is confirmed")
			}
		}), "S"))
		check(ack())
		if got := s.take("S", "C", 5); got != "" {
			t.Errorf("%q is delivered after its ack was confirmed", got)
		}
	}, weirtest.Servers(3))
}

func TestDeadLettersAndSourcesWaitForTheEndOfAHold(t *testing.T) {
	for _, isKilled := range []bool{false, true} {
		simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
			s.create("IN", `"storage":"file"`)
			s.create("S", `"subjects":["s.*"],"sources":[{"name":"IN"}]`)
			s.publishEach("s.job", "a")
			s.saveAndPurge(r, "S")
			s.publishEach("s.job", "b")
			config := jetstream.ConsumerConfig{
				Durable: "C", FilterSubject: "s.job", MaxDeliver: 5, Metadata: map[string]string{"weir.dead_letter_subject": "s.dead"},
			}
			failing := must(must(s.js().CreateConsumer(s.ctx, "S", config)).Next())

			err := s.undo(r, when("is held", func(nc *nats.Conn) {
				check(failing.Term())
				s.publishEach("IN", "c")
				time.Sleep(2 * time.Second)
				if isKilled {
					nc.Close()
				}
			}), "S")
			if (err != nil) != isKilled {
				t.Fatalf("the command ends with %v", err)
			}
			time.Sleep(20 * time.Second)
			for subject, want := range map[string]string{"s.dead": "b", "IN": "c"} {
				if m, err := must(s.js().Stream(s.ctx, "S")).GetLastMsgForSubject(s.ctx, subject); err != nil || string(m.Data) != want {
					t.Errorf("killed: %v; %s lacks %q: %v", isKilled, subject, want, err)
				}
			}
		})
	}
}

func TestTwoRunsReturnJobsOnce(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		s.create("S", `"retention":"workqueue"`)
		s.publishEach("S", "a")
		s.saveAndPurge(r, "S")
		wantRefusal(t, s.undo(r, when("publishers are refused", func(*nats.Conn) {
			check(s.undo(r, nil, "S"))
			s.take("S", "C", 1)
		}), "S"), "another run")
		s.wantLetters(t, "S", "")
	})
}

// work writes the first message of input to output with Weir-Once, whether or not it has done so before.
func (s *site) work(input, output string) {
	c := must(s.js().CreateConsumer(s.ctx, input, jetstream.ConsumerConfig{Durable: "C"}))
	for m := range must(c.FetchNoWait(1)).Messages() {
		must(s.js().PublishMsg(s.ctx, &nats.Msg{Subject: output, Data: m.Data(), Header: nats.Header{"Weir-Once": {m.Reply()}}}))
	}
	check(s.js().DeleteConsumer(s.ctx, input, "C"))
}

func TestAnInterruptedChainCountsNothingTwice(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		chain := []string{"A", "B", "C", "D", "E", "F"}
		for _, name := range chain {
			s.create(name, `"storage":"file"`)
		}
		work := func() {
			for i := range chain[1:] {
				s.work(chain[i], chain[i+1])
			}
		}
		s.publishEach("A", "a")
		work()
		s.saveAndPurge(r, chain...)

		for range chain {
			_ = s.undo(r, when("messages back", (*nats.Conn).Close), chain...)
			time.Sleep(10 * time.Second)
			work()
		}
		for _, name := range chain {
			s.wantLetters(t, name, "a")
		}

		s.work("B", "A")
		numbers := must(r.Numbers(s.ctx))
		s.saveAndPurge(r, "A", "B")
		wantRefusal(t, s.undoFrom(r, numbers[len(numbers)-1]+1, nil, "A", "B"), "inputs of each other")
	})
}

func TestACounterThatHasBegunAgainIsRefused(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		s.create("ALL", `"allow_msg_counter":true`)
		s.create("LAST", `"allow_msg_counter":true,"max_msgs_per_subject":1`)
		s.create("KEPT", `"allow_msg_counter":true`)
		s.create("IDLE", `"allow_msg_counter":true,"subjects":["IDLE","new"]`)
		add := func(subjects ...string) {
			for _, subject := range subjects {
				s.store(subject, "Nats-Incr", "+5")
				s.store(subject, "Nats-Incr", "+2")
			}
		}
		add("ALL", "LAST", "KEPT", "IDLE")
		s.saveAndPurge(r, "ALL", "LAST", "IDLE")
		add("ALL", "LAST", "KEPT", "new")
		check(s.call("STREAM.PURGE.KEPT", `{"keep":2}`))

		for _, name := range []string{"ALL", "LAST"} {
			wantRefusal(t, s.undo(r, nil, name), "may have begun at 0")
		}
		check(s.undo(r, nil, "KEPT", "IDLE"))
		add("IDLE")
		for _, name := range []string{"KEPT", "IDLE"} {
			if got := s.payloads(name); len(got) < 4 || got[len(got)-1] != `{"val":"14"}` {
				t.Errorf("%s has %q", name, got)
			}
		}
	})
}

func TestAnUndoAfterARestore(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		for _, name := range []string{"S", "SKIPS", "OUT"} {
			s.create(name, `"storage":"file"`)
			s.publishEach(name, "a")
		}
		c := must(s.js().CreateConsumer(s.ctx, "S", jetstream.ConsumerConfig{Durable: "reader"}))
		check(s.backup(r, 0))
		s.publishEach("S", "b")
		must(c.Next())
		s.take("S", "reader", 1)
		s.work("S", "OUT")
		check(s.backup(r, 0))

		s.lose("S", "SKIPS", "OUT")
		for skip, names := range [][]string{{"S", "OUT"}, {"SKIPS"}} {
			restore := s.restorer(r, 1, "", names...)
			restore.Skip = new(uint64(100 * skip))
			check(restore.Run(s.ctx))
			for _, name := range names {
				check(s.call("STREAM.PURGE."+name, `{}`))
			}
		}
		s.publishEach("S", "c") // it gets the sequence of b, which the reader had acknowledged

		wantRefusal(t, s.undoFrom(r, 2, nil, "OUT"), "inputs of Weir-Once do not fit")
		check(s.undoFrom(r, 2, nil, "S", "SKIPS"))
		time.Sleep(time.Minute) // the ack wait of a
		if got := s.take("S", "reader", 5); got != "ac" {
			t.Errorf("the reader gets %q", got)
		}
		if seq := s.store("SKIPS"); seq != 102 {
			t.Errorf("the first message after the restore and the exchange has the sequence %d", seq)
		}
	})
}

// Nobody would repeat these messages. They arrive before, during and after the hold, through servers that lead the stream or do not.
func TestMessagesWithoutAPubAckWaitForTheEndOfAHold(t *testing.T) {
	for _, c := range []struct {
		servers  int
		isKilled bool
	}{{1, false}, {3, false}, {3, true}} {
		simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
			s.create("S", fmt.Sprintf(`"subjects":["s.*"],"num_replicas":%d`, c.servers))
			s.publishEach("s.old", "a")
			s.saveAndPurge(r, "S")

			subjects := []string{"s.core"}
			for i := range 3 {
				name := fmt.Sprint("IN", i)
				s.create(name, fmt.Sprintf(`"republish":{"src":%q,"dest":"s.%[1]s"}`, name))
				subjects = append(subjects, name)
			}
			// The pause is shorter than a sync, so that some messages meet each step of the exchange.
			sent, pause := 0, 250*time.Microsecond
			if c.isKilled {
				pause = 100 * time.Millisecond
			}
			busy, stop := context.WithCancel(s.ctx)
			var publisher sync.WaitGroup
			publisher.Go(func() {
				for ; busy.Err() == nil; sleep(busy, pause) {
					for _, subject := range subjects {
						check(s.nc.Publish(subject, fmt.Appendf(nil, "%s %d", subject, sent)))
					}
					sent++
				}
			})

			err := s.undo(r, when("is held", func(nc *nats.Conn) {
				if c.isKilled {
					nc.Close()
				}
			}), "S")
			if (err != nil) != c.isKilled {
				t.Fatalf("the command ends with %v", err)
			}
			time.Sleep(10 * time.Millisecond)
			stop()
			publisher.Wait()
			time.Sleep(20 * time.Second)

			got := map[string][]string{}
			for _, payload := range s.payloads("S") {
				subject, number, _ := strings.Cut(payload, " ")
				got[subject] = append(got[subject], number)
			}
			var want []string
			for number := range sent {
				want = append(want, fmt.Sprint(number))
			}
			for _, subject := range subjects {
				if !slices.Equal(got[subject], want) {
					t.Errorf("%+v: of the %d messages on %s, the stream has %v", c, sent, subject, got[subject])
				}
			}
		}, weirtest.Servers(c.servers))
	}
}
