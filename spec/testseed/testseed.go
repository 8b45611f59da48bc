// Package testseed gives random tests their seed, so that a commit passes or fails in every run alike.
//
// The seed is 1, unless the variable RAPID_SEED or the flag -rapid.seed names another, as `make soak` does. Importing this package fixes
// the seed of all rapid properties in a test binary; spec/arch checks that every package with properties imports it.
package testseed

import (
	"flag"

	_ "pgregory.net/rapid" // declares the flag

	"weir/spec/assert"
)

const flagName = "rapid.seed"

func init() {
	if Get() == 0 {
		assert.True(flag.Set(flagName, "1") == nil, "rapid takes a seed")
	}
}

// Get returns the seed, for a test that draws its own random numbers.
func Get() uint64 { return flag.Lookup(flagName).Value.(flag.Getter).Get().(uint64) }
