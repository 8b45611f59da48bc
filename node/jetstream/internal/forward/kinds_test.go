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
