package main

import (
	"context"
	"testing"
	"time"
)

func TestRunsAreCountedAcrossRestarts(t *testing.T) {
	// Without a deadline the client waits only five seconds for the disk.
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()

	dir := t.TempDir()
	for want := uint64(1); want <= 2; want++ {
		if got, err := recordRun(ctx, dir); err != nil || got != want {
			t.Fatalf("run %d is counted as %d: %v", want, got, err)
		}
	}
}
