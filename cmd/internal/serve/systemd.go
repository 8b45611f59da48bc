package serve

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"

	"github.com/coreos/go-systemd/v22/daemon"
)

// notifyReady ends `systemctl start` for a unit of Type=notify. Elsewhere it does nothing.
func (c *command) notifyReady() {
	if _, err := daemon.SdNotify(false, daemon.SdNotifyReady); err != nil {
		c.log.Warn("Could not tell systemd that the server is ready: " + err.Error())
	}
}

// Neither a signal nor a notification can tell `systemctl reload` that a reload has failed. So the unit names a directory in runtimeDirVariable,
// where the server listens on a socket. Each connection asks for a reload, and gets reloadDone or the text of the error.
const (
	runtimeDirVariable = "WEIR_RUNTIME_DIR"
	reloadDone         = "reloaded"
)

// reloadSocket returns the path for the server with a process id, or "" if no directory is named.
func reloadSocket(pid int) string {
	dir := os.Getenv(runtimeDirVariable)
	if dir == "" {
		return ""
	}
	return filepath.Join(dir, fmt.Sprintf("reload-%d.sock", pid))
}

// answerReloads serves the socket, if there is to be one, until stop is called.
func (c *command) answerReloads(reload func() error) (stop func()) {
	path := reloadSocket(os.Getpid())
	if path == "" {
		return func() {}
	}
	unavailable := func(err error) { c.log.Warn("Only this log will tell whether a reload has failed: " + err.Error()) }

	_ = os.Remove(path) // A killed server may have had the same process id. Listen reports what is still in the way.
	listener, err := net.Listen("unix", path)
	if err != nil {
		unavailable(err)
		return func() {}
	}

	go func() {
		defer listener.Close() // This removes the socket, so that reloads go by signal from then on.
		for {
			conn, err := listener.Accept()
			if err != nil {
				if !errors.Is(err, net.ErrClosed) {
					unavailable(err)
				}
				return
			}

			outcome := reloadDone
			if err := reload(); err != nil {
				outcome = err.Error()
			}
			_, _ = io.WriteString(conn, outcome) // The log has it too.
			_ = conn.Close()
		}
	}()
	return func() { _ = listener.Close() }
}

// requestReload has a server reload, and returns the outcome. asked is false if the server has no socket: it may have run since before its
// package was upgraded.
func requestReload(pid int) (asked bool, err error) {
	path := reloadSocket(pid)
	if path == "" {
		return false, nil
	}
	conn, err := net.Dial("unix", path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return true, fmt.Errorf("ask process %d to reload: %w", pid, err)
	}
	defer conn.Close()

	switch outcome, err := io.ReadAll(conn); {
	case err != nil || len(outcome) == 0:
		return true, fmt.Errorf("process %d has not answered the request to reload; see its log", pid)
	case string(outcome) != reloadDone:
		return true, fmt.Errorf("the server keeps its configuration: %s", outcome)
	}
	return true, nil
}
