// Package canary makes and finds canaries: strings that simulated clients put into messages, so that a message can be found on a disk.
//
// A canary is valid in a payload, in the value of a header, and as a token of a subject. It is too long to occur by chance. A client must
// not have the same canary stored twice in one stream.
package canary

import (
	"bytes"
	"fmt"
	"iter"
)

// Bytes is the length of every canary.
const Bytes = len(prefix) + 9

// prefix is shared by all canaries, so that one pass over a file finds any number of them.
const prefix = "~canary"

// The series, one for each kind of client that numbers its own canaries.
const (
	Workload = 'w'
	Erasures = 'e'
	Stuck    = 's'
)

// New returns the canary with a number in a series.
func New(series rune, number uint32) string { return fmt.Sprintf("%s%c%08x", prefix, series, number) }

// AnyIn reports whether data has the beginning of a canary.
func AnyIn(data []byte) bool { return bytes.Contains(data, []byte(prefix)) }

// In yields the canaries in data, in order. They alias data.
func In(data []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for rest := data; ; {
			at := bytes.Index(rest, []byte(prefix))
			if at < 0 || len(rest)-at < Bytes || !yield(rest[at:at+Bytes]) {
				return
			}

			// A canary that was partly overwritten may be followed at once by a whole one.
			rest = rest[at+len(prefix):]
		}
	}
}
