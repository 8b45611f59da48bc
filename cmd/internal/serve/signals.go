package serve

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"

	"github.com/prometheus/procfs"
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

// sendSignal implements --signal, whose argument is a signal name and, optionally, a pid or pid file.
func sendSignal(order string) error {
	word, _, _ := strings.Cut(order, "=")
	signal, known := signals[word]
	if !known {
		return fmt.Errorf("unknown signal %q", word)
	}
	pid, err := targetOf(order)
	if err != nil {
		return err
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

// targetOf returns the process that an argument of --signal means.
func targetOf(order string) (pid int, err error) {
	word, target, named := strings.Cut(order, "=")
	advice := fmt.Sprintf("name the process: --signal %s=<pid>, or the path of a PID file", word)
	if !named {
		if pid, err = findServer(procfs.DefaultMountPoint); err != nil {
			return 0, fmt.Errorf("%w; %s", err, advice)
		}
		return pid, nil
	}
	// With an unset shell variable, stop=$PID must not kill whichever server is running.
	if target == "" {
		return 0, errors.New(advice)
	}

	pid, err = strconv.Atoi(target)
	if err != nil {
		content, readErr := os.ReadFile(target)
		if readErr != nil {
			return 0, readErr
		}
		if pid, err = strconv.Atoi(strings.TrimSpace(string(content))); err != nil {
			return 0, fmt.Errorf("%s holds no process id: %w", target, err)
		}
	}
	if pid <= 0 {
		return 0, fmt.Errorf("%d is no process id", pid)
	}
	return pid, nil
}
