package node

import (
	"cmp"
	"math/bits"

	"weir/disk/msgstore"
	"weir/disk/wal"
	"weir/node/engine"
	"weir/node/storage"
)

// Besides the messages, a data directory holds the log, removed messages that wait for a checkpoint, and reserves. Each of these is a few
// units large, where a unit is a share of the volume, so that together they leave well over half of it to the messages.
const (
	unitsPerVolume = 64
	unitBytesMin   = 1 << 20
)

// VolumeBytesAmple is the size from which Config.VolumeBytes reduces no default.
const VolumeBytesAmple = unitsPerVolume * wal.SegmentBytesDefault

// fitVolume chooses the sizes that are not set by VolumeBytes.
func (c *Config) fitVolume() {
	if c.VolumeBytes == 0 {
		return
	}
	// A power of two makes servers with about the same volume cut their blocks alike, so that snapshots can reuse them.
	share := max(min(c.VolumeBytes, VolumeBytesAmple)/unitsPerVolume*9/8, unitBytesMin) // a file system keeps some of it
	unit := int64(1) << (bits.Len64(uint64(share)) - 1)

	s := &c.Storage
	s.ReserveBytes = cmp.Or(s.ReserveBytes, min(unit, storage.ReserveBytesDefault))
	s.LogReserveBytes = cmp.Or(s.LogReserveBytes, min(unit/4, storage.LogReserveBytesDefault))
	if c.Engine.Cluster.Name != "" {
		s.SnapshotReserveBytes = cmp.Or(s.SnapshotReserveBytes, min(unit/2, storage.ReserveBytesDefault))
	}
	// The log's room must take the largest entry, and a deletion after it.
	entry := max(int64(c.Engine.Limits.PayloadBytes), unitBytesMin)
	s.Log.ReserveBytes = cmp.Or(s.Log.ReserveBytes, max(4*s.LogReserveBytes, 2*entry))
	s.Log.SegmentBytes = cmp.Or(s.Log.SegmentBytes, max(unit, (s.Log.ReserveBytes+unitBytesMin-1)/unitBytesMin*unitBytesMin))

	j := &c.Engine.JetStream
	if unit < engine.CheckpointBytesDefault {
		j.CheckpointBytes = cmp.Or(j.CheckpointBytes, int(unit))
		j.CheckpointLagBytes = cmp.Or(j.CheckpointLagBytes, int(unit))
	}
	if unit < msgstore.BlockBytesDefault {
		j.BlockBytes = cmp.Or(j.BlockBytes, min(int(unit), c.affordableBlockBytes()))
	}
}
