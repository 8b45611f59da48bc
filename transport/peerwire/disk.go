package peerwire

import "time"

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
