package simulate

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAnOversizedPlanIsRefused(t *testing.T) {
	file := filepath.Join(t.TempDir(), "huge")
	if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Truncate(file, replayBytesMax+1)); err != nil {
		t.Fatal(err)
	}
	if _, _, err := load(&Options{Replay: file}); err == nil || !strings.Contains(err.Error(), "at most 128 MiB") {
		t.Errorf("got %v, want the limit", err)
	}
}
