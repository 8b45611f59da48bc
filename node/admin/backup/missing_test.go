package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/model/archive"
	"weir/model/jsapi"
	"weir/node/admin/connect"
	"weir/node/admin/importer"
	"weir/node/admin/points"
	"weir/sim/weirtest"
)

// lineWatcher calls a function with each line that a command prints.
type lineWatcher func(line string)

func (w lineWatcher) Write(line []byte) (int, error) {
	w(string(line))
	return len(line), nil
}

// undo gives streams the messages of the first point back, over a connection of its own. at, unless it is nil, sees each line.
func (s *site) undo(r *points.Repository, at func(line string, nc *nats.Conn), streams ...string) error {
	return s.undoFrom(r, 1, at, streams...)
}

// undoFrom is undo for any point.
func (s *site) undoFrom(r *points.Repository, point uint64, at func(line string, nc *nats.Conn), streams ...string) error {
	nc := s.Connect()
	defer nc.Close()
	out := &Output{Writer: lineWatcher(func(line string) {
		s.log.WriteString(line)
		if at != nil {
			at(line, nc)
		}
	})}
	m := Missing{
		Selection: Selection{Repository: r, Number: point, Streams: streams, Out: out}, Server: importer.NewClient(&connect.Conn{Conn: nc}),
		Confirm: func() error { return nil },
	}
	return m.Run(s.ctx)
}

// publishEach publishes each letter to a subject.
func (s *site) publishEach(subject, letters string) {
	for _, letter := range letters {
		must(s.js().Publish(s.ctx, subject, []byte(string(letter))))
	}
}

func (s *site) saveAndPurge(r *points.Repository, streams ...string) {
	check(s.backup(r, 0))
	for _, name := range streams {
		check(s.call("STREAM.PURGE."+name, `{}`))
	}
}

func (s *site) wantLetters(t *testing.T, stream, want string) {
	t.Helper()
	if got := strings.Join(s.payloads(stream), ""); got != want {
		t.Errorf("%s has %q, want %q", stream, got, want)
	}
}

// take fetches and acknowledges up to count messages of a consumer, which it creates if necessary.
func (s *site) take(stream, name string, count int) (letters string) {
	c := must(s.js().CreateConsumer(s.ctx, stream, jetstream.ConsumerConfig{Durable: name}))
	for m := range must(c.Fetch(count, jetstream.FetchMaxWait(time.Second))).Messages() {
		letters += string(m.Data())
		check(m.DoubleAck(s.ctx))
	}
	return letters
}

func (s *site) described(stream string) string {
	var d description
	s.read(stream, d.message)
	return d.String()
}

func (s *site) configJSON(stream string) string {
	return string(must(streamInfo(s.ctx, s.client, stream)).Config.AppendJSON(nil))
}

func TestMissingMessagesReturnAndTheRestStays(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		s.create("IN", `"subjects":["in"],"retention":"interest"`)
		s.create("S", `"subjects":["s.*"],"num_replicas":3,"max_age":3600000000000,"allow_rollup_hdrs":true,"sources":[{"name":"IN"}]`)
		s.create("MIRROR", `"mirror":{"name":"S"}`)
		s.create("COPY", `"sources":[{"name":"S"}]`)
		s.publishEach("s.x", "abc")
		s.publishEach("in", "d")
		time.Sleep(5 * time.Second)
		s.take("S", "done", 4)
		s.take("S", "behind", 1)
		before := s.described("S")
		s.saveAndPurge(r, "S")
		s.publishEach("s.x", "e")
		s.take("S", "done", 1)
		s.take("S", "young", 1)
		slow := must(must(s.js().CreateConsumer(s.ctx, "S", jetstream.ConsumerConfig{Durable: "slow"})).Next())
		want, config := before+s.described("S"), s.configJSON("S")

		check(s.undo(r, func(line string, _ *nats.Conn) {
			if strings.Contains(line, "is held") {
				s.publishEach("in", "f")
				check(slow.Ack())
				time.Sleep(time.Second)
			}
		}, "S"))
		s.expect(t, "S: 4 messages of point 1 return", "3  s.x", "the consumer behind goes back")
		if got := s.described("S"); !strings.HasPrefix(got, want) {
			t.Errorf("the stream has\n%s, want\n%s", got, want)
		}
		if got := s.configJSON("S"); got != config {
			t.Errorf("the configuration is %s, want %s", got, config)
		}

		time.Sleep(10 * time.Second)
		s.publishEach("s.x", "g")
		time.Sleep(10 * time.Second)
		for _, stream := range []string{"S", "MIRROR", "COPY"} {
			s.wantLetters(t, stream, "abcdefg")
		}
		for name, want := range map[string]string{"done": "fg", "behind": "bcdefg", "young": "fg"} {
			if got := s.take("S", name, 10); got != want {
				t.Errorf("%s gets %q, want %q", name, got, want)
			}
		}
		if info := must(s.js().Consumer(s.ctx, "S", "slow")).CachedInfo(); info.NumAckPending > 0 {
			t.Error("an ack during the hold is lost")
		}
		check(s.undo(r, nil, "S"))
		s.expect(t, "S: 0 messages of point 1 return")
	}, weirtest.Servers(3))
}

// The command is killed after each of its steps in turn, beside a publisher, a worker and an application that declares the stream.
func TestAnInterruptedUndoLosesNothing(t *testing.T) {
	for _, servers := range []int{1, 3} {
		for _, step := range []string{"point 2 of", "is held", "point 3 of", "messages back"} {
			t.Run(fmt.Sprint(servers, " ", step), func(t *testing.T) {
				simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
					interruptUndo(t, s, r, servers, step)
				}, weirtest.Servers(servers))
			})
		}
	}
}

func interruptUndo(t *testing.T, s *site, r *points.Repository, replicas int, step string) {
	js, config := s.js(), jetstream.StreamConfig{Name: "S", Replicas: replicas, Retention: jetstream.WorkQueuePolicy}
	worker := must(must(js.CreateStream(s.ctx, config)).CreateConsumer(s.ctx, jetstream.ConsumerConfig{Durable: "C"}))
	s.publishEach("S", "abc")
	s.saveAndPurge(r, "S")

	var mutex sync.Mutex
	want, got := []string{"a", "b", "c"}, map[string]bool{}
	defer must(worker.Consume(func(m jetstream.Msg) {
		mutex.Lock()
		got[string(m.Data())] = true
		mutex.Unlock()
		_ = m.Ack()
	})).Stop()
	ctx, stop := context.WithCancel(s.ctx)
	var clients sync.WaitGroup
	clients.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			if _, err := js.Publish(ctx, "S", fmt.Append(nil, i)); err == nil {
				want = append(want, fmt.Sprint(i))
			}
			time.Sleep(5 * time.Millisecond)
		}
	})
	clients.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(2 * time.Millisecond) {
			if _, err := js.Stream(ctx, "S"); errors.Is(err, jetstream.ErrStreamNotFound) {
				t.Error("the name is free")
			}
		}
	})

	_ = s.undo(r, func(line string, nc *nats.Conn) {
		if strings.Contains(line, step) {
			nc.Close()
			must(js.CreateStream(s.ctx, config))
			must(js.UpdateStream(s.ctx, must(js.Stream(s.ctx, "S")).CachedInfo().Config))
		}
	}, "S")
	check(s.undo(r, nil, "S"))
	time.Sleep(50 * time.Millisecond)
	stop()
	clients.Wait()
	s.publishEach("S", "z")
	time.Sleep(time.Second)

	mutex.Lock()
	lost := slices.DeleteFunc(append(want, "z"), func(job string) bool { return got[job] })
	mutex.Unlock()
	if len(lost) > 0 {
		t.Errorf("the worker has not got %q", lost)
	}
	check(s.undo(r, nil, "S"))
	s.expect(t, "S: has got the messages of point 1 back already")
}

func TestAHoldEndsWithItsCommand(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		s.create("S", `"max_age":3600000000000`)
		s.publishEach("S", "a")
		s.saveAndPurge(r, "S")
		s.publishEach("S", "b")
		check(s.call("CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit"}}`))
		config := s.configJSON("S")

		for _, interrupt := range []func(*nats.Conn){(*nats.Conn).Close, func(*nats.Conn) { s.PowerCut() }} {
			err := s.undo(r, func(line string, nc *nats.Conn) {
				if !strings.Contains(line, "is held") {
					return
				}
				_, published := s.js().Publish(s.ctx, "S", nil)
				for what, err := range map[string]error{
					"publish": published, "update": s.call("STREAM.UPDATE.S", `{"name":"S"}`), "deletion": s.call("CONSUMER.DELETE.S.C", `{}`),
					"creation": s.call("CONSUMER.CREATE.S.D", `{"stream_name":"S","config":{"durable_name":"D"}}`),
				} {
					if err == nil {
						t.Errorf("a held stream has taken a %s", what)
					}
				}
				if m, err := s.nc.Request("$JS.API.CONSUMER.MSG.NEXT.S.C", []byte(`{"expires":500000000}`), time.Second); err == nil && len(m.Data) > 0 {
					t.Error("a held stream has delivered")
				}
				if saved := s.read("S", func(*archive.Message) {}).Config; strings.Contains(string(saved), `"sealed":true`) {
					t.Errorf("a backup has %s", saved)
				}
				interrupt(nc)
			}, "S")
			if err == nil {
				t.Fatal("the command has not noticed")
			}
			time.Sleep(10 * time.Second)
			s.publishEach("S", "c")
		}
		if got := s.configJSON("S"); got != config {
			t.Errorf("the configuration is %s, want %s", got, config)
		}
		if got := s.take("S", "C", 5); got != "bcc" {
			t.Errorf("the consumer gets %q", got)
		}
	})
}

func TestAnExchangeNeedsATicketAndAllMessages(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		s.create("S", `"storage":"memory"`)
		s.create("OTHER", `"storage":"memory"`)
		check(s.backup(r, 0))
		s.publishEach("S", "a")

		request := jsapi.ExchangeRequest{Ticket: must(s.client.Ticket(s.ctx, "OTHER")).Ticket, Label: "a:b"}
		if _, err := s.client.Exchange(s.ctx, "S", request); !importer.Refused(err, jsapi.CodeStreamRestore) {
			t.Errorf("with the ticket of another stream: %v", err)
		}

		request.Ticket = must(s.client.Ticket(s.ctx, "S")).Ticket
		old := s.restorer(r, 1, "")
		err := old.upload(s.ctx, must(old.open(s.ctx, must(r.Point(s.ctx, 1)).Stream("S"), nil)), must(s.client.Exchange(s.ctx, "S", request)))
		if err == nil || !strings.Contains(err.Error(), "the archive ends at sequence 0") {
			t.Errorf("with an old archive: %v", err)
		}
		time.Sleep(time.Second)
		s.publishEach("S", "b")
		s.wantLetters(t, "S", "ab")
	})
}

func TestWhatStaysAway(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		s.create("OLD", `"max_msgs":3`)
		s.create("NEW", `"max_msgs":3,"discard":"new"`)
		s.create("PART", `"subjects":["PART.*"],"max_msgs":3`)
		s.create("AGED", `"max_age":60000000000`)
		s.create("ROLLED", `"subjects":["ROLLED.*"],"allow_rollup_hdrs":true`)
		s.create("ERASED", `"subjects":["ERASED.*"]`)
		s.create("ANEW", `"storage":"file"`)
		a := newApplication(s)
		keys, objects := must(s.js().KeyValue(s.ctx, "live")), must(s.js().ObjectStore(s.ctx, "live"))
		const kept, changed, deleted = "n0", "n1", "n2"
		for _, name := range []string{kept, changed, deleted} {
			must(keys.PutString(s.ctx, name, "old"))
			must(objects.PutString(s.ctx, name, "old"))
		}
		for _, subject := range []string{"OLD", "NEW", "AGED", "ANEW"} {
			s.publishEach(subject, "abc")
		}
		for _, stream := range []string{"PART", "ROLLED", "ERASED"} {
			s.publishEach(stream+".x", "a")
			s.publishEach(stream+".y", "bc")
		}

		s.saveAndPurge(r, "OLD", "NEW", "AGED", "ROLLED", "KV_live")
		check(objects.Delete(s.ctx, deleted))
		check(s.call("STREAM.PURGE.OBJ_live", `{"keep":1}`))
		check(s.call("STREAM.PURGE.PART", `{"filter":"PART.y"}`))
		check(s.call("STREAM.PURGE.ERASED", `{"filter":"ERASED.y"}`))
		check(s.backup(r, 0))
		check(s.call("STREAM.MSG.DELETE.ERASED", `{"seq":1}`))
		check(s.js().DeleteStream(s.ctx, "ANEW"))
		s.create("ANEW", `"storage":"file"`)
		time.Sleep(time.Minute)
		for _, subject := range []string{"OLD", "NEW", "AGED", "PART.x", "ANEW"} {
			s.publishEach(subject, "d")
		}
		must(s.js().PublishMsg(s.ctx, &nats.Msg{Subject: "ROLLED.y", Data: []byte("d"), Header: nats.Header{"Nats-Rollup": {"sub"}}}))
		must(keys.PutString(s.ctx, changed, "new"))
		check(keys.Delete(s.ctx, deleted))
		must(objects.PutString(s.ctx, changed, "new"))

		for stream, why := range map[string]string{"NEW": "its max_msgs is 3", "PART": "its max_msgs is 3", "ANEW": "created anew"} {
			if err := s.undo(r, nil, stream, "OLD"); err == nil || !strings.Contains(err.Error(), why) {
				t.Errorf("%s: %v", stream, err)
			}
		}
		s.wantLetters(t, "OLD", "d")
		check(s.undo(r, nil, "OLD", "AGED", "ROLLED", "ERASED", "KV_live", "OBJ_live"))
		s.expect(t, "OBJ_live: 2 messages of point 1 return", "OBJ_live: 2 messages stay away, because they are chunks of no object")
		for stream, want := range map[string]string{"OLD": "bcd", "NEW": "d", "PART": "ad", "AGED": "d", "ROLLED": "ad", "ERASED": "bc"} {
			s.wantLetters(t, stream, want)
		}
		a.want.Keys = map[string]string{kept: "old", changed: "new"}
		a.want.Objects = a.want.Keys
		a.compare(t)
	})
}

func TestAQueueThatHasForgottenAnEarlierUndoWarns(t *testing.T) {
	const warning = "remembers only its last --missing"
	for retention, warns := range map[string]bool{"workqueue": true, "interest": true, "limits": false} {
		t.Run(retention, func(t *testing.T) {
			simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
				s.create("S", `"subjects":["s"],"retention":"`+retention+`"`)
				s.take("S", "worker", 1)
				for _, letter := range []string{"a", "b"} {
					s.publishEach("s", letter)
					s.saveAndPurge(r, "S")
				}

				check(s.undoFrom(r, 1, nil, "S"))
				if strings.Contains(s.log.String(), warning) {
					t.Error("the first undo has a warning")
				}
				s.take("S", "worker", 1)
				check(s.undoFrom(r, 2, nil, "S"))
				check(s.call("STREAM.PURGE.S", `{}`))

				s.log.Reset()
				check(s.undoFrom(r, 1, nil, "S"))
				beforeQuestion, _, _ := strings.Cut(s.log.String(), "publishers are refused")
				if !strings.Contains(beforeQuestion, "1 messages of point 1 return") || strings.Contains(beforeQuestion, warning) != warns {
					t.Errorf("before its question, the repeated undo prints\n%s", beforeQuestion)
				}
			})
		})
	}
}

func TestAPurgedOutputRemembersAllItsInputs(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		s.create("IN", `"storage":"file"`)
		s.create("OUT", `"storage":"file"`)
		work := func() {
			c := must(s.js().CreateConsumer(s.ctx, "IN", jetstream.ConsumerConfig{Durable: "C"}))
			for m := range must(c.Fetch(10, jetstream.FetchMaxWait(time.Second))).Messages() {
				must(s.js().PublishMsg(s.ctx, &nats.Msg{Subject: "OUT", Data: m.Data(), Header: nats.Header{"Weir-Once": {m.Reply()}}}))
			}
			check(s.js().DeleteConsumer(s.ctx, "IN", "C"))
		}
		s.publishEach("IN", "ab")
		work()
		s.saveAndPurge(r, "IN", "OUT")
		s.publishEach("IN", "c")
		work()
		check(s.undo(r, nil, "IN", "OUT"))
		work()
		s.wantLetters(t, "OUT", "abc")
	})
}

func TestAUserWhoLacksARightChangesNothing(t *testing.T) {
	for _, denied := range []string{"$JS.API.STREAM.DELETE.>", "$JS.API.STREAM.RESTORE.>", "$JS.SNAPSHOT.RESTORE.>", "pushed"} {
		file := filepath.Join(t.TempDir(), "weir.conf")
		check(os.WriteFile(file, fmt.Appendf(nil, `jetstream {}
			authorization { users = [{user: u, password: p, permissions: {publish: {deny: [%q]}}}, {user: all, password: p}] }
			no_auth_user: all`, denied), 0o600))
		simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
			s.create("S", `"storage":"file"`)
			if denied == "pushed" {
				check(s.call("CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C","deliver_subject":"pushed"}}`))
			}
			s.publishEach("S", "a")
			s.saveAndPurge(r, "S")

			nc := s.Connect(nats.UserInfo("u", "p"), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
			m := Missing{Selection: s.restorer(r, 1, "", "S").Selection, Server: importer.NewClient(&connect.Conn{Conn: nc})}
			m.Confirm = func() error { return errors.New("the command has asked") }
			if err := m.Run(s.ctx); err == nil || !strings.Contains(err.Error(), "a user who may") {
				t.Errorf("without %s: %v", denied, err)
			}
			s.publishEach("S", "b")
		}, weirtest.Config(file))
	}
}
