package serve

import (
	"context"
	"log/slog"
	"os"
	"syscall"
	"testing"
	"time"
)

func TestSignalNeedsAWordAndAProcess(t *testing.T) {
	for _, order := range []string{"dance=1", "quit=", "quit=/nonexistent", "quit=0", "quit=-1"} {
		if err := sendSignal(order); err == nil {
			t.Errorf("%q is no error", order)
		}
	}
}

// TestSignalsOutlastTheStart asks for a reload while a server is starting, and then for its end.
func TestSignalsOutlastTheStart(t *testing.T) {
	c := &command{log: slog.New(slog.DiscardHandler), caught: make(chan os.Signal, signalsMax)}
	c.caught <- syscall.SIGHUP
	c.caught <- syscall.SIGHUP
	c.caught <- syscall.SIGTERM
	if c.interruptible(time.Hour, func(ctx context.Context) { <-ctx.Done() }) != interrupted {
		t.Error("the start is not interrupted")
	}
	if len(c.caught) != 1 || <-c.caught != syscall.SIGHUP {
		t.Error("the request for a reload is lost")
	}
}

func TestEveryStopSignalEndsAStartThatHangs(t *testing.T) {
	for _, stop := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, signalLameDuck} {
		c := &command{log: slog.New(slog.DiscardHandler), caught: make(chan os.Signal, signalsMax)}
		c.caught <- stop
		if outcome := c.interruptible(time.Millisecond, func(context.Context) { <-t.Context().Done() }); outcome != abandoned {
			t.Errorf("after %q the start is %v", stop, outcome)
		}
	}
}

func TestLameDuckSignalAtTheEndOfAStartIsNoPlainStop(t *testing.T) {
	c := &command{log: slog.New(slog.DiscardHandler), caught: make(chan os.Signal, signalsMax)}
	c.caught <- signalLameDuck
	if outcome := c.interruptible(time.Hour, func(ctx context.Context) { <-ctx.Done() }); outcome != lameDuck {
		t.Errorf("the start is %v", outcome)
	}
}
