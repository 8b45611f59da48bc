package oracle_test

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"weir/model/jsapi"
	"weir/model/rules"
)

// TestSealedStreamsAgreeWithOracle is TestMachineAgreesWithOracle for streams that are sealed while they have messages and consumers.
func TestSealedStreamsAgreeWithOracle(t *testing.T) {
	rapid.Check(sampled(t), short(func(t *rapid.T) *machineRun {
		config := drawConfig(t)
		config.Retention = oneOf(t, "retention", jsapi.InterestRetention, jsapi.LimitsRetention, jsapi.WorkQueueRetention)
		r := newMachineRun(t, config)
		r.raiseTo(oneOf(t, "version", rules.Latest, rules.Latest, rules.Version(rules.SealedStreamsKeepAll)-1))
		r.seals, r.often = true, slices.Repeat([]string{"publish", "publish", "deliver", "ack", "consumer", "update"}, 4)
		r.putConsumer()
		return r
	}))
}
