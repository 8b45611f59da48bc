//go:build unix

package logfile

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"log/syslog"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// syslogQueueMax bounds the lines that wait for the daemon, and syslogLineBytesMax the length of each.
	syslogQueueMax     = 4096
	syslogLineBytesMax = 8 << 10
	// syslogFlushTimeout bounds the wait for the daemon when the log is closed.
	syslogFlushTimeout = time.Second
)

// syslogQueue writes to a daemon in the background. Package syslog has no timeouts, and a stalled daemon must not stall the server.
type syslogQueue struct {
	lines   chan syslogLine
	closed  chan error
	dropped atomic.Int64
}

type syslogLine struct {
	level slog.Level
	text  string
}

// dialSyslog connects to the daemon at a URL, or to the local one if remote is empty.
func dialSyslog(remote string) (systemLog, error) {
	u, err := url.Parse(remote)
	if err != nil || remote != "" && !slices.Contains([]string{"udp", "tcp", "unix"}, u.Scheme) {
		return nil, fmt.Errorf("remote_syslog is %q; use udp://HOST:PORT, tcp://HOST:PORT or unix:///PATH", remote)
	}
	w, err := syslog.Dial(u.Scheme, cmp.Or(u.Host, u.Path), syslog.LOG_DAEMON, filepath.Base(os.Args[0]))
	if err != nil {
		return nil, err
	}
	q := &syslogQueue{lines: make(chan syslogLine, syslogQueueMax), closed: make(chan error, 1)}
	go q.drain(w)
	return q, nil
}

func (q *syslogQueue) log(level slog.Level, line []byte) error {
	select {
	case q.lines <- syslogLine{level, string(line[:min(len(line), syslogLineBytesMax)])}:
		return nil
	default:
		q.dropped.Add(1)
		return errSyslogStalled
	}
}

var errSyslogStalled = errors.New("the syslog daemon does not keep up")

// drain writes the lines until Close. The writer reconnects after an error.
func (q *syslogQueue) drain(w *syslog.Writer) {
	for line := range q.lines {
		if line.writeTo(w) != nil {
			q.dropped.Add(1)
		} else if n := q.dropped.Load(); n > 0 && w.Warning(fmt.Sprintf("%d log lines were dropped", n)) == nil {
			q.dropped.Add(-n)
		}
	}
	q.closed <- w.Close()
}

func (l syslogLine) writeTo(w *syslog.Writer) error {
	switch {
	case l.level < slog.LevelInfo:
		return w.Debug(l.text)
	case l.level < slog.LevelWarn:
		return w.Notice(l.text)
	case l.level < slog.LevelError:
		return w.Warning(l.text)
	case l.level < LevelFatal:
		return w.Err(l.text)
	}
	return w.Crit(l.text)
}

// Close implements io.Closer.
func (q *syslogQueue) Close() error {
	close(q.lines)
	select {
	case err := <-q.closed:
		return err
	case <-time.After(syslogFlushTimeout):
		return errSyslogStalled
	}
}
