package logfile

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"
	"unicode"
	"unicode/utf8"

	"weir/node/config"
)

func TestEveryJSONLineParses(t *testing.T) {
	const odd = "a.> \"},\n{\"level\":\"x\"} \\ \xff\xc3 \x00\x1b[2J \u0085\u2028"
	for name, level := range map[string]slog.Level{
		"TRACE": slog.LevelDebug - 4, "DEBUG": slog.LevelDebug, "INFO": slog.LevelInfo,
		"WARN": slog.LevelWarn, "ERROR": slog.LevelError, "FATAL": LevelFatal,
	} {
		log, _, file := testLog(t, func(c *config.Config) { c.Log.JSON, c.Log.Debug, c.Log.Trace = true, true, true })
		log.Log(t.Context(), level, odd)

		text := content(t, file)
		var line jsonLine
		if err := json.Unmarshal([]byte(text), &line); err != nil || !utf8.ValidString(text) || strings.Count(text, "\n") != 1 {
			t.Fatalf("%q is not one line of JSON: %v", text, err)
		}
		if _, err := time.Parse(time.RFC3339, line.Time); err != nil || line.Level != name {
			t.Errorf("%s: got %+v", name, line)
		}
		if !strings.HasPrefix(line.Msg, `a.> "},`) || strings.ContainsFunc(line.Msg, unicode.IsControl) {
			t.Errorf("the message is %q", line.Msg)
		}
	}
}

func TestAReloadChangesTheFormat(t *testing.T) {
	log, l, file := testLog(t, func(c *config.Config) { c.Log.Time = false })
	log.Info("one")
	if err := l.Reload(&config.Config{Log: config.Log{File: file, JSON: true}}); err != nil {
		t.Fatal(err)
	}
	log.Info("two.>")

	want := fmt.Sprintf("[%[1]d] [INF] one\n"+`{"level":"INFO","pid":%[1]d,"msg":"two.>"}`+"\n", os.Getpid())
	if got := content(t, file); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
