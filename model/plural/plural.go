// Package plural writes a number with its noun, for the texts that operators read.
package plural

import "fmt"

// Count returns a text such as "1 stream" or "2 streams". The plural of the noun must end in an added s.
func Count[N int | int64 | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
