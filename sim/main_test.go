package sim

import (
	"runtime/debug"
	"testing"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(800) // a run keeps little and throws much away
	debug.SetMemoryLimit(2 << 30)
	m.Run()
}
