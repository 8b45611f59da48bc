package embedded

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"weir/model/rules"
)

// Whoever pins a server wants a way back, which the raise of the format would close.
func TestPinBelowTheOldestVersionLeavesTheDirectoryAlone(t *testing.T) {
	s := newTestServer(t, true).start(plainStore)
	s.stop()
	file, old := filepath.Join(s.dir, "jetstream", "format"), fmt.Sprintf("weir data %d\n", rules.Oldest-1)
	writeFile(t, file, old)

	s.expectRefusal(plainStore+fmt.Sprintf("hold_version: %d", rules.Oldest-1), "hold_version", "remove it")
	if got := string(must(os.ReadFile(file))); got != old {
		t.Errorf("the refused start has changed the format to %q", got)
	}
}
