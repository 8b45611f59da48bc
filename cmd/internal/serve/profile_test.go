package serve

import (
	"runtime"
	"testing"
)

func TestMemoryProfilesTakeSamples(t *testing.T) {
	for _, mode := range []string{"mem", "heap", "allocs"} {
		stop, err := startProfile(&Flags{Profile: mode, ProfileDir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		if runtime.MemProfileRate == 0 {
			t.Errorf("--profile %s turns sampling off", mode)
		}
		stop()
	}
}
