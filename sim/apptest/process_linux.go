package apptest

import (
	"slices"
	"strings"
	"syscall"

	"github.com/prometheus/procfs"
)

// ownProcessGroup lets one signal reach a program and its children. The program dies with this process, even if that gets SIGKILL.
func ownProcessGroup() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// killStrays kills the descendants that have left their process groups. It knows them by the random beginning of a variable that they have
// inherited.
func killStrays(variablePrefix string) {
	all, _ := procfs.AllProcs() // without /proc, the process groups must do
	for _, p := range all {
		env, _ := p.Environ() // the process has ended, or is another user's
		if slices.ContainsFunc(env, func(entry string) bool { return strings.HasPrefix(entry, variablePrefix) }) {
			_ = syscall.Kill(p.PID, syscall.SIGKILL) // it may have ended meanwhile
		}
	}
}
