package jsapi

import (
	"slices"
	"testing"

	"weir/model/rules"
)

func TestAnExtensionNeedsItsVersion(t *testing.T) {
	for _, e := range ConsumerExtensions {
		if e.Since == 0 || e.Problem == nil {
			t.Fatalf("%s needs both Since and Problem", e.Key)
		}
		config := ConsumerConfig{AckPolicy: AckExplicit, Metadata: map[string]string{e.Key: "false"}}
		for v := rules.V1; v <= rules.Latest; v++ {
			err := config.RequireExtensions(func(change rules.Change, what string) *Error {
				if v.Has(change) {
					return nil
				}
				return invalidConsumer("%s", what)
			})
			tooOld := v < rules.Version(e.Since)
			if (err != nil) != tooOld {
				t.Errorf("%s under version %d: %v", e.Key, v, err)
			}
			if tooOld && slices.Contains(config.PossibleSwitches(v), e.Key) {
				t.Errorf("%s is drawn under version %d", e.Key, v)
			}
		}
	}
}
