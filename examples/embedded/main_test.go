package main

import "testing"

func TestRunsAreCountedAcrossRestarts(t *testing.T) {
	dir := t.TempDir()
	for want := uint64(1); want <= 2; want++ {
		if got, err := recordRun(t.Context(), dir); err != nil || got != want {
			t.Fatalf("run %d is counted as %d: %v", want, got, err)
		}
	}
}
