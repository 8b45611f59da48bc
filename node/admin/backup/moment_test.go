package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
	"github.com/nats-io/nats.go"

	"weir/node/admin/connect"
	"weir/node/admin/importer"
	"weir/node/admin/points"
	"weir/node/embedded"
	"weir/sim/weirtest"
)

// beforeSecondStream has a run save one stream after another, and calls act with the number of each point when its first stream is saved.
// The first stream must have changed since the point before.
func beforeSecondStream(s *site, store *memoryStore, act func(point uint64)) *Options {
	var last uint64
	store.intercept = func(verb, name string, do func() error) error {
		var point uint64
		if _, err := fmt.Sscanf(name, "data/%d", &point); err == nil && verb == "put" && strings.HasSuffix(name, ".head") && point > last {
			last = point
			act(point)
		}
		return do()
	}
	options := s.options(time.Nanosecond)
	options.Serial = true
	return options
}

func (s *site) createTwo(replicas int) {
	for _, name := range []string{"A", "B"} {
		s.create(name, fmt.Sprintf(`"num_replicas":%d`, replicas))
		s.publish(name, "before")
	}
}

func TestPointLacksWhatHappensAfterItsMoment(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
		s.createTwo(3)
		s.create("MEMORY", `"storage":"memory"`)
		s.publish("MEMORY", "before")
		check(runAndCollect(s.ctx, r, beforeSecondStream(s, store, func(uint64) {
			for _, name := range []string{"B", "MEMORY"} {
				check(s.call("STREAM.PURGE."+name, `{}`))
				s.publish(name, "after")
			}
			s.create("C", `"num_replicas":3`)
			time.Sleep(3 * time.Minute) // longer than the servers keep a moment unasked
		})))

		p := must(r.Point(s.ctx, 1))
		if p.Apart != "" || len(p.Streams) != 3 {
			t.Fatalf("%+v", p)
		}
		for _, name := range []string{"B", "MEMORY"} {
			check(errors.Join(s.call("STREAM.DELETE."+name, `{}`), s.restore(r, 1, "", name)))
			if got := s.payloads(name); !slices.Equal(got, []string{"before"}) {
				t.Errorf("%s has %q", name, got)
			}
		}
	}, weirtest.Servers(3))
}

// device connects with a persistent MQTT session, and passes on the payloads that it gets.
func (s *site) device(received chan<- string) paho.Client {
	dial := s.MQTTDialer()
	options := paho.NewClientOptions().AddBroker("tcp://" + s.MQTTAddress(0)).SetClientID("device").SetCleanSession(false).SetAutoReconnect(false)
	options.SetCustomOpenConnectionFn(func(u *url.URL, _ paho.ClientOptions) (net.Conn, error) { return dial(u.Host) })
	options.SetDefaultPublishHandler(func(_ paho.Client, m paho.Message) { received <- string(m.Payload()) })
	client := paho.NewClient(options)
	complete(client.Connect())
	return client
}

func complete(token paho.Token) {
	token.Wait()
	check(token.Error())
}

func TestMQTTQueueIsSavedAsOfTheMoment(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
		received := make(chan string, 10)
		s.create("$FIRST", `"subjects":["first"]`) // it sorts before the stream of the sessions
		device := s.device(received)
		complete(device.Subscribe("orders", 1, nil))
		device.Disconnect(1000)
		s.publish("$MQTT.msgs.orders", "order")

		check(runAndCollect(s.ctx, r, beforeSecondStream(s, store, func(uint64) {
			defer s.device(received).Disconnect(1000)
			<-received
			time.Sleep(time.Second) // for its acknowledgement
		})))

		target := newSite(t, weirtest.Start(t))
		check(target.restore(r, 1, ""))
		defer target.device(received).Disconnect(1000)
		select {
		case <-received:
		case <-time.After(time.Minute):
			t.Error("the restored session lacks the order")
		}
	})
}

// withoutMoments is a connection that renames the request for a moment, so that the server answers as nats-server does.
type withoutMoments struct{ net.Conn }

func (c *withoutMoments) Dial(network, address string) (_ net.Conn, err error) {
	c.Conn, err = net.Dial(network, address)
	return c, err
}

func (c *withoutMoments) Write(data []byte) (int, error) {
	return c.Conn.Write(bytes.ReplaceAll(data, []byte(`"weir_moment"`), []byte(`"none_moment"`)))
}

func TestRunSucceedsAtAServerWithoutMoments(t *testing.T) {
	server := must(embedded.Start(t.Context(), embedded.Options{StoreDir: t.TempDir(), Config: `listen: "127.0.0.1:-1"`}))
	defer func() { check(server.Shutdown()) }()
	s := &site{ctx: t.Context(), nc: must(nats.Connect(server.ClientURL(), nats.Timeout(time.Minute), nats.SetCustomDialer(&withoutMoments{})))}
	defer s.nc.Close()
	s.client = importer.NewClient(&connect.Conn{Conn: s.nc})
	s.createTwo(1)

	r := must(points.Create(s.ctx, newStore(), nil))
	check(s.backup(r, 0))
	s.expect(t, "point 1 is not of one moment: its streams have no common moment")
	if got := must(r.Numbers(s.ctx)); len(got) != 1 {
		t.Errorf("the points are %v", got)
	}
}

func TestPointKeepsItsMomentDuringAnErasure(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
		s.createTwo(3)
		check(runAndCollect(s.ctx, r, beforeSecondStream(s, store, func(uint64) {
			check(s.call("STREAM.MSG.DELETE.B", `{"seq":1}`))
			time.Sleep(time.Second)
		})))
		if apart := must(r.Point(s.ctx, 1)).Apart; apart != "" {
			t.Errorf("the point is not of one moment: %s", apart)
		}
		check(s.restorer(r, 1, "").Verify(s.ctx))
	}, weirtest.Servers(3))
}

func TestPointThatLosesItsMomentSaysSoAndAnotherFollows(t *testing.T) {
	for name, spoil := range map[string]func(*site){
		"new leader": func(s *site) { check(s.call("STREAM.LEADER.STEPDOWN.B", `{}`)) },
		"deletion":   func(s *site) { check(s.call("STREAM.DELETE.B", `{}`)) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
				s.createTwo(3)
				options := beforeSecondStream(s, store, func(point uint64) {
					if point == 1 {
						spoil(s)
					}
				})
				options.Keep = 0
				check(runAndCollect(s.ctx, r, options))
				cause := map[string]string{"new leader": "got a new leader", "deletion": "has deleted it"}[name]
				s.expect(t, "point 1 is not of one moment: B is not saved", cause, "point 2 of")

				if apart := must(r.Point(s.ctx, 2)).Apart; apart != "" {
					t.Errorf("the second point is not of one moment either: %s", apart)
				}
				check(s.restorer(r, 1, "").Verify(s.ctx))
				s.expect(t, "point 1 is not of one moment")
			}, weirtest.Servers(3))
		})
	}
}

func TestContinuousBackupFailsWhenTwoPointsLoseTheirMoment(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
		s.createTwo(3)
		schedule := Schedule{Every: time.Hour, Open: func(context.Context) (*points.Repository, error) { return r, nil }}
		schedule.Options = *beforeSecondStream(s, store, func(uint64) {
			s.publish("A", "for the next point")
			check(s.call("STREAM.LEADER.STEPDOWN.B", `{}`))
		})
		ctx, cancel := context.WithTimeout(s.ctx, time.Minute)
		defer cancel()
		check(schedule.Run(ctx))

		s.expect(t, "point 1 is not of one moment", "point 2 is not of one moment", "FAILED")
		if got := must(r.Numbers(s.ctx)); !slices.Equal(got, []uint64{1, 2}) {
			t.Errorf("the points are %v", got)
		}
	}, weirtest.Servers(3))
}

func TestRemovalsDuringEveryPointFailNoRun(t *testing.T) {
	deleteStream := func(s *site, point uint64) { check(s.call(fmt.Sprint("STREAM.DELETE.T", point), `{}`)) }
	for name, test := range map[string]struct {
		remove func(s *site, point uint64)
		want   error
	}{
		"deletion of an origin": {remove: deleteStream},
		"deletion and a new stream of that name": {remove: func(s *site, point uint64) {
			deleteStream(s, point)
			s.create(fmt.Sprint("T", point), `"num_replicas":3`)
		}},
		"deletion and a new leader": {want: errMomentLost, remove: func(s *site, point uint64) {
			deleteStream(s, point)
			check(s.call("STREAM.LEADER.STEPDOWN.B", `{}`))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
				s.createTwo(3)
				s.create("T1", `"num_replicas":3`)
				s.create("T2", `"num_replicas":3`)
				s.create("U", `"sources":[{"name":"T1"},{"name":"T2"}]`)
				err := runAndCollect(s.ctx, r, beforeSecondStream(s, store, func(point uint64) {
					s.publish("A", "for the next point")
					test.remove(s, point)
				}))

				if !errors.Is(err, test.want) {
					t.Errorf("got %v, want %v", err, test.want)
				}
				s.expect(t, "point 1 is not of one moment", "point 2 is not of one moment")
				if got := must(r.Numbers(s.ctx)); !slices.Equal(got, []uint64{1, 2}) {
					t.Errorf("the points are %v", got)
				}
			}, weirtest.Servers(3))
		})
	}
}

func TestStreamThatReturnsAfterTheMomentFailsNoRun(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
		s.createTwo(3)
		s.create("C", `"num_replicas":3`)
		check(s.backup(r, 0))
		check(s.call("STREAM.DELETE.B", `{}`))
		s.publish("A", "for the next point")

		// Each point knows the name of the new stream from the point before.
		check(runAndCollect(s.ctx, r, beforeSecondStream(s, store, func(point uint64) {
			s.publish("A", "for the next point")
			if point == 2 {
				s.create("B", `"num_replicas":3`)
			} else {
				check(s.call("STREAM.DELETE.C", `{}`))
			}
		})))
		s.expect(t, "point 2 is not of one moment: B is not saved as it was when the point began, because a client has deleted it")
	}, weirtest.Servers(3))
}

func TestCopyOfALateQueueIsLateToo(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
		s.create("A", `"num_replicas":1`)
		s.create("JOBS", `"num_replicas":3,"retention":"workqueue"`)
		s.publish("JOBS", "job")
		s.create("SINK", `"num_replicas":3`)
		options := beforeSecondStream(s, store, func(point uint64) {
			if point == 1 {
				check(s.call("STREAM.UPDATE.SINK", `{"name":"SINK","num_replicas":3,"sources":[{"name":"JOBS"}]}`))
				time.Sleep(5 * time.Second)
				check(s.call("STREAM.LEADER.STEPDOWN.JOBS", `{}`))
			}
		})
		options.Keep = 0
		check(runAndCollect(s.ctx, r, options))

		if p := must(r.Point(s.ctx, 1)); p.Stream("JOBS").Messages != 0 || p.Stream("SINK").Messages != 1 {
			t.Errorf("the job has not moved from JOBS to SINK: %+v", p)
		}
	}, weirtest.Servers(3))
}

func TestSeveralCommandsEachKeepAMoment(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, _ *points.Repository) {
		for i := range 6 {
			s.create(fmt.Sprint("S", i), `"num_replicas":3`)
		}
		var commands sync.WaitGroup
		for range 3 {
			commands.Go(func() {
				store := newStore()
				r := must(points.Create(s.ctx, store, nil))
				store.intercept = func(_, _ string, do func() error) error {
					time.Sleep(time.Second) // so that the runs overlap
					return do()
				}
				var log strings.Builder
				err := runAndCollect(s.ctx, r, &Options{Server: s.client, Out: &Output{Writer: &log}, Serial: true})
				if err != nil || strings.Contains(log.String(), "not of one moment") {
					t.Errorf("%v: %s", err, &log)
				}
			})
		}
		commands.Wait()
	}, weirtest.Servers(3))
}
