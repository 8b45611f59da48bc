package step

import (
	"testing"

	"weir/node/event"
)

// The goroutine of lame duck mode can deliver its input after a SIGTERM has begun the shutdown.
func TestPhaseOnlyMovesForward(t *testing.T) {
	for input, after := range map[event.InputKind][]Phase{
		event.Part:     {Serving, LameDuck, ShuttingDown, Draining, Sealed},
		event.LameDuck: {LameDuck, LameDuck, ShuttingDown, Draining, Sealed},
		event.Leave:    {ShuttingDown, ShuttingDown, ShuttingDown, Draining, Sealed},
		event.Shutdown: {Draining, Draining, Draining, Draining, Sealed},
	} {
		for before, want := range after {
			if got := Phase(before).After(input); got != want {
				t.Errorf("%v leads from phase %d to %d, want %d", input, before, got, want)
			}
		}
	}
}
