package crash

import (
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"testing"

	"weir/disk/memfs"
	"weir/spec/gate"
	"weir/spec/soak"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(800)    // little is kept, much is thrown away
	runtime.MemProfileRate = 0 // a long run comes by so many stacks that each collection would take longer than the last
	os.Exit(m.Run())
}

// number reads a setting of a long run from the environment.
func number(t *testing.T, name string, otherwise uint64) uint64 {
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}

// batch is how many workloads a part of the long run has: with -v each part reports when it is through.
const batch = 20

// TestCrashesAndDamageBreakNoPromise runs a few workloads; CRASH_WORKLOADS=1000 and CRASH_FROM ask for others, and
// CRASH_ENCRYPTED=1 encrypts all of them.
func TestCrashesAndDamageBreakNoPromise(t *testing.T) {
	gate.Only(t, "recovers thousands of disks")

	from, workloads := number(t, "CRASH_FROM", 0), number(t, "CRASH_WORKLOADS", soak.Cases(3, 4))
	for first := from; first < from+workloads; first += batch {
		last := min(first+batch, from+workloads) - 1
		t.Run(fmt.Sprintf("%d-%d", first, last), func(t *testing.T) {
			t.Parallel()
			r := Run(Options{Workloads: int(last - first + 1), From: first, FailuresMax: 3, Encrypted: os.Getenv("CRASH_ENCRYPTED") != ""})
			t.Logf("%d workloads, %d calls, %d images, %d recovered disks, %d fitted blocks", r.Workloads, r.Calls, r.Images, r.States, r.Fitted)
			for _, f := range r.Failures {
				t.Error(f)
			}
			if r.States < 100*r.Workloads {
				t.Errorf("only %d states", r.States)
			}
		})
	}
}

// TestWorkloadsThatFailedOnce runs workloads that have found a fault of the storage:
// 529: of a block pieces were staged, then the replica wrote it itself; the pieces were installed over it.
// 11: a start removed a draft for a checkpoint that a killed process had not synced.
func TestWorkloadsThatFailedOnce(t *testing.T) {
	gate.Only(t, "recovers thousands of disks")

	t.Parallel()
	for _, number := range []uint64{529, 11} {
		r := Run(Options{Workloads: 1, From: number})
		for _, f := range r.Failures {
			t.Error(f)
		}
	}
}

// TestWorkloadOfAFollower runs a workload in which drafted entries are replaced.
func TestWorkloadOfAFollower(t *testing.T) {
	gate.Only(t, "recovers thousands of disks")

	t.Parallel()
	const workload = 10
	if !follows(memfs.Hash(workload, "crash")) {
		t.Fatal("the workload replaces no entries")
	}
	for _, f := range Run(Options{Workloads: 1, From: workload}).Failures {
		t.Error(f)
	}
}

// TestWorkloadWithDrafts runs the first workload that writes payloads once.
func TestWorkloadWithDrafts(t *testing.T) {
	gate.Only(t, "recovers thousands of disks")

	t.Parallel()
	const workload = 4
	if !usesDrafts(memfs.Hash(workload, "crash")) {
		t.Fatal("the workload has no drafts")
	}
	for _, f := range Run(Options{Workloads: 1, From: workload}).Failures {
		t.Error(f)
	}
}

// TestWorkloadThatCatchesUp cuts the power while a group merges blocks of its own with those of a snapshot.
func TestWorkloadThatCatchesUp(t *testing.T) {
	gate.Only(t, "recovers thousands of disks")

	t.Parallel()
	r := Run(Options{Workloads: 1, From: 3*lagsShare - 1})
	for _, f := range r.Failures {
		t.Error(f)
	}
	if r.Fitted == 0 {
		t.Error("no block was fitted between kept ones")
	}
}

// TestEncryptedWorkloads runs a workload whose directory is encrypted afterwards, and an encrypted one with drafts whose key is rotated.
func TestEncryptedWorkloads(t *testing.T) {
	gate.Only(t, "recovers thousands of disks")

	t.Parallel()
	for _, f := range Run(Options{Workloads: 2, From: 3, Encrypted: true}).Failures {
		t.Error(f)
	}
}
