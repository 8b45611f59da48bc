package oracle_test

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"weir/model/jsapi"
	"weir/model/rules"
)

// TestFullStreamsAgreeWithOracle is TestMachineAgreesWithOracle for small streams that discard new messages, under the latest rules.
func TestFullStreamsAgreeWithOracle(t *testing.T) { rapid.Check(sampled(t), short(startFull)) }

func startFull(t *rapid.T) *machineRun {
	config := drawConfig(t)
	config.Discard = jsapi.DiscardNew
	config.AllowMsgSchedules = false
	config.MaxBytes = oneOf[int64](t, "small max_bytes", 150, 300)
	r := newMachineRun(t, config)
	r.raiseTo(rules.Latest)
	r.often = slices.Repeat([]string{"publish"}, 8)
	return r
}
