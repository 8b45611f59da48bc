package mqtt_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/model/stream"
	"weir/node/engine"
	"weir/spec/gate"
)

// ample is a max_queued that no test reaches. It only lets absent sessions pay for storage.
const ample = 1_000_000

// With max_queued, an absent session leaves room on whichever server has the lowest limit, leader or follower.
func TestAnAbsentSessionFillsNoServer(t *testing.T) {
	const limit, published = 64_000, 40
	for _, small := range []string{"n1", "n2", "n3"} {
		s := storyOn(t, 3, func(c *engine.Config) {
			c.MQTT.MaxQueued = ample
			if c.ServerName == small {
				c.JetStream.Limits.ServerMaxStore = limit
			}
		})

		for _, line := range []string{"s connect keep", "wait 2s", "s sub t qos=1", "s drop", "p connect"} {
			s.run(line)
		}
		for range published {
			s.run("p pub t x3000 qos=1")
		}
		s.wait(time.Second)

		stored := s.leader().sessionStream().Machine().(*stream.Machine).Bytes()
		if acks := strings.Count(s.out.String(), "p < PUBACK"); acks != published || stored > limit*15/16 || stored < limit*3/4 {
			t.Errorf("with the limit on %s, %d of %d messages are accepted and %d bytes stored", small, acks, published, stored)
		}
	}
}

func storyOn(t *testing.T, servers int, change func(*engine.Config)) *story {
	s := &story{cluster: newCluster(t, servers, change), devices: map[string]*device{}, natives: map[string]*native{}}
	s.named = map[string]*server{"L": s.servers[0]}
	return s
}

// play runs lines, and returns what the clients get meanwhile.
func (s *story) play(lines ...string) string {
	s.out.Reset()
	for _, line := range lines {
		s.run(line)
	}
	return s.out.String()
}

func TestAWillBeyondMaxBytesDisplacesNothing(t *testing.T) {
	const config = `$MQTT_weir _INBOX.1|{"name":"$MQTT_weir","subjects":["$MQTT.weir.>"],"max_bytes":1000`
	s := storyOn(t, 1, func(*engine.Config) {})
	s.play("n nats", "n send SUB _INBOX.1 1", "n send PUB $JS.API.STREAM.CREATE."+config+"}")
	s.play("p connect will=state:x500 retain", "p pub setting x800 qos=1 retain", "p drop")

	got := s.play("n send PUB $JS.API.STREAM.UPDATE."+config+`,"description":"edited"}`, "s connect", "s sub #")
	for _, want := range []string{"_INBOX.1 ok", "PUBLISH setting", "PUBLISH state"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing from:\n%s", want, got)
		}
	}
}

// At the limit of a server, account B fills the storage with a fleet of small sessions. Account A has one larger session.
func TestAnAccountPaysForItsOwnGrowth(t *testing.T) {
	const limit, fleet = 64_000, 130
	s := storyOn(t, 1, func(c *engine.Config) {
		configure(t, c, parseOptions([]string{"users"}))
		c.JetStream.Limits.ServerMaxStore, c.MQTT.MaxQueued = limit, ample
	})
	s.play("s connect keep user=a", "s sub t qos=1", "s drop", "p connect user=a", "p pub t x20000 qos=1", "q connect user=b")

	for i := range fleet {
		got := s.play(fmt.Sprint("d connect keep user=b id=", i), fmt.Sprint("d sub qos=1 ", i), "d drop", fmt.Sprint("q pub ", i, " x500 qos=1"))
		if !strings.Contains(got, "q < PUBACK") {
			t.Fatalf("message %d is refused:\n%s", i, got)
		}
	}
	if !strings.Contains(s.play("s connect keep user=a"), "PUBLISH") {
		t.Error("account A has lost its message")
	}
}

func (s *story) queued() int {
	return s.leader().sessionStream().Machine().(*stream.Machine).MQTT().Stats().Queued
}

func TestAnotherStreamEvictsNothing(t *testing.T) {
	gate.Only(t, "moves a lot of data")

	const waiting, limit = 40, 200_000
	ofServer := func(c *engine.Config) { c.JetStream.Limits.ServerMaxStore = limit }
	for name, c := range map[string]struct {
		servers, bytes int
		change         func(*engine.Config)
		disk           int64
		// live has a connected client get messages meanwhile. They come and go, which is no growth.
		live bool
	}{
		"server":       {servers: 1, bytes: 1000, change: ofServer},
		"followers":    {servers: 3, bytes: 1000, change: ofServer},
		"account":      {servers: 1, bytes: 1000, change: func(c *engine.Config) { c.JetStream.Limits.Account.MaxStore = limit }},
		"live traffic": {servers: 1, bytes: 1000, change: ofServer, live: true},
		"disk":         {servers: 1, bytes: 250_000, change: func(c *engine.Config) { c.JetStream.Limits.ServerMaxStore = 100 << 30 }, disk: 64 << 20},
	} {
		s := storyOn(t, c.servers, func(config *engine.Config) {
			config.MQTT.MaxQueued = ample
			c.change(config)
		})
		s.servers[0].disk.SetCapacity(c.disk)
		s.play("s connect keep", "wait 2s", "s sub t qos=1", "s drop", "p connect v5", "live connect", "live sub u")
		s.play(slices.Repeat([]string{fmt.Sprint("p pub t qos=1 x", c.bytes)}, waiting)...)
		s.play("n nats", "n send SUB _INBOX.1 1")
		s.play(fmt.Sprintf(`n send PUB $JS.API.STREAM.CREATE.D _INBOX.1|{"name":"D","num_replicas":%d}`, c.servers), "wait 2s")

		refused := false
		for range 260 {
			refused = strings.Contains(s.play("n send PUB D _INBOX.1|"+strings.Repeat("y", c.bytes)), "error") || refused
			if c.live {
				s.play("p pub u x1000 qos=1", "wait 200ms")
			}
		}
		s.wait(20 * time.Second)

		if !refused || s.queued() != waiting {
			t.Errorf("%s: the other stream was refused: %v; the session keeps %d messages, want %d", name, refused, s.queued(), waiting)
		}
	}
}

// storyBesideStream has 40 messages queued for an absent session, and a stream D.
func storyBesideStream(t *testing.T, servers int, meanwhile ...string) *story {
	s := storyOn(t, servers, func(c *engine.Config) { c.JetStream.Limits.ServerMaxStore, c.MQTT.MaxQueued = 200_000, ample })
	s.play("wait 2s", "n nats", "n send SUB _INBOX.1 1")
	s.play(fmt.Sprintf(`n send PUB $JS.API.STREAM.CREATE.D _INBOX.1|{"name":"D","num_replicas":%d}`, servers), "wait 2s")
	s.play("s connect keep", "wait 2s", "s sub t qos=1", "s drop", "p connect v5")
	s.named["G"] = s.servers[servers-1]
	s.play(meanwhile...)
	s.play(slices.Repeat([]string{"p pub t qos=1 x1000"}, 40)...)
	return s
}

func TestDevicesThatFillAnotherStreamEvictNothing(t *testing.T) {
	s := storyBesideStream(t, 1)
	s.play(slices.Repeat([]string{"p pub D qos=1 x10000"}, 15)...)
	if s.queued() != 40 {
		t.Errorf("the session keeps %d of 40 messages", s.queued())
	}
}

// With one of these choices of leaders, a follower that returns gets the catalog and the other stream before the sessions.
func TestCatchingUpEvictsNothing(t *testing.T) {
	gate.Only(t, "sends many messages")

	for _, moved := range [][]string{{}, {"D"}, {"$MQTT_weir"}, {"D", "$MQTT_weir"}} {
		s := storyBesideStream(t, 3, "kill G", "wait 5s")
		s.play(slices.Repeat([]string{"n send PUB D _INBOX.1|" + strings.Repeat("y", 5000)}, 40)...)
		for _, name := range moved {
			s.play("n send PUB $JS.API.STREAM.LEADER.STEPDOWN."+name+" _INBOX.1|{}", "wait 2s")
		}

		s.named["F"] = s.leader()
		s.play("clog F G", "start G", "wait 2s", "unclog", "wait 5s")
		if s.queued() != 40 {
			t.Errorf("after step-downs of %v the session keeps %d of 40 messages", moved, s.queued())
		}
	}
}

func TestDiscardNewAloneTurnsEvictionOff(t *testing.T) {
	const published = 40
	s := storyOn(t, 1, func(c *engine.Config) { c.JetStream.Limits.ServerMaxStore, c.MQTT.MaxQueued = 64_000, ample })
	s.play("n nats", `n send PUB $JS.API.STREAM.CREATE.$MQTT_weir _INBOX.1|{"name":"$MQTT_weir","subjects":["$MQTT.weir.>"],"discard":"new"}`)
	s.play("s connect keep", "s sub t qos=1", "s drop", "p connect v5")

	refused := strings.Count(s.play(slices.Repeat([]string{"p pub t x3000 qos=1"}, published)...), "QuotaExceeded")
	if refused == 0 || s.queued() != published-refused {
		t.Errorf("of %d messages %d are refused and %d kept", published, refused, s.queued())
	}
}

// The disks fill up far below max_file_store. Publishing goes on after a pause, and the session keeps a part of its queue.
func TestAnAbsentSessionFillsNoDisk(t *testing.T) {
	gate.Only(t, "moves a lot of data")

	for _, c := range []struct {
		megabytes []int64
		burst     int
	}{{[]int64{48}, 32}, {[]int64{0, 48, 48}, 1}} {
		megabytes, burst := c.megabytes, slices.Repeat([]string{"&p pub t x250000 qos=1"}, c.burst)
		s := storyOn(t, len(megabytes), func(c *engine.Config) { c.JetStream.Limits.ServerMaxStore, c.MQTT.MaxQueued = 100<<30, ample })
		for i, server := range s.servers {
			server.kill()
			server.disk.SetCapacity(megabytes[i] << 20)
			s.settle()
			server.start()
			s.wait(5 * time.Second)
		}
		s.play("s connect keep", "wait 2s", "s sub t qos=1", "s drop")

		refusals := 0
		for accepted := 0; accepted < 200; {
			s.play("p connect")
			s.play(burst...)
			if acks := strings.Count(s.play("wait 500ms"), "PUBACK"); acks > 0 {
				accepted += acks
			} else if refusals++; refusals > 40 {
				t.Errorf("disks of %v MiB stay full after %d messages: %.200q", megabytes, accepted, s.logs[max(len(s.logs)-8, 0):])
				break
			}
		}

		if queued := s.queued(); queued < 20 {
			t.Errorf("on disks of %v MiB the session keeps only %d messages", megabytes, queued)
		}
	}
}
