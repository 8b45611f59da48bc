package serve

import (
	"fmt"
	"slices"
	"strings"

	"github.com/prometheus/procfs"

	"weir/node/embedded/flags"
)

// findServer returns the process id of the only server that runs the same executable as this process. procDir is the mount point of
// Linux's proc file system.
//
// It goes by the path of the executable and not by its name, because Weir is often installed as nats-server, perhaps beside the real one.
func findServer(procDir string) (pid int, err error) {
	executable, pids, err := listServers(procDir)
	switch {
	case err != nil:
		return 0, fmt.Errorf("cannot search for the server on this system (%w)", err)
	case len(pids) == 0:
		return 0, fmt.Errorf("found no server that runs %s and that this user may inspect", executable)
	case len(pids) > 1:
		return 0, fmt.Errorf("found several servers, with the process ids %v", pids)
	}
	return pids[0], nil
}

// listServers returns the path of this process's executable, and the other processes that run it as a server, in ascending order.
func listServers(procDir string) (executable string, pids []int, err error) {
	proc, err := procfs.NewFS(procDir)
	if err != nil {
		return "", nil, err
	}
	self, err := proc.Self()
	if err != nil {
		return "", nil, err
	}
	own, err := programOf(self)
	if err != nil {
		return "", nil, err
	}
	all, err := proc.AllProcs()
	if err != nil {
		return "", nil, err
	}

	for _, p := range all {
		// An error means that the process has just ended, or belongs to another user.
		other, err := programOf(p)
		if err != nil || other != own || p.PID == self.PID {
			continue
		}
		words, err := p.CmdLine()
		if err == nil && len(words) > 0 && startsServer(words[1:]) {
			pids = append(pids, p.PID)
		}
	}
	slices.Sort(pids)
	return own.path, pids, nil
}

// program identifies what a process runs. The namespace tells a server of the host from one with the same path in a container.
type program struct {
	path         string
	pidNamespace uint32
}

func programOf(p procfs.Proc) (program, error) {
	path, err := p.Executable()
	if err != nil {
		return program{}, err
	}
	namespaces, err := p.Namespaces()
	if err != nil {
		return program{}, err
	}
	// Linux adds this suffix once an upgrade has replaced the file under a running server.
	return program{path: strings.TrimSuffix(path, " (deleted)"), pidNamespace: namespaces["pid"].Inode}, nil
}

// startsServer reports whether weir runs a server with these arguments, and not a command such as `weir backup`.
func startsServer(args []string) bool {
	if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		if args[0] != "serve" {
			return false
		}
		args = args[1:]
	}

	f, err := flags.Parse(args)
	if err != nil {
		return true // The process has not exited, so it is of another release, which accepts these flags.
	}
	return !f.Help && !f.Version && !f.Check && f.Signal == ""
}
