//go:build unix && !linux

package testbed

import (
	"errors"
	"os/exec"
	"runtime"
)

// start starts a process, whose syncs cannot be held on this system.
func (d *disk) start(cmd *exec.Cmd, _ <-chan struct{}) error {
	if err := d.setUnsupported(errors.New("this is " + runtime.GOOS)); err != nil {
		return err
	}
	return cmd.Start()
}
