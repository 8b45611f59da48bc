package serve

import (
	"errors"
	"os"
	"syscall"
)

// Windows has no signals for these; they never arrive.
const (
	signalReopen   = syscall.Signal(0x100)
	signalLameDuck = syscall.Signal(0x101)
)

var errNoSignals = errors.New("there is no such signal on Windows; use `nats server config reload`, or the console of the server")

// kill ends a process. Other signals cannot be sent to it.
func kill(pid int, signal syscall.Signal) error {
	if signal != syscall.SIGKILL {
		return errNoSignals
	}
	p, err := os.FindProcess(pid)
	if err != nil {
		return err
	}
	return p.Kill()
}
