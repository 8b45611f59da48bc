package tcp

import (
	"bufio"
	"io"
	"time"
)

// progressInterval is the shortest time between two reports of progress.
const progressInterval = 500 * time.Millisecond

// OnProgress makes the reader call report now and then while the bytes of one operation keep arriving. On a thin link that can last for
// minutes. It must be called before Serve or from Handler.Secured.
func (c *Conn) OnProgress(report func()) { c.progress.report = report }

// progressReader notices reads that continue an operation. It lies below S2 and WebSocket frames, which hold back what is incomplete.
type progressReader struct {
	source   io.Reader
	report   func()
	reported time.Time
	// incomplete is set by each read, and cleared by the owner when an operation has been parsed.
	incomplete bool
}

// watch returns the reader to use in place of r.
func (p *progressReader) watch(r io.Reader) io.Reader {
	if p.report == nil {
		return r
	}
	if frames, web := r.(*framed); web {
		p.source = frames.in
		frames.in = bufio.NewReader(p)
		return frames
	}
	p.source = r
	return p
}

// Read implements io.Reader.
func (p *progressReader) Read(into []byte) (int, error) {
	n, err := p.source.Read(into)
	if n > 0 && p.incomplete && time.Since(p.reported) >= progressInterval {
		p.reported = time.Now()
		p.report()
	}
	p.incomplete = true
	return n, err
}
