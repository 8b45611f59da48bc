package weirtest_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nkeys"

	"weir/sim/weirtest"
)

func TestConfigAppliesTheRulesOfProduction(t *testing.T) {
	pair, err := nkeys.CreateUser(nkeys.AlgEd25519)
	noError(t, err)
	public, err := pair.PublicKey()
	noError(t, err)
	t.Setenv("SHOP_NKEY", public)

	both(t, func(t *testing.T) {
		c := weirtest.Start(t, weirtest.Servers(3), weirtest.Config("testdata/production.conf"))
		if _, err := nats.Connect(c.URL(), append(c.Options(), nats.UserInfo("shop", "wrong-k7-sesame"))...); !errors.Is(err, nats.ErrAuthorization) {
			t.Errorf("a wrong password gives %v", err)
		}
		noError(t, c.Connect(nats.Nkey(public, pair.Sign)).Flush())

		nc := c.Connect(nats.UserInfo("shop", "shop-k7-sesame"), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
		js, err := jetstream.New(nc)
		noError(t, err)
		_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}, Replicas: 3})
		noError(t, err)
		if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "SECOND"}); err == nil {
			t.Error("max_streams does not apply")
		}
		noError(t, nc.Publish("refunds", []byte(strings.Repeat("x", 90)+"admin-k7-sesame")))
		noError(t, nc.Publish("orders.login", []byte(`{"Token": "other-k7-sesame"}`)))
		_, err = js.Publish(t.Context(), "legacy.orders", make([]byte, 3<<19)) // it needs the mapping and max_payload
		noError(t, err)
		c.Leader("ORDERS")

		wantInTimeline(t, c, `Publish Violation - Subject "refunds"`)
		if timeline := c.Timeline(); strings.Contains(timeline, "-k7") {
			t.Errorf("the timeline shows a secret:\n%s", timeline)
		}
	})
}
