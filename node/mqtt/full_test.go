package mqtt_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/model/mqtt"
	"weir/model/stream"
	"weir/node/engine"
	"weir/node/internal/budget"
	"weir/node/replica"
	"weir/spec/gate"
	"weir/spec/ident"
	"weir/transport/mqttwire"
)

// importing returns a story in which account B, which imports feed/# from account A, has the absent sessions "large" and "collector".
func importing(t *testing.T, change func(*engine.Config)) *story {
	s := storyOn(t, 1, func(c *engine.Config) {
		configure(t, c, parseOptions([]string{"users"}))
		change(c)
	})
	s.play("large connect keep user=b", "large sub t qos=1", "large drop", "collector connect keep user=b", "collector sub a/feed/# qos=1")
	s.play("collector drop", "p connect v5 user=b", "far connect user=a")
	return s
}

// session describes a session of account B.
func (s *story) session(clientID string) mqtt.SessionInfo {
	for _, table := range s.servers[0].sessionTables() {
		if info, found := table.Describe(clientID); found {
			return info
		}
	}
	return mqtt.SessionInfo{}
}

func TestAnImportTakesOnlyItsOwnRoomFromTheLargestSession(t *testing.T) {
	const imports = 10
	for name, limit := range map[string]func(*story){ // order-free: independent cases
		"server": func(*story) {},
		"stream": func(s *story) {
			s.play("n nats user=b", `n send PUB $JS.API.STREAM.UPDATE.$MQTT_weir _INBOX.1|{"name":"$MQTT_weir","subjects":["$MQTT.weir.>"],"max_bytes":100000}`)
		},
	} {
		s := importing(t, func(c *engine.Config) { c.JetStream.Limits.ServerMaxStore = 200_000 })
		limit(s)
		if got := s.play(slices.Repeat([]string{"p pub t x1000 qos=1"}, 200)...); !strings.Contains(got, "QuotaExceeded") {
			t.Fatalf("%s: nothing is refused", name)
		}
		kept := s.session("large")

		for range imports {
			if got := s.play("&far pub feed/x x400 qos=1", "p pub t x1000 qos=1"); !strings.Contains(got, "QuotaExceeded") {
				t.Fatalf("%s: a publish has taken the room of an import: %s", name, got)
			}
		}
		lost, got := s.session("large").Dropped, s.session("collector").Queued
		if kept.Dropped != 0 || got != imports || lost > imports/2 {
			t.Errorf("%s: %d are dropped for publishes and %d for imports, of which %d are queued", name, kept.Dropped, lost, got)
		}
	}
}

// flood has a device publish so many small messages.
func (s *story) flood(name, topic string, count int, properties mqttwire.Properties) {
	packets := make([]mqttwire.Packet, 500)
	for i := range packets {
		packets[i] = mqttwire.Packet{Type: mqttwire.PUBLISH, QoS: 1, ID: uint16(i + 1), Topic: []byte(topic), Properties: properties}
	}
	for range count / len(packets) {
		s.devices[name].send(packets...)
		s.wait(5 * time.Millisecond)
		s.devices[name].got = nil
	}
}

func TestQueuesStayWithinAMemoryLimit(t *testing.T) {
	gate.Only(t, "sends many messages")

	const memory = 32 << 20
	refusedFrom := int(budget.Budget(memory).Part(budget.MQTTQueues) / mqtt.BytesPerMessage)
	most := int(budget.Budget(memory).Part(budget.MQTTQueuesAtMost) / mqtt.BytesPerMessage)
	s := importing(t, func(c *engine.Config) { c.MemoryBytes = memory })

	// Messages that expire make room again, even behind one that does not.
	s.play("p pub t lasting qos=1")
	s.flood("p", "t", refusedFrom+5000, mqttwire.Properties{}.AppendInt(mqttwire.MessageExpiryInterval, 10))
	if got := s.play("wait 12s", "p ping", "p pub t late qos=1"); strings.Contains(got, "QuotaExceeded") || s.session("large").Queued != 2 {
		t.Fatalf("%d messages are queued after the expiry: %s", s.session("large").Queued, got)
	}

	s.flood("p", "t", refusedFrom+5000, nil)
	if large := s.session("large"); large.Dropped != 0 || large.Queued > refusedFrom || large.Queued < refusedFrom*9/10 {
		t.Fatalf("the session has %d messages and has lost %d; want about %d and none", large.Queued, large.Dropped, refusedFrom)
	}
	if got := s.play("p pub a/feed/x short qos=1"); strings.Contains(got, "QuotaExceeded") {
		t.Errorf("a publish for a short queue is refused: %s", got)
	}

	const imports = 45_000
	s.flood("far", "feed/x", imports, nil)
	large, collector := s.session("large"), s.session("collector")
	if sum := large.Queued + collector.Queued; collector.Queued != imports+1 || sum > most || sum < most*9/10 {
		t.Errorf("the queues have %d and %d messages, want all %d imports and about %d in all", large.Queued, collector.Queued, imports, most)
	}

	// The memory is used up, so a device that is closed again and again lengthens the queue by a few wills at most.
	const wills = 50
	s.play(slices.Repeat([]string{"dying connect user=b will=t:gone qos=1", "dying drop"}, wills)...)
	after := s.session("large")
	if queued, dropped := after.Queued-large.Queued, int(after.Dropped-large.Dropped); queued > wills/2 || queued+dropped != wills {
		t.Errorf("%d of %d wills are queued, and %d are dropped", queued, wills, dropped)
	}
}

func TestRemovingMaxQueuedReachesAbsentSessions(t *testing.T) {
	s := storyOn(t, 1, func(c *engine.Config) { c.MQTT.MaxQueued, c.MQTT.MaxAckPending = 2, 10 })
	s.play("s connect keep", "s sub t qos=1", "s drop")
	s.servers[0].config.MQTT.MaxQueued = 0
	s.play("kill L", "start L", "wait 1s", "p connect")
	for i := range 5 {
		s.play(fmt.Sprint("p pub t qos=1 ", i))
	}
	if s.queued() != 5 {
		t.Errorf("the session keeps %d of 5 messages", s.queued())
	}
}

func (s *server) sessionTables() (tables []*mqtt.Table) {
	s.node.Engine().EachReplica(func(_ ident.Group, r *replica.Replica) {
		if machine, ok := r.Machine().(*stream.Machine); ok && machine.MQTT() != nil {
			tables = append(tables, machine.MQTT())
		}
	})
	return tables
}

// Each account has a session that never returns. Together they must leave room for a third party, and so must messages that cannot be refused.
func TestTheQueuesOfAllAccountsLeaveStorageFree(t *testing.T) {
	const limit = 200_000
	s := importing(t, func(c *engine.Config) { c.JetStream.Limits.ServerMaxStore = limit })
	stored := func() (bytes int64) {
		for _, table := range s.servers[0].sessionTables() {
			bytes += table.QueueStorage()
		}
		return bytes
	}

	s.play("laptop connect keep user=a", "laptop sub t qos=1", "laptop drop", "q connect v5 user=a")
	s.play(slices.Repeat([]string{"p pub t x1000 qos=1"}, 110)...)
	s.play(slices.Repeat([]string{"q pub t x1000 qos=1"}, 60)...)
	if got := stored(); got < limit/2 || got > limit*2/3 {
		t.Errorf("two abandoned sessions hold %d of %d bytes, want about five eighths", got, limit)
	}

	s.play(slices.Repeat([]string{"far pub feed/x x2000 qos=1"}, 60)...)
	if got := stored(); got < limit*3/4 || got > limit*7/8+2100 {
		t.Errorf("with imports the sessions hold %d of %d bytes, want about seven eighths", got, limit)
	}
}

// Another stream leaves so little storage that a queue is above its ceiling. Imports that only pass through must not wear that queue down.
func TestImportsTakeNothingFromAQueueThatDoesNotGrow(t *testing.T) {
	s := importing(t, func(c *engine.Config) { c.JetStream.Limits.ServerMaxStore = 200_000 })
	s.play("collector connect user=b", "collector sub a/feed/#")
	s.play(slices.Repeat([]string{"p pub t x1000 qos=1"}, 90)...)
	s.play("n nats user=a", `n send PUB $JS.API.STREAM.CREATE.D _INBOX.1|{"name":"D"}`, "n send PUB D|"+strings.Repeat("y", 100_000))

	got := s.play(slices.Repeat([]string{"far pub feed/x x1000 qos=1", "wait 200ms"}, 20)...)
	if arrived, lost := strings.Count(got, "collector < PUBLISH"), s.session("large").Dropped; arrived != 20 || lost > 2 {
		t.Errorf("%d of 20 imports arrive, and the offline session loses %d messages", arrived, lost)
	}
}
