package mqtt_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"weir/node/engine"
	"weir/node/internal/budget"
)

func TestAFullWindowThatMovesIsNotReported(t *testing.T) {
	const messages = 12
	s := storyOn(t, 1, func(c *engine.Config) { c.MQTT.MaxAckPendingBytes = 100_000 })
	s.play("s connect", "s sub t qos=1", "p connect")
	for range messages {
		s.play("p pub t x60000 qos=1")
	}
	for id := 1; id <= messages/2; id++ {
		if got := s.play(fmt.Sprint("s puback ", id), "wait 400ms", "log mqtt_window"); !strings.Contains(got, "PUBLISH") || strings.Contains(got, "Limit") {
			t.Fatalf("after ack %d: %s", id, got)
		}
	}
	if got := s.play("wait 2s", "log mqtt_window"); !strings.Contains(got, "Limit") {
		t.Errorf("the stalled window is not reported: %s", got)
	}
}

func TestAWindowThatIsFullByCountIsReportedAfterThirtySecondsWithoutAnAck(t *testing.T) {
	s := storyOn(t, 1, func(c *engine.Config) { c.MQTT.MaxAckPending = 2 })
	s.play("s connect", "s sub t qos=1", "s sub other qos=0", "p connect")
	for range 6 {
		s.play("p pub t reading qos=1")
	}
	for id := 1; id <= 2; id++ {
		got := s.play("wait 28s", "log mqtt_window", fmt.Sprint("s puback ", id))
		if !strings.Contains(got, "PUBLISH") || strings.Contains(got, "Limit") {
			t.Fatalf("at ack %d: %s", id, got)
		}
	}

	// Messages at QoS 0 need no ack, so they do not show that the client is alive.
	s.play("wait 20s", "p pub other reading qos=0", "p pub other reading qos=1")
	if got := s.play("wait 12s", "log mqtt_window"); !strings.Contains(got, `Limit mqtt_window reached for "$G > s"`) {
		t.Errorf("the stalled window is not reported: %s", got)
	}
}

func TestDepartedDevicesKeepOnlyTheirBudget(t *testing.T) {
	const memory, size = 64 << 20, 200_000
	fitting := budget.Budget(memory).Fit(budget.MQTTPending, memory)/size + 1
	s := storyOn(t, 3, func(c *engine.Config) { c.MemoryBytes = memory })
	s.play("first connect", "wait 2s")
	s.named["L"] = s.leader()
	s.named["G"] = s.servers[slices.IndexFunc(s.servers, func(other *server) bool { return other != s.leader() })]
	s.play("w connect", "w sub meter")

	// The second outage finds the budget free again.
	for outage := range 2 {
		s.play("isolate G")
		for range fitting + 3 {
			s.play("&d connect at=G", fmt.Sprintf("&d pub meter x%d", size), "d drop")
		}
		if got := strings.Count(s.play("rejoin G", "wait 2s"), "w < PUBLISH"); got != fitting {
			t.Errorf("outage %d: %d messages are delivered, want %d", outage, got, fitting)
		}
	}
	if !strings.Contains(s.play("log mqtt_departed"), "Limit") {
		t.Error("the limit is not reported")
	}
}

func TestDepartedDevicesLoseNothingToASlowSync(t *testing.T) {
	const memory, size = 64 << 20, 200_000
	devices := budget.Budget(memory).Fit(budget.MQTTPending, memory)/size + 4
	s := storyOn(t, 1, func(c *engine.Config) { c.MemoryBytes = memory })
	s.play("w connect", "w sub meter", "stall L")
	for i := range devices {
		s.play(fmt.Sprint("&d connect id=", i), fmt.Sprintf("&d pub meter x%d", size), "d drop")
	}
	if got := strings.Count(s.play("unstall L", "wait 2s"), "w < PUBLISH"); got != devices {
		t.Errorf("%d messages are delivered, want %d", got, devices)
	}
}

// These devices do not wait for CONNACK either, but they stay connected, so the budget of departed devices is not for them.
func TestConnectedDevicesLoseNothingToAShortOutage(t *testing.T) {
	const memory, size = 64 << 20, 900_000
	devices := budget.Budget(memory).Fit(budget.MQTTPending, memory)/size + 3
	s := storyOn(t, 3, func(c *engine.Config) { c.MemoryBytes = memory })
	s.play("first connect", "wait 2s")
	s.named["L"] = s.leader()
	s.named["G"] = s.servers[slices.IndexFunc(s.servers, func(other *server) bool { return other != s.leader() })]
	s.play("w connect", "w sub meter", "isolate G")
	for i := range devices {
		s.play(fmt.Sprintf("&d%d connect at=G", i), fmt.Sprintf("d%d pub meter x%d", i, size))
	}
	if got := strings.Count(s.play("rejoin G", "wait 2s"), "w < PUBLISH"); got != devices {
		t.Errorf("%d messages are delivered, want %d", got, devices)
	}
}
