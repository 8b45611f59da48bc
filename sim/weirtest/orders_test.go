package weirtest_test

import (
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"weir/sim/weirtest"
)

func TestOrdersSurviveAPowerCut(t *testing.T) {
	c := weirtest.Start(t)
	js, err := jetstream.New(c.Connect())
	if err != nil {
		t.Fatal(err)
	}
	orders, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS"})
	if err != nil {
		t.Fatal(err)
	}
	for range 100 {
		if _, err := js.Publish(t.Context(), "ORDERS", nil); err != nil {
			t.Fatal(err)
		}
	}

	c.PowerCut()

	info, err := orders.Info(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if info.State.Msgs != 100 {
		t.Errorf("%d orders are left of 100", info.State.Msgs)
	}
}
