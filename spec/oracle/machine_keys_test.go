package oracle_test

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"weir/model/jsapi"
	"weir/model/rules"
)

// TestExpiringKeysAgreeWithOracle writes values and markers with various TTLs to a few keys with a history.
func TestExpiringKeysAgreeWithOracle(t *testing.T) {
	rapid.Check(sampled(t), func(t *rapid.T) {
		r := newMachineRun(t, &jsapi.StreamConfig{
			Name: oneOf(t, "name", "KV_b", "KV_b", "S"), Subjects: []string{"S.>", "$KV.b.>"}, AllowRollup: true, AllowMsgTTL: true,
			MaxMsgsPerSubject: oneOf[int64](t, "history", 3, -1, 1), MaxMsgs: oneOf[int64](t, "max_msgs", -1, 4),
			MaxAge:                 oneOf(t, "max_age", 0, 4*time.Second),
			SubjectDeleteMarkerTTL: oneOf(t, "marker_ttl", 0, time.Second),
		})
		r.raiseTo(oneOf(t, "version", rules.Latest, rules.Latest, rules.V15))
		for range 25 {
			field := oneOf(t, "field", "A: b", "Nats-TTL: 1", "Nats-TTL: 1.1s", "Nats-TTL: 2.9s", "Nats-TTL: never",
				"Nats-TTL: 1\r\nKV-Operation: DEL", "Nats-TTL: 1\r\nKV-Operation: PURGE")
			r.publishMessage(oneOf(t, "key", "$KV.b.a", "$KV.b.b", "S.a"), "NATS/1.0\r\n"+field+"\r\n\r\n", "")
			if oneOf(t, "clock", false, false, false, false, true) {
				r.stepClock()
			}
			if oneOf(t, "tick", false, true) {
				r.tick()
			}
			r.flush()
		}
	})
}
