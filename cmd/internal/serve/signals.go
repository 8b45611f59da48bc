package serve

import (
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
)

// signalsMax is how many signals may wait to be acted upon.
const signalsMax = 16

// catch installs the signal handlers. It runs before the server announces itself.
func catch() chan os.Signal {
	// Without a handler, the process would die at its next log line once the reader of standard error has gone. Nobody reads this channel,
	// and it stays registered for the last lines of a shutdown.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)

	caught := make(chan os.Signal, signalsMax)
	signal.Notify(caught, syscall.SIGINT, syscall.SIGTERM, signalReopen, signalLameDuck, syscall.SIGHUP)
	return caught
}

// signals are the words of the --signal flag.
var signals = map[string]syscall.Signal{
	"stop": syscall.SIGKILL, "quit": syscall.SIGINT, "term": syscall.SIGTERM,
	"reload": syscall.SIGHUP, "reopen": signalReopen, "ldm": signalLameDuck,
}

// sendSignal implements --signal, whose argument is a signal name and a pid or pid file.
func sendSignal(order string) error {
	word, target, _ := strings.Cut(order, "=")
	signal, known := signals[word]
	if !known {
		return fmt.Errorf("unknown signal %q", word)
	}
	if target == "" {
		return fmt.Errorf("name the process: --signal %s=<pid>, or the path of a PID file", word)
	}
	text := target
	pid, err := strconv.Atoi(text)
	if err != nil {
		content, readErr := os.ReadFile(target)
		if readErr != nil {
			return readErr
		}
		if pid, err = strconv.Atoi(strings.TrimSpace(string(content))); err != nil {
			return fmt.Errorf("%s holds no process id: %w", target, err)
		}
	}
	if pid <= 0 {
		return fmt.Errorf("%d is no process id", pid)
	}
	if signal == syscall.SIGHUP {
		if asked, err := requestReload(pid); asked {
			return err
		}
	}
	if err := kill(pid, signal); err != nil {
		return fmt.Errorf("signal %q to process %d: %w", word, pid, err)
	}
	return nil
}
