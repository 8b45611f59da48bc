package oracle_test

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"weir/model/jsapi"
)

// TestCountersAgreeWithOracle is TestMachineAgreesWithOracle for streams that count.
func TestCountersAgreeWithOracle(t *testing.T) { rapid.Check(sampled(t), short(startCounters)) }

func startCounters(t *rapid.T) *machineRun {
	config := drawConfig(t)
	config.AllowMsgCounter, config.AllowMsgSchedules, config.AllowMsgTTL, config.SubjectDeleteMarkerTTL = true, false, false, 0
	config.Retention, config.Discard, config.DiscardNewPerSubject = jsapi.LimitsRetention, jsapi.DiscardOld, false
	config.MaxMsgSize = oneOf[int32](t, "size", -1, -1, 90, 300)
	if config.Mirror != nil {
		config.Mirror, config.Subjects, config.AllowAtomic, config.AllowBatched = nil, []string{"S.>"}, true, true
	}
	r := newMachineRun(t, config)
	if len(config.Sources) > 0 {
		r.often = slices.Repeat([]string{"source"}, 120) // enough for several origins in one run
	}
	return r
}
