package collector

import (
	"fmt"
	"strings"
)

// unlimited estimates the bytes of memory that no limit of an account bounds. A small tenant can fill a server with them.
type unlimited struct{ sessions, messageIDs, inputs, pulls int64 }

func (u unlimited) bytes() int64 { return u.sessions + u.messageIDs + u.inputs + u.pulls }

// largestUnlimited names the account that holds the most of such memory, or returns "" if that would be shown as nothing.
func largestUnlimited(streams []resident) string {
	sums, largest := map[string]unlimited{}, ""
	for _, r := range streams {
		sum := sums[r.account]
		sum.sessions += r.unlimited.sessions
		sum.messageIDs += r.unlimited.messageIDs
		sum.inputs += r.unlimited.inputs
		sum.pulls += r.unlimited.pulls
		sums[r.account] = sum
		if sum.bytes() > sums[largest].bytes() {
			largest = r.account
		}
	}

	var parts []string
	add := func(what string, bytes int64) {
		if size := mebibytes(bytes); size != mebibytes(0) {
			parts = append(parts, size+" of "+what)
		}
	}
	add("MQTT sessions", sums[largest].sessions)
	add("message IDs", sums[largest].messageIDs)
	add("inputs of Weir-Once", sums[largest].inputs)
	add("waiting pull requests", sums[largest].pulls)
	if len(parts) == 0 {
		return ""
	}
	return fmt.Sprintf("%s (%s)", largest, strings.Join(parts, ", "))
}
