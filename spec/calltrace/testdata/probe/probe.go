// Package probe prints the calls of instrumented functions.
package probe

import "fmt"

// Recording switches the output on.
var Recording bool

var depth int

// Enter is called first in every function, and Leave when it returns.
func Enter(function string) {
	if Recording {
		fmt.Println(depth, function)
	}
	depth++
}

// Leave ends the innermost call.
func Leave() { depth-- }
