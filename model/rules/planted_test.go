package rules_test

import (
	"slices"
	"testing"

	"weir/model/rules"
	"weir/sim/plants"
)

// TestPlantedRuleWithoutAVersionIsFound proves that the recordings of the first and of the previous release are able to fail.
func TestPlantedRuleWithoutAVersionIsFound(t *testing.T) {
	plants.Put(t, "rule-changed-without-version")
	for _, v := range []rules.Version{rules.V1, rules.Base} {
		if !slices.ContainsFunc(readRecordings(t, recordingFile(v)), func(r *recording) bool { return r.check(t, v) != nil }) {
			t.Errorf("the recordings of version %v still pass", v)
		}
	}
}
