package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/node/engine"
)

// TestAccountsLimitOfConsumersHoldsForRequestsThatComeTogether requests ten consumers in one write, in an account that allows two per
// stream.
func TestAccountsLimitOfConsumersHoldsForRequestsThatComeTogether(t *testing.T) {
	r := newRig(t, func(config *engine.Config) { config.JetStream.Limits.Account.MaxConsumers = 2 })
	r.open(1, `"headers":true,"no_responders":true`)
	r.send(1, "SUB answers 1\r\n")
	r.pub(1, "$JS.API.STREAM.CREATE.S", "answers", `{"name":"S"}`)
	if got := r.read(1); !strings.Contains(got, `"did_create":true`) {
		t.Fatal(got)
	}
	var requests strings.Builder
	for i := range 10 {
		body := fmt.Sprintf(`{"stream_name":"S","config":{"durable_name":"c%d","name":"c%d","ack_policy":"explicit"}}`, i, i)
		fmt.Fprintf(&requests, "PUB $JS.API.CONSUMER.CREATE.S.c%d answers %d\r\n%s\r\n", i, len(body), body)
	}
	r.send(1, requests.String())
	if got := r.read(1); strings.Count(got, `"err_code":10026`) != 8 || strings.Count(got, `"stream_name":"S"`) != 2 {
		t.Errorf("ten creates are answered %s", got)
	}
	r.pub(1, "$JS.API.CONSUMER.NAMES.S", "answers", "")
	if got := r.read(1); !strings.Contains(got, `"total":2`) {
		t.Errorf("the stream has %s", got)
	}
}
