package forward

import (
	"strings"
	"testing"

	"weir/model/meta"
)

func TestWhichCreationsOfConsumersAreRepeated(t *testing.T) {
	const (
		config  = `"config":{"ack_policy":"none","mem_storage":true,"num_replicas":1}`
		ordered = `{` + config + `}`
		natsJS  = `{"config":{"ack_policy":"none","deliver_subject":"inbox","flow_control":true,"max_deliver":1,"num_replicas":1,` +
			`"idle_heartbeat":30000000000,"inactive_threshold":300000000000`
	)
	padded := func(size int) string { return strings.Repeat(" ", size-len(ordered)) + ordered }

	for _, c := range []struct {
		name, names, body string
		want              kind
	}{
		{"ordered", "S.c", ordered, kindRead},
		{"with a filter", "S.c.orders.new", ordered, kindRead},
		{"named only in the body", "S", `{"config":{"name":"c","ack_policy":"none","mem_storage":true}}`, kindRead},
		{"durable", "S.c", `{"config":{"durable_name":"c","ack_policy":"none","mem_storage":true}}`, kindOther},
		{"named by the server", "S", ordered, kindOther},
		{"an update", "S.c", `{"action":"update",` + config + `}`, kindOther},
		{"with acks", "S.c", `{"config":{"ack_policy":"explicit","mem_storage":true}}`, kindOther},
		{"of nats.js", "S.c", natsJS + `}}`, kindRead},
		{"a replacement of nats.js", "S.c", natsJS + `,"deliver_policy":"by_start_sequence","opt_start_seq":7}}`, kindOther},
		{"malformed", "S.c", `{`, kindOther},
		{"of the largest size", "S.c", padded(orderedCreationBytesMax), kindRead},
		{"larger", "S.c", padded(orderedCreationBytesMax + 1), kindOther},
	} {
		m := Message{Request: true, Subject: []byte("$JS.API.CONSUMER.CREATE." + c.names), Reply: []byte("inbox"), Payload: []byte(c.body)}
		if got := kindOf(meta.FirstGroup, &m); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
