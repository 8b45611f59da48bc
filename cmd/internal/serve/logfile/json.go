package logfile

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"os"
	"time"

	"weir/node/admin/terminal"
)

// jsonLine is a line of the log under log_format json.
type jsonLine struct {
	Time  string `json:"time,omitempty"`
	Level string `json:"level"`
	PID   int    `json:"pid"`
	Msg   string `json:"msg"`
}

// jsonTimeLayout is RFC 3339 with microseconds.
const jsonTimeLayout = "2006-01-02T15:04:05.000000Z07:00"

// formatJSON puts a JSON object and a line break into s.line.
func (s *sink) formatJSON(at time.Time, level slog.Level, text string) error {
	// The message is escaped as in a text log, because tools such as `jq -r` print it to a terminal.
	line := jsonLine{Level: levelName(level), PID: os.Getpid(), Msg: string(terminal.AppendLine(nil, text))}
	if s.withTime {
		line.Time = at.Format(jsonTimeLayout)
	}

	buffer := bytes.NewBuffer(s.line[:0])
	encoder := json.NewEncoder(buffer)
	encoder.SetEscapeHTML(false) // operators search for subjects with ">"
	err := encoder.Encode(line)
	s.line = buffer.Bytes()
	return err
}

func levelName(level slog.Level) string {
	switch {
	case level < slog.LevelDebug:
		return "TRACE"
	case level >= LevelFatal:
		return "FATAL"
	}
	return level.String()
}
