package jsapi

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	natsJSConfig = ConsumerConfig{
		AckPolicy: AckNone, DeliverSubject: "inbox", FlowControl: true, MaxDeliver: 1, Replicas: 1,
		IdleHeartbeat: 30 * time.Second, InactiveThreshold: 5 * time.Minute,
	}
	javaKeysConfig = ConsumerConfig{AckPolicy: AckNone, DeliverSubject: "inbox", DeliverPolicy: DeliverLastPerSubject, HeadersOnly: true}
)

func TestStoredReaderIsRecognizedOnlyWithAllOptionsOfItsLibrary(t *testing.T) {
	const fixedByBoth = `Durable AckPolicy MaxDeliver ReplayPolicy RateLimitBitsSec FlowControl DeliverSubject DeliverGroup IdleHeartbeat
		InactiveThreshold Replicas MemoryStorage Direct Sourcing PauseUntil PriorityGroups`
	for _, c := range []struct {
		library StoredReader
		config  ConsumerConfig
		fixed   string
	}{
		{library: NatsJSReader, config: natsJSConfig, fixed: fixedByBoth},
		{library: JavaKeysReader, config: javaKeysConfig, fixed: fixedByBoth + " DeliverPolicy HeadersOnly"},
	} {
		for field := range reflect.TypeFor[ConsumerConfig]().Fields() {
			if !field.IsExported() {
				continue
			}
			config, want := c.config, c.library
			toggle(reflect.ValueOf(&config).Elem().FieldByIndex(field.Index))
			if slices.Contains(strings.Fields(c.fixed), field.Name) {
				want = NoStoredReader
			}

			summary := SummarizeConsumer(AppendJSON(nil, ConsumerCreateResponse{ConsumerInfo: &ConsumerInfo{Config: &config}}))
			if got := config.StoredReader(); got != want || summary.StoredReader != want {
				t.Errorf("%s with another %s is %q, and %q in a summary, want %q", c.library, field.Name, got, summary.StoredReader, want)
			}
		}
	}
}
