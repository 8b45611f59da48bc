package sysinfo

import (
	"os"
	"path/filepath"
	"testing"
)

func TestDefaultLimitFallsOnlyIfTheDataFitsEasily(t *testing.T) {
	for name, test := range map[string]struct {
		disk         diskSpace
		former, want int64
	}{
		"a first start":                  {disk: diskSpace{free: 360, held: 40, size: 400}, want: 300},
		"another program fills the disk": {disk: diskSpace{free: 0, held: 40, size: 400}, former: 300, want: 300},
		"another program takes a half":   {disk: diskSpace{free: 160, held: 40, size: 400}, former: 300, want: 150},
		"a smaller volume":               {disk: diskSpace{free: 0, held: 40, size: 100}, former: 300, want: 75},
		"a larger volume":                {disk: diskSpace{free: 760, held: 40, size: 800}, former: 300, want: 600},
	} {
		if got := test.disk.limitAfter(test.former); got != test.want {
			t.Errorf("%s: the limit is %d, want %d", name, got, test.want)
		}
	}
}

func TestEmptyDirectoryDoesNotKeepAFormerLimit(t *testing.T) {
	const former = 1 << 60
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "data"), []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := DiskLimitAfter(dir, former); got <= 0 || got >= former {
		t.Errorf("the limit is %d", got)
	}
}
