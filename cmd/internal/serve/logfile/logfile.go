// Package logfile writes the log of a server, to standard error, rotating files or syslog, in the format of nats-server or as JSON.
package logfile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"weir/node/admin/terminal"
	"weir/node/config"
)

// LevelFatal is above those of slog. Everything below slog.LevelDebug is a trace.
const LevelFatal = slog.LevelError + 4

// logFileMode is the permission of log files: they name users and addresses.
const logFileMode = 0o640

// Logger writes lines as operators know them:
//
//	[pid] 2026/11/29 13:36:47.477402 [INF] text
//
// It is a slog.Handler; attributes follow the text as name=value.
type Logger struct {
	*sink
	attrs string
	group string
}

// sink is where the lines of all loggers of a process go.
type sink struct {
	prefix     string
	debug      atomic.Bool
	trace      atomic.Bool
	configured atomic.Bool
	redirected atomic.Bool // to a file or to syslog

	mu        sync.Mutex // guards the rest
	withTime  bool
	utc       bool
	asJSON    bool
	file      string // "" for standard error
	limit     int64
	filesMax  int
	out       io.Writer
	opened    *os.File
	syslog    systemLog // replaces out unless it is nil
	written   int64
	line      []byte
	complaint error // the last failure to write or rotate, shown when the file is reopened
}

// systemLog is a connection to a syslog daemon.
type systemLog interface {
	log(level slog.Level, line []byte) error
	io.Closer
}

// Unconfigured returns a log to standard error, for use until Reload is called.
func Unconfigured() *Logger {
	return &Logger{sink: &sink{prefix: fmt.Sprintf("[%d] ", os.Getpid()), out: os.Stderr, withTime: true}}
}

// Configured reports whether a Reload has succeeded.
func (s *sink) Configured() bool { return s.configured.Load() }

// Reload takes what the configuration says of the log. After an error nothing has changed.
func (s *sink) Reload(c *config.Config) (err error) {
	var daemon systemLog
	if c.Log.File == "" && (c.Log.Syslog || c.Log.RemoteSyslog != "") {
		if daemon, err = dialSyslog(c.Log.RemoteSyslog); err != nil {
			return fmt.Errorf("error connecting to syslog: %w", err)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.file != c.Log.File {
		old, before := s.opened, s.file
		s.file, s.opened, s.out = c.Log.File, nil, os.Stderr
		if s.file != "" {
			if err := s.open(); err != nil {
				s.file, s.opened = before, old
				if old != nil {
					s.out = old
				}
				return fmt.Errorf("error opening logfile: %w", err)
			}
		}
		if old != nil {
			s.complaint = old.Close()
		}
	}
	if s.syslog != nil {
		s.complaint = s.syslog.Close()
	}
	s.syslog = daemon
	s.asJSON = c.Log.JSON
	s.withTime, s.utc, s.limit, s.filesMax = c.Log.Time, c.Log.TimeUTC, c.Log.SizeLimitBytes, c.Log.FilesMax
	s.debug.Store(c.Log.Debug)
	s.trace.Store(c.Log.Trace)
	s.redirected.Store(s.file != "" || daemon != nil)
	s.configured.Store(true)
	return nil
}

func (s *sink) open() error {
	f, err := os.OpenFile(s.file, os.O_WRONLY|os.O_APPEND|os.O_CREATE, logFileMode)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err != nil {
		return err
	}
	s.opened, s.out, s.written = f, f, info.Size()
	return nil
}

// Reopen reopens the log file after rotation.
func (s *sink) Reopen() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.file == "" {
		return nil
	}
	old, complaint := s.opened, s.complaint
	s.complaint = nil
	if err := s.open(); err != nil {
		return err
	}
	if old != nil {
		if err := old.Close(); err != nil {
			return err
		}
	}
	return complaint
}

// ToStderr reports whether the lines go to standard error. It does not wait for a blocked write.
func (s *sink) ToStderr() bool { return !s.redirected.Load() }

// Close flushes the lines that wait for a syslog daemon. Later ones go to standard error.
func (s *sink) Close() (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.syslog != nil {
		err, s.syslog = s.syslog.Close(), nil
		s.redirected.Store(false)
	}
	return err
}

// Enabled implements slog.Handler. Debug lines are not shown when only tracing is on.
func (s *sink) Enabled(_ context.Context, level slog.Level) bool {
	switch {
	case level < slog.LevelDebug:
		return s.trace.Load()
	case level < slog.LevelInfo:
		return s.debug.Load()
	}
	return true
}

// Handle implements slog.Handler.
func (l *Logger) Handle(_ context.Context, record slog.Record) error {
	var attrs strings.Builder
	attrs.WriteString(l.attrs)
	record.Attrs(func(a slog.Attr) bool {
		fmt.Fprintf(&attrs, " %s%s=%v", l.group, a.Key, a.Value)
		return true
	})
	return l.write(record.Time, record.Level, record.Message+attrs.String())
}

// WithAttrs implements slog.Handler.
func (l *Logger) WithAttrs(attrs []slog.Attr) slog.Handler {
	n := *l
	for _, a := range attrs {
		n.attrs += fmt.Sprintf(" %s%s=%v", l.group, a.Key, a.Value)
	}
	return &n
}

// WithGroup implements slog.Handler.
func (l *Logger) WithGroup(name string) slog.Handler {
	n := *l
	n.group += name + "."
	return &n
}

func label(level slog.Level) string {
	switch {
	case level < slog.LevelDebug:
		return "[TRC] "
	case level < slog.LevelInfo:
		return "[DBG] "
	case level < slog.LevelWarn:
		return "[INF] "
	case level < slog.LevelError:
		return "[WRN] "
	case level < LevelFatal:
		return "[ERR] "
	}
	return "[FTL] "
}

func (s *sink) write(at time.Time, level slog.Level, text string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.syslog != nil {
		s.line = appendLine(s.line[:0], text)
		return s.syslog.log(level, s.line)
	}
	if s.utc {
		at = at.UTC()
	}
	if !s.asJSON {
		s.formatText(at, level, text)
	} else if err := s.formatJSON(at, level, text); err != nil {
		return err
	}
	n, err := s.out.Write(s.line)
	s.written += int64(n)
	if err == nil && s.opened != nil && s.limit > 0 && s.written > s.limit {
		err = s.rotate(time.Now())
	}
	if err != nil {
		s.complaint = err
	}
	return err
}

// formatText puts a line in the format of nats-server into s.line.
func (s *sink) formatText(at time.Time, level slog.Level, text string) {
	s.line = append(s.line[:0], s.prefix...)
	if s.withTime {
		s.line = at.AppendFormat(s.line, "2006/01/02 15:04:05.000000 ")
	}
	s.line = appendLine(append(s.line, label(level)...), text)
}

// appendLine appends text as one line. Much of what is logged comes from strangers: names in certificates, of clients and servers,
// paths. Control characters are escaped, so that none of it passes for another line or changes a terminal.
func appendLine(dst []byte, text string) []byte {
	return append(terminal.AppendLine(dst, text), '\n')
}

// rotate moves the full file aside and starts another one under its name.
func (s *sink) rotate(now time.Time) error {
	aside := s.file + now.Format(".2006.01.02.15.04.05.000000000")
	closeErr := s.opened.Close() // Windows does not rename the file while it is open
	if err := os.Rename(s.file, aside); err != nil {
		return errors.Join(err, s.open())
	}
	if err := s.open(); err != nil {
		return errors.Join(err, os.Rename(aside, s.file), s.open()) // the log goes on in the full file
	}
	if closeErr != nil {
		return closeErr
	}

	if s.filesMax <= 0 {
		return nil
	}
	names, err := filepath.Glob(s.file + ".[0-9][0-9][0-9][0-9].*")
	if err != nil {
		return err
	}
	slices.Sort(names)
	for len(names) > s.filesMax-1 {
		if err := os.Remove(names[0]); err != nil {
			return err
		}
		names = names[1:]
	}
	return nil
}
