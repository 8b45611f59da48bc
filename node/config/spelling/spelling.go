// Package spelling finds the name that a user probably meant by a mistyped option, flag or command.
package spelling

import "strings"

const (
	// A word may have one typing error for each lettersPerError letters, and errorsTolerated in all. With more, unrelated names match.
	lettersPerError = 3
	errorsTolerated = 2
	// shortestPrefix is the length from which a word may be the beginning of a name.
	shortestPrefix = 3
)

// Closest returns the name that differs from the word by the fewest typing errors, or else the first name that begins with the word.
// Among equally close names the first wins. It returns "" if no name is close.
func Closest(word string, names []string) string {
	closest := ""
	tolerated := min(len(word)/lettersPerError, errorsTolerated)
	for _, name := range names {
		// This spares a very long word the comparison letter by letter.
		if len(word) > len(name)+tolerated {
			continue
		}
		if errors := distance(word, name); errors <= tolerated {
			closest = name
			tolerated = errors - 1
		}
	}
	if closest != "" || len(word) < shortestPrefix {
		return closest
	}

	for _, name := range names {
		if strings.HasPrefix(name, word) {
			return name
		}
	}
	return ""
}

// distance returns how many letters must be inserted, deleted, replaced or swapped with their neighbour to turn a into b.
func distance(a, b string) int {
	// d[i][j] is the distance between a[:i] and b[:j].
	d := make([][]int, len(a)+1)
	for i := range d {
		d[i] = make([]int, len(b)+1)
		d[i][0] = i
	}
	for j := range d[0] {
		d[0][j] = j
	}

	for i := 1; i <= len(a); i++ {
		for j := 1; j <= len(b); j++ {
			replaced := d[i-1][j-1]
			if a[i-1] != b[j-1] {
				replaced++
			}
			d[i][j] = min(replaced, d[i-1][j]+1, d[i][j-1]+1)

			swapped := i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1]
			if swapped {
				d[i][j] = min(d[i][j], d[i-2][j-2]+1)
			}
		}
	}
	return d[len(a)][len(b)]
}
