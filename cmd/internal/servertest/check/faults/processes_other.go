//go:build !linux

package faults

import "errors"

func newProcesses(Options, []Server) (platform, error) {
	return nil, errors.New("the processes of servers can be located on Linux only: use --container, or --fault and --heal")
}

func powerCut([]Server) (Heal, error) { return nil, errors.ErrUnsupported }
