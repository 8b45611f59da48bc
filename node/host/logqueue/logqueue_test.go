package logqueue

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
)

// gate is a handler that blocks until open is closed, and keeps the lines without their padding.
type gate struct {
	slog.Handler
	level slog.Level
	open  chan struct{}
	lines []string
}

func (g *gate) Enabled(_ context.Context, level slog.Level) bool { return level >= g.level }

func (g *gate) Handle(_ context.Context, r slog.Record) error {
	<-g.open
	g.lines = append(g.lines, strings.TrimSpace(r.Message))
	return nil
}

// blocked returns a queue whose handler hangs in the line "first".
func blocked(level slog.Level) (*gate, *Queue, *slog.Logger) {
	g := &gate{level: level, open: make(chan struct{})}
	q := For(g)
	log := slog.New(q)
	log.Log(context.Background(), level-1, "hidden")
	log.Info("first")
	synctest.Wait()
	return g, q, log
}

func (g *gate) expect(t *testing.T, want ...string) {
	t.Helper()
	close(g.open)
	synctest.Wait()
	if !slices.Equal(g.lines, want) {
		t.Errorf("the log has %q, want %q", g.lines, want)
	}
}

// quarter pads a line to a quarter of the queue.
func quarter(text string) string { return text + strings.Repeat(" ", BytesMax/4) }

const twoDropped = "2 log lines were dropped because the log did not keep up; check what reads or stores it"

func TestFullQueueKeepsTheLastLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, q, log := blocked(slog.LevelInfo)
		for _, text := range strings.Fields("a b c d e f") {
			log.Info(quarter(text))
		}
		log.Debug("not shown, so not missed")
		q.Flush()
		if n := q.Dropped(); n != 2 {
			t.Errorf("%d lines are counted as dropped, want 2", n)
		}
		g.expect(t, "first", twoDropped, "c", "d", "e", "f")
	})
}

func TestDebugLinesDisplaceNoOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _, log := blocked(slog.LevelDebug)
		log.Error("before")
		for _, text := range strings.Fields("a b c d") {
			log.Debug(quarter(text))
		}
		log.Error("after")
		g.expect(t, "first", twoDropped, "before", "a", "b", "after")
	})
}

func TestCallOfBlockedHandlerIsPostponed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, q, _ := blocked(slog.LevelInfo)
		for _, text := range []string{"replaced", "no such file"} {
			if err := q.Call("reopen", func() error { return errors.New(text) }); err != nil {
				t.Errorf("a postponed call returns %v", err)
			}
		}
		g.expect(t, "first", "Failed to reopen: no such file")

		if err := q.Call("reopen", func() error { return errors.ErrUnsupported }); err != errors.ErrUnsupported {
			t.Errorf("a call returns %v instead of its error", err)
		}
	})
}

func TestPanicWritesTheWaitingLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, q, log := blocked(slog.LevelInfo)
		defer func() {
			if cause := recover(); cause != "defect" || !slices.Equal(g.lines, []string{"first", "last"}) {
				t.Errorf("after the panic %v the log has %q", cause, g.lines)
			}
		}()
		defer q.FlushOnPanic()
		log.Error("last")
		close(g.open)
		panic("defect")
	})
}
