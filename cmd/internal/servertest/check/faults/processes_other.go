//go:build !linux

package faults

import "errors"

func newProcesses(Options, []Server) (platform, error) {
	return nil, errors.New("the processes of servers can be located on Linux only: use --container, or --fault and --heal")
}

func powerCut([]Server) (Heal, error) { return nil, errors.ErrUnsupported }

// Child is a server that the check has started itself, which needs Linux.
type Child struct{}

// StartChild fails on this system.
func StartChild(_, _ string) (*Child, error) { return nil, errors.New("a power cut needs Linux") }

// Close does nothing.
func (*Child) Close() {}

func (*Child) kill(Server) (Heal, error) { return nil, errors.ErrUnsupported }

func (*Child) powerCutFault() Fault { return Fault{} }
