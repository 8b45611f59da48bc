package jetstream

import (
	"reflect"
	"testing"

	"weir/model/jsapi"
	"weir/node/jetstream/internal/forward"
	"weir/node/multiraft/multirafttest"
	"weir/spec/ident"
)

// serve returns a Service on the groups and clients of s.
func serve(s *multirafttest.Server, config Config) *Service {
	config.Enabled, config.Server = true, multirafttest.ID
	return New(config, Deps{Step: s.Step, Accounts: s.Tenants, Groups: s.Groups, Peers: s.Peers, Broker: s.Clients, Monitor: noMonitor{}})
}

type noMonitor struct{}

func (noMonitor) Members(ident.Group) *jsapi.ClusterInfo { return &jsapi.ClusterInfo{} }
func (noMonitor) Committed(int64)                        {}

// holdInRelay makes the server one of a cluster that has passed a message for the stream to another leader, and has it back while that
// server is not drained. Later messages have to wait behind it.
func holdInRelay(t *testing.T, s *multirafttest.Server, fw *forward.Forwarder) {
	t.Helper()
	fw.Clustered = true
	fw.Server = multirafttest.ID + 1 // so the relay takes the leader for another server
	m := &forward.Message{Account: "A"}
	fw.Relay.Send(s.Step.Mono, s.Stream.ID, m)
	fw.Relay.Returned(s.Step.Mono, multirafttest.ID, s.Stream.ID, m)
	if !fw.Relay.Busy(s.Stream.ID) {
		t.Fatal("the relay holds nothing")
	}
}

// A dependency that New omits would only be noticed when a rare path dereferences it.
func TestPartsAreFullyWired(t *testing.T) {
	s := serve(multirafttest.New(jsapi.StreamConfig{}), Config{})
	for _, part := range []any{s, s.shared, s.copies, s.deliveries, s.backups, s.ingest, s.requests, s.observer, &s.forwarder.Deps} {
		for field, v := range reflect.ValueOf(part).Elem().Fields() {
			if (v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface) && v.IsNil() {
				t.Errorf("%T.%s is nil", part, field.Name)
			}
		}
	}
}
