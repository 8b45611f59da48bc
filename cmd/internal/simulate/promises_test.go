package simulate

import (
	"strings"
	"testing"

	"weir/sim/plan"
	"weir/sim/question"
)

func TestAFailureNamesItsPromise(t *testing.T) {
	for class, want := range map[string]string{
		"corrupt-served":    " (breaks promise 6 of the guarantees: corrupt data)",
		"mqtt-lost":         " (breaks promise 8 of the guarantees: MQTT)",
		"queue-lost":        " (breaks promise 1 of the guarantees: durable writes)",
		"queue-redelivered": " (breaks promise 4 of the guarantees: deliveries and acks)",
		"rights-borrowed":   " (breaks promise 9 of the guarantees: access rules)",
		"answered-late":     " (breaks no promise of the guarantees)",
		"no-progress":       "",
		"panic":             "",
	} {
		if got := promiseNote(&plan.Plan{}, class); got != want {
			t.Errorf("%s: got %q, want %q", class, got, want)
		}
	}
}

func TestALossBreaksNoPromiseThatThePlanGivesUp(t *testing.T) {
	const powerCut, kill = "faults: [{power_cut: all}]\n", "faults: [{kill: all}]\n"
	for _, c := range []struct{ plan, want string }{
		{powerCut, "breaks promise 1"},
		{powerCut + "unsafe_ack_before_sync: 1h", "allow a loss with unsafe_ack_before_sync"},
		{kill + "unsafe_ack_before_sync: 1h", "breaks promise 1"},
		{powerCut + "servers: 1\nstreams: [{persist_mode: async}]", "allow a loss with persist_mode"},
		{kill + "servers: 1\nstreams: [{storage: memory}]", "allow a loss with memory storage"},
		{kill + "servers: 3\nstreams: [{storage: memory}]", "breaks promise 1"},
	} {
		q, err := question.Parse([]byte(c.plan))
		if err != nil {
			t.Fatal(err)
		}
		if got := promiseNote(q.Plan(1), "acknowledged-lost"); !strings.Contains(got, c.want) {
			t.Errorf("%q: got %q, want %q", c.plan, got, c.want)
		}
	}
}
