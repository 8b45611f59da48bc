package deadletters

import (
	"fmt"
	"io"
	"time"

	"weir/node/admin/terminal"
)

const (
	// progressFrom is the number of dead letters from which the work on them is announced at once.
	progressFrom = 1000
	// progressEvery is the time between two lines.
	progressEvery = 2 * time.Second
)

// progress reports how far the work on the dead letters of one stream has got.
type progress struct {
	to           io.Writer
	stream, verb string
	total        uint64
	reported     time.Time
}

func (c *Client) beginProgress(stream, verb string, total uint64) *progress {
	if total >= progressFrom {
		fmt.Fprintf(c.progress, "%s: %s %d dead letters\n", terminal.Line(stream), verb, total)
	}
	return &progress{to: c.progress, stream: terminal.Line(stream), verb: verb, total: total, reported: time.Now()}
}

func (p *progress) report(done int) {
	if time.Since(p.reported) >= progressEvery {
		fmt.Fprintf(p.to, "%s: %s dead letter %d of %d\n", p.stream, p.verb, done, p.total)
		p.reported = time.Now()
	}
}
