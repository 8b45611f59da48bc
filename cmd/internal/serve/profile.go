package serve

import (
	"fmt"
	_ "net/http/pprof" // for prof_port
	"os"
	"runtime"
	"strconv"

	"github.com/pkg/profile"

	"weir/node/embedded/flags"
)

// profiles are the modes of the --profile flag.
var profiles = map[string]func(*profile.Profile){
	"cpu": profile.CPUProfile, "mem": profile.MemProfile, "heap": profile.MemProfileHeap, "allocs": profile.MemProfileAllocs,
	"block": profile.BlockProfile, "mutex": profile.MutexProfile, "goroutine": profile.GoroutineProfile,
	"trace": profile.TraceProfile, "clock": profile.ClockProfile, "thread": profile.ThreadcreationProfile,
}

// startProfile starts profiling and returns a function that stops it and writes the profile.
func startProfile(f *flags.Flags) (func(), error) {
	if _, err := strconv.Atoi(f.Profile); f.Profile == "" || err == nil { // a number is the port where profiles are served
		return func() {}, nil
	}
	mode, known := profiles[f.Profile]
	if !known {
		return nil, fmt.Errorf("--profile %s: it takes a port, or cpu, mem, heap, allocs, block, mutex, "+
			"goroutine, trace, clock or thread", f.Profile)
	}
	if err := os.MkdirAll(f.ProfileDir, 0o755); err != nil {
		return nil, err
	}
	// Only MemProfile sets a sampling rate, which heap and allocs need too. The mode that comes last wins.
	running := profile.Start(profile.MemProfile, mode, profile.ProfilePath(f.ProfileDir), profile.NoShutdownHook, profile.Quiet)
	return func() {
		runtime.GC() // memory profiles lag behind by up to two collections
		running.Stop()
	}, nil
}
