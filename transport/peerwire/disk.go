package peerwire

import (
	"slices"
	"time"

	"weir/spec/ident"
)

// Disk is what a server says of its disk in a Hello. The zero value stands for a disk that is well, and is all that can be known of a
// release without the field.
type Disk struct {
	// Latency is about how long an append has lately taken, or 0 if that is too short to matter.
	Latency time.Duration `json:"latency,omitempty"`
	// LogStalled and StoreStalled say that calls for the write-ahead log, or for the other files, do not return.
	LogStalled   bool `json:"log_stalled,omitempty"`
	StoreStalled bool `json:"store_stalled,omitempty"`
}

// Stalled reports whether the log or the store has stalled.
func (d Disk) Stalled() bool { return d.LogStalled || d.StoreStalled }

// Space is what a server says of its room for replicas, in bytes.
type Space struct {
	// Store and Memory are the sizes of its replicas of file streams and of memory streams.
	Store  int64 `json:"store,omitempty"`
	Memory int64 `json:"memory,omitempty"`
	// Disk is how many more bytes of streams its disk can take, or -1 if it cannot tell.
	Disk int64 `json:"disk,omitempty"`
	// TooLarge lists the new replicas whose snapshots did not fit on its disk.
	TooLarge []ident.Group `json:"too_large,omitempty"`
}

// Troubles are a server's further reasons to leave leaderships to others. The zero value stands for none, and is all that can be known of a
// release without the field.
type Troubles struct {
	// Damaged lists the groups that have damaged files there, and NoSnapshot those of which it can make no usable checkpoint.
	Damaged    []ident.Group `json:"damaged,omitempty"`
	NoSnapshot []ident.Group `json:"no_snapshot,omitempty"`
	// Truncated says that any other group may belong in these lists too.
	Truncated bool `json:"truncated,omitempty"`
	// DiskFull says that its disk has no room for messages. StoreFull and MemoryFull say that it is over Hello.StoreMax or Hello.MemoryMax.
	DiskFull   bool `json:"disk_full,omitempty"`
	StoreFull  bool `json:"store_full,omitempty"`
	MemoryFull bool `json:"memory_full,omitempty"`
}

// HasDamage reports whether the server's replica of a group may be damaged.
func (t *Troubles) HasDamage(group ident.Group) bool {
	return t.Truncated || slices.Contains(t.Damaged, group)
}

// Equal reports whether both say the same.
func (t *Troubles) Equal(o *Troubles) bool {
	sameGroups := slices.Equal(t.Damaged, o.Damaged) && slices.Equal(t.NoSnapshot, o.NoSnapshot) && t.Truncated == o.Truncated
	return sameGroups && t.DiskFull == o.DiskFull && t.StoreFull == o.StoreFull && t.MemoryFull == o.MemoryFull
}
