package volatile

import (
	"errors"
	"fmt"
	"math/bits"
	"os"
	"os/exec"
	"runtime"
	"slices"

	"golang.org/x/sys/unix"

	"weir/cmd/internal/servertest/intercept"
)

// A filter cannot be inherited from a thread of this process, as it is in package testbed. The Go runtime calls write on any thread, and
// such a call could wait for a goroutine that in turn waits for the runtime. So a launcher process installs the filter, sends its listener
// through a socket, and then replaces itself with the program.

// launcherSocket is the descriptor of that socket in the launcher.
const launcherSocket = 3

// ErrUnavailable means that this machine does not let a Disk see the calls of a process.
var ErrUnavailable = errors.New("writes cannot be intercepted here; that needs the seccomp notifications of a 64-bit Linux 5.5")

// Launch replaces this process with a program whose calls go to the Disk that has started this process. The arguments are the path of the
// program and its whole command line. Launch returns only if it fails.
func Launch(args []string) error {
	if _, err := unix.Getsockname(launcherSocket); err != nil || len(args) < 2 {
		return errors.New(LaunchArgument + " is a part of `make power-cut`, and cannot be run by itself")
	}
	unix.CloseOnExec(launcherSocket)

	runtime.LockOSThread()
	// Without its Disk, the program could not write any more.
	if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0); err != nil {
		return err
	}
	listener, err := intercept.Install(interceptedCalls...)
	if err != nil {
		return errors.Join(err, unix.Sendmsg(launcherSocket, []byte(err.Error()), nil, nil, 0))
	}
	err = unix.Sendmsg(launcherSocket, []byte("ok"), unix.UnixRights(int(listener.Fd())), nil, 0)
	if err := errors.Join(err, listener.Close()); err != nil {
		return err
	}
	return fmt.Errorf("run %s: %w", args[0], unix.Exec(args[0], args[1:], os.Environ()))
}

// startIntercepted starts a command through a launcher, and returns the listener. After an error, no process is left.
func startIntercepted(cmd *exec.Cmd) (*os.File, error) {
	if bits.UintSize < 64 {
		return nil, ErrUnavailable // file offsets would take two arguments
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	sockets, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(sockets[0])

	launcherEnd := os.NewFile(uintptr(sockets[1]), "launcher")
	cmd.Args = slices.Concat([]string{self, LaunchArgument, cmd.Path}, cmd.Args)
	cmd.Path = self
	cmd.ExtraFiles = []*os.File{launcherEnd}
	err = cmd.Start()
	_ = launcherEnd.Close() // so that the exit of the launcher ends the wait for its message
	if err != nil {
		return nil, err
	}

	listener, err := receiveListener(sockets[0])
	if err != nil {
		_ = cmd.Process.Kill() // it may have exited already
		_ = cmd.Wait()
	}
	return listener, err
}

// receiveListener waits for the only message of a launcher, which has either the listener or the reason why there is none.
func receiveListener(socket int) (*os.File, error) {
	reason := make([]byte, 256)
	control := make([]byte, unix.CmsgSpace(4))
	reasonBytes, controlBytes, _, _, err := unix.Recvmsg(socket, reason, control, unix.MSG_CMSG_CLOEXEC)
	switch {
	case err != nil:
		return nil, err
	case reasonBytes == 0:
		return nil, errors.New("the launcher has ended before it could intercept writes")
	case controlBytes == 0:
		return nil, fmt.Errorf("%w: %s", ErrUnavailable, reason[:reasonBytes])
	}

	messages, err := unix.ParseSocketControlMessage(control[:controlBytes])
	if err != nil {
		return nil, err
	}
	descriptors, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(descriptors[0]), "seccomp"), nil
}
