package weirtest_test

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/sim/weirtest"
	"weir/spec/gate"
)

// TestHoursPass lets messages reach the end of their life in virtual time.
func TestHoursPass(t *testing.T) {
	gate.Only(t, "simulates hours")

	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		js, err := jetstream.New(c.Connect())
		if err != nil {
			t.Fatal(err)
		}
		config := jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}, MaxAge: 24 * time.Hour}
		if _, err := js.CreateStream(t.Context(), config); err != nil {
			t.Fatal(err)
		}
		fill(t, js, 3)
		time.Sleep(24*time.Hour - time.Second)
		fill(t, js, 2)
		if n := messages(t, js); n != 5 {
			t.Errorf("%d messages are left of 5 before the day is over", n)
		}
		time.Sleep(2 * time.Second)
		if n := messages(t, js); n != 2 {
			t.Errorf("%d messages are left, 2 are younger than a day", n)
		}
	})
}
