package soak

import "testing"

type skipRecorder struct{ skipped bool }

func (*skipRecorder) Helper()                {}
func (r *skipRecorder) Skipf(string, ...any) { r.skipped = true }

func TestTheShortSoakRunsEveryTestWithTheCasesOfTheGate(t *testing.T) {
	for value, want := range map[string]struct { // order-free: independent cases
		skipped bool
		cases   uint64
	}{"": {true, 2}, "short": {false, 2}, "1": {false, 9}} {
		t.Setenv("WEIR_SOAK", value)
		var r skipRecorder
		Only(&r, Cost)
		if cases := Cases(2, 9); r.skipped != want.skipped || cases != want.cases {
			t.Errorf("WEIR_SOAK=%s: skipped is %t with %d cases, want %+v", value, r.skipped, cases, want)
		}
	}
}
