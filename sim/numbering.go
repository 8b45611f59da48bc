package sim

import (
	"regexp"
	"strconv"
	"strings"
)

// nodeIndex finds a machine in the words of a checker, which counts from 0.
var nodeIndex = regexp.MustCompile(`\bnode \d\b`)

// numberServers rewrites "node 0" as "server 1", which is how timelines, the explorer and the servers' own names count.
func numberServers(detail string) string {
	return nodeIndex.ReplaceAllStringFunc(detail, func(words string) string {
		index := strings.TrimPrefix(words, "node ")[0] - '0'
		return "server " + strconv.Itoa(int(index)+1)
	})
}
