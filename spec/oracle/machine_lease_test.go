package oracle_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"weir/model/jsapi"
	"weir/model/rules"
	"weir/spec/oracle"
)

// TestLeasesAgreeWithOracle is TestMachineAgreesWithOracle for streams with weir.keep_ttl. Some have a version or a configuration in which
// the option is ignored.
func TestLeasesAgreeWithOracle(t *testing.T) { rapid.Check(sampled(t), short(startLeases)) }

func startLeases(t *rapid.T) *machineRun {
	config := drawConfig(t)
	config.Metadata = map[string]string{jsapi.MetadataKeepTTL: "true"}
	if oneOf(t, "supported", true, true, true, false) {
		config.AllowMsgTTL, config.MaxMsgsPerSubject = true, 1
	}
	r := newMachineRun(t, config)
	r.raiseTo(oneOf(t, "version", rules.Latest, rules.Latest, rules.Latest, rules.V15, rules.V10))
	r.often = slices.Repeat([]string{"publish", "publish", "batch", "fast"}, 6)
	return r
}

// asLease turns most messages for a stream with weir.keep_ttl into a compare-and-set on one of a few keys.
func (r *machineRun) asLease(d oracle.Draft) oracle.Draft {
	if r.config.Metadata[jsapi.MetadataKeepTTL] == "" || oneOf(r.t, "no lease", false, false, false, true) {
		return d
	}
	d.Subject = oneOf(r.t, "key", "S.a", "S.a", "S.b", "S.*")
	revision, field := uint64(0), "Nats-TTL: 2"
	if last := r.oracle.LastBySubject(d.Subject); last != nil {
		revision = last.Seq
		field = oneOf(r.t, "lease field", "A: b", "A: b", "Nats-TTL: 3", "Nats-TTL: 11", "Nats-TTL: never", "Nats-TTL: 00", "KV-Operation: DEL",
			"KV-Operation: DEL\r\nNats-TTL: 1", "KV-Operation: PURGE\r\nNats-TTL: 1", "Nats-Expected-Last-Subject-Sequence-Subject: S.a",
			"A: "+strings.Repeat("b", 195))
	}
	d.Header = fmt.Sprintf("NATS/1.0\r\nNats-Expected-Last-Subject-Sequence: %d\r\n%s\r\n\r\n", revision, field)
	return d
}
