package serve

import (
	"runtime"
	"testing"

	"weir/node/embedded/flags"
)

func TestMemoryProfilesTakeSamples(t *testing.T) {
	for _, mode := range []string{"mem", "heap", "allocs"} {
		stop, err := startProfile(&flags.Flags{Profile: mode, ProfileDir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		if runtime.MemProfileRate == 0 {
			t.Errorf("--profile %s turns sampling off", mode)
		}
		stop()
	}
}
