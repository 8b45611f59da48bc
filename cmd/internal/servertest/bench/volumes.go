//go:build unix

package bench

import (
	"errors"

	"weir/cmd/internal/servertest/testbed"
	"weir/cmd/internal/servertest/volume"
)

// onVolumes reports whether the servers store their data on emulated volumes.
func (o *Options) onVolumes() bool { return o.Volume != volume.Limits{} }

// volumes are the emulated volumes of a trial, in the order of its servers.
type volumes []*volume.Volume

// mountFor gives each server a volume for its data directory, if the options ask for volumes. The server's log file stays outside.
func (vs *volumes) mountFor(o *Options, servers []*testbed.Server) error {
	if !o.onVolumes() {
		return nil
	}
	for _, n := range servers {
		v, err := volume.Mount(o.VolumeCommand, n.DataDir(), o.Volume)
		if err != nil {
			return err
		}
		*vs = append(*vs, v)
	}
	return nil
}

// each calls do for all volumes, even after an error.
func (vs volumes) each(do func(*volume.Volume) error) (err error) {
	for _, v := range vs {
		err = errors.Join(err, do(v))
	}
	return err
}
