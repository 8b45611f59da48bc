package sysinfo

import (
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
)

func TestLimitsOfTheMachineAreSane(t *testing.T) {
	if n := MemoryLimit(); n < 1<<20 {
		t.Errorf("memory limit is %d", n)
	}
	if n := DiskLimit(filepath.Join(t.TempDir(), "not", "yet", "there")); n < 1<<20 {
		t.Errorf("disk limit is %d", n)
	}
}

// TestLimitOfTheDiskCountsWhatIsStored looks at a directory with data: the default limit is not to shrink by what the server itself
// has stored.
func TestLimitOfTheDiskCountsWhatIsStored(t *testing.T) {
	dir := t.TempDir()
	if got := heldBytes(dir); got != 0 {
		t.Fatalf("an empty directory holds %d bytes", got)
	}
	below := filepath.Join(dir, "groups", "1")
	if err := os.MkdirAll(below, 0o700); err != nil {
		t.Fatal(err)
	}
	const size = 1 << 20
	if err := os.WriteFile(filepath.Join(below, "block"), []byte(strings.Repeat("weir", size/4)), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := heldBytes(dir); got < size/2 || got > 2*size { // file systems may compress, or take more for their own
		t.Errorf("a directory with a file of %d bytes holds %d", size, got)
	}
	if got := heldBytes(filepath.Join(dir, "none")); got != 0 {
		t.Errorf("a directory that is not there holds %d bytes", got)
	}

	link := filepath.Join(t.TempDir(), "jetstream")
	if err := os.Symlink(dir, link); err != nil {
		t.Skip(err) // Windows asks for a privilege
	}
	if got := heldBytes(link); got < size/2 || got > 2*size {
		t.Errorf("a link to a directory with a file of %d bytes holds %d", size, got)
	}
}

func TestMemoryLimitFollowsGOMEMLIMIT(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(64 << 20))
	if got := MemoryLimit(); got != 48<<20 {
		t.Errorf("the limit is %d, want three quarters of 64 MiB", got)
	}
	if got := MemoryBudget(); got != 64<<20 {
		t.Errorf("the budget is %d, want 64 MiB", got)
	}
}

func TestMemoryIsKnownWithoutProc(t *testing.T) {
	if got := runtimeBytes(); got < 1<<20 {
		t.Errorf("the process is said to use only %d bytes", got)
	}
}
