package multiraft

import (
	"strings"
	"testing"

	"weir/model/rules"
)

func TestRequestThatIsTooNewIsRefusedUntilTheRaise(t *testing.T) {
	s, err := start(t, 0, Config{HoldVersion: rules.Base}, nil)
	if err != nil {
		t.Fatal(err)
	}
	s.carryOut()
	refused := s.Require(rules.VersionInState, "the feature")
	if refused == nil || !strings.HasPrefix(refused.Description, "the feature needs cluster version 6, but 5 is active") {
		t.Errorf("a held server answers %v", refused)
	}
	s.HoldVersion(0)
	s.carryOut()
	if refused := s.Require(rules.VersionInState, "the feature"); refused != nil {
		t.Errorf("a raised server answers %v", refused)
	}
}
