package check

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"weir/linearizability/historyfile"
)

func TestAnOversizedHistoryIsNotRead(t *testing.T) {
	file := filepath.Join(t.TempDir(), "huge")
	if err := errors.Join(os.WriteFile(file, []byte("no JSON\n"), 0o600), os.Truncate(file, historyfile.BytesMax+1)); err != nil {
		t.Fatal(err)
	}
	if _, err := Saved(file); err == nil || !strings.Contains(err.Error(), "at most 1024 MiB") {
		t.Errorf("got %v, want the limit", err)
	}
}
