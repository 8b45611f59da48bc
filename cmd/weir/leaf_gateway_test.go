//go:build unix

package main

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"weir/spec/soak"
)

// TestLeafBehindASuperclusterAnswersNewInboxes asks a service on a leaf node from another cluster, with a new inbox for each request, whose
// interest arrives after the request.
func TestLeafBehindASuperclusterAnswersNewInboxes(t *testing.T) {
	soak.Only(t, soak.Timing)
	const gateway = `accounts { SYS {} }, system_account: SYS, gateway { name: %s, ` + anyPort + `, gateways: [%s] }` + "\n"
	for name, weir := range map[string]bool{"nats": false, "weir": true} {
		t.Run(name, func(t *testing.T) {
			near := startLeafServer(t, false, gateway+hubConfig, "A", "", "")
			far := startLeafServer(t, false, gateway, "B", fmt.Sprintf(`{name: A, url: "nats://127.0.0.1:%d"}`, near.port("gateway")))
			leaf := startLeafServer(t, weir, spokeConfig, "", near.port("leaf"), "")
			must(leaf.client("").Subscribe("svc", func(m *nats.Msg) { _ = m.Respond(nil) }))(t)
			requester := far.client("")
			awaitCondition(t, func(context.Context) error {
				_, err := requester.Request("svc", nil, time.Second)
				return err
			})
			for i := range 200 {
				inbox := must(requester.SubscribeSync(nats.NewInbox()))(t)
				noError(t, requester.PublishRequest("svc", inbox.Subject, nil))
				if _, err := inbox.NextMsg(patience); err != nil {
					t.Fatalf("request %d: %v", i, err)
				}
			}
		})
	}
}
