package rules

import "testing"

func TestAChangeHoldsFromItsVersionOn(t *testing.T) {
	for v := V1; v <= Latest; v++ {
		if got, want := v.Has(VersionInState), v >= V6; got != want {
			t.Errorf("version %v has the %v: %t, want %t", v, VersionInState, got, want)
		}
	}
}
