// Package violations counts the operations that permissions refuse, and decides which of them are logged. A client can repeat a refused
// operation without end, and can reconnect, so the lines are bounded both for each connection and for the server.
package violations

import (
	"fmt"
	"time"

	"weir/model/jsapi/advisory"
)

// The lines that one connection, and the whole server, may log in one interval.
const (
	connLinesMax   = 5
	serverLinesMax = 100
	interval       = time.Minute
)

// Recorder has the violations on one server. The zero value is ready to use.
type Recorder struct {
	// Total counts all violations, whether or not they were logged.
	Total uint64

	// resetAt is the monotonic time at which the current interval ends. lines and linesOf count the lines in that interval.
	resetAt int64
	lines   int
	linesOf map[uint64]int
}

// Note counts a violation at a monotonic time, and returns the line for the log, or "". sender identifies the connection, which may be on
// another server. describe is called only if a line is due.
func (r *Recorder) Note(now int64, sender uint64, describe func() string) string {
	r.Total++
	if r.linesOf == nil || now >= r.resetAt {
		r.resetAt = now + int64(interval)
		r.lines = 0
		r.linesOf = map[uint64]int{}
	}
	if r.lines == serverLinesMax || r.linesOf[sender] == connLinesMax {
		return ""
	}

	r.lines++
	r.linesOf[sender]++
	switch {
	case r.lines == serverLinesMax:
		return describe() + " (further violations on this server are only counted, for up to a minute)"
	case r.linesOf[sender] == connLinesMax:
		return describe() + " (further violations of this connection are only counted, for up to a minute)"
	}
	return describe()
}

// Client names a connection and its user at the start of a line. It shows no credentials.
func Client(c *advisory.ClientInfo) string {
	host := c.Host
	if host == "" {
		host = "unknown address"
	}
	if c.Server != "" {
		host += " via " + c.Server
	}
	return fmt.Sprintf("%s - cid:%d - %.256q", host, c.ID, c.Account+"/user:"+c.User)
}

// Request returns the line for a request that check_reads has refused. reason is what the client is told.
func Request(c *advisory.ClientInfo, subject, reason string) string {
	return fmt.Sprintf("%s - Request Violation - Subject %.256q - %.512s", Client(c), subject, reason)
}
