package node

import (
	"cmp"

	"weir/disk/msgstore"
	"weir/disk/wal"
	"weir/node/internal/budget"
)

// fitMemory passes their shares of Engine.MemoryBytes to the packages of the disk, unless their sizes are set.
func (c *Config) fitMemory() {
	memory := budget.Budget(c.Engine.MemoryBytes)
	if !memory.Short() {
		return
	}

	log, j := &c.Storage.Log, &c.Engine.JetStream
	log.BufferBytes = cmp.Or(log.BufferBytes, int64(memory.Fit(budget.LogBuffer, wal.SegmentBytesDefault)))
	if bytes := c.affordableBlockBytes(); bytes < msgstore.BlockBytesDefault {
		j.BlockBytes = cmp.Or(j.BlockBytes, bytes)
	}
}

func (c *Config) affordableBlockBytes() int {
	return budget.Budget(c.Engine.MemoryBytes).Fit(budget.Block, msgstore.BlockBytesDefault)
}
