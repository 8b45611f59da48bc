// Package census notes which conditions of the server fire, for `make unreached`. A condition fires when it has another value than the
// one that leaving it out would give.
//
// No ordinary build imports the package. The command cmd/internal/unreached wraps a call of Or or And around each condition. Nothing here
// is locked: if two goroutines of a test race for a condition, it is only logged twice.
package census

import (
	"encoding/binary"
	"os"
)

// LogVariable is the environment variable that names a file, to which a process appends the ID of each condition that fires in it, as
// eight bytes in little-endian order. That is how tests are counted, which know nothing of this package.
const LogVariable = "WEIR_CENSUS_LOG"

// Condition is the state of one condition in a process.
type Condition struct {
	ID uint64
	// Muted keeps further firings from Observe.
	Muted bool
}

// Observe is called when a condition fires that is not muted.
var Observe = logTo(os.Getenv(LogVariable))

// Outcome is what a process reports about its seed.
type Outcome struct {
	// Hash is that of the run's trace.
	Hash uint64
	// Failure describes the run's first finding, and is empty if the run has passed.
	Failure string
	// Fired has the ID of each condition that has fired, once.
	Fired []uint64
}

// Or returns the value of a condition whose omission makes it false: that of an if or a case, or an operand of ||.
func Or(c *Condition, value bool) bool {
	if value && !c.Muted {
		Observe(c)
	}
	return value
}

// And returns the value of an operand of &&, whose omission makes it true.
func And(c *Condition, value bool) bool {
	if !value && !c.Muted {
		Observe(c)
	}
	return value
}

// logTo returns an observer that appends to the named file, if there is one. It writes at once, because no code runs when a test exits.
func logTo(name string) func(*Condition) {
	if name == "" {
		return func(*Condition) {}
	}
	log, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		panic(err)
	}
	return func(c *Condition) {
		c.Muted = true
		var id [8]byte
		binary.LittleEndian.PutUint64(id[:], c.ID)
		if _, err := log.Write(id[:]); err != nil {
			panic(err)
		}
	}
}
