package arch

import (
	"os/exec"
	"regexp"
	"strconv"
	"testing"
)

// Every step ends in the journal, and runs on the goroutine of the connection that has an input. So a large stack frame there grows the
// stack of every connection. A temporary copy of the group commit's table of connections is enough for that.
func TestJournalHasSmallStackFrames(t *testing.T) {
	const frameBytesMax = 4 << 10 // less than that table
	build := exec.Command("go", "build", "-gcflags=-S", "weir/node/multiraft/internal/journal")
	assembly, err := build.CombinedOutput()
	functions := regexp.MustCompile(`(?m)^(\S+) STEXT .* locals=(0x\w+)`).FindAllSubmatch(assembly, -1)
	if err != nil || len(functions) == 0 {
		t.Fatalf("the compiler has listed no functions (%v): %.1000s", err, assembly)
	}

	for _, f := range functions {
		if size, err := strconv.ParseInt(string(f[2]), 0, 64); err != nil || size > frameBytesMax {
			t.Errorf("%s has a stack frame of %d bytes, want at most %d; error: %v", f[1], size, frameBytesMax, err)
		}
	}
}
