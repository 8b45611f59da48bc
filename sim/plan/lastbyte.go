package plan

import (
	"fmt"
	"slices"

	"weir/sim/internal/keyed"
)

// LastByte ends a run with disks that are full to the last byte, while another writer takes whatever is freed. A request that removes
// messages must then succeed, and let publishing go on.
type LastByte struct {
	// Remedy is the request.
	Remedy string `json:"remedy"`
	// Replicas is how many servers hold the stream.
	Replicas int `json:"replicas"`
	// CrashMicros, unless 0, is the time from the answer to the request until all servers lose power.
	CrashMicros int64 `json:"crash_us,omitempty"`
}

// The remedies of a LastByte: a purge of all messages, one that keeps the newest, a lower max_msgs, and the deletion of the stream.
const (
	RemedyPurge  = "purge"
	RemedyKeep   = "keep"
	RemedyLimit  = "limit"
	RemedyDelete = "delete"
)

var remedies = []string{RemedyPurge, RemedyKeep, RemedyLimit, RemedyDelete}

const (
	// lastByte is the profile in which every seed that can ends with a LastByte, on top of its usual operations and faults. Of the other
	// seeds, lastBytePerMille do.
	lastByte         = "full"
	lastBytePerMille = 120
	// LastByteReserveBytes is the Node.ReserveBytes of such a plan.
	LastByteReserveBytes = 16 << 10
)

// addLastByte also chooses sizes with which a few hundred messages are many times what the server keeps beside them.
func (g *generator) addLastByte() {
	r := g.rand("last byte")
	drawn := r.Chance(lastBytePerMille) && g.Plant == ""
	if !drawn && g.onTop != lastByte || g.Node.Reconfigured || g.Cluster.EndsAlone > 0 {
		return
	}
	g.Node.ReserveBytes = LastByteReserveBytes
	g.Node.SegmentBytes = max(g.Node.SegmentBytes, 4*LastByteReserveBytes)
	g.Node.BlockBytes = 16 << 10
	g.Node.CheckpointBytes = min(g.Node.CheckpointBytes, 32<<10)
	g.Node.CheckpointLagBytes = keyed.Pick(r, 0, 32<<10)
	g.LastByte = &LastByte{Remedy: keyed.Pick(r, remedies...), Replicas: keyed.Pick(r, 1, g.SafeReplicas())}
	if r.Chance(500) {
		g.LastByte.CrashMicros = int64(r.LogBetween(1, 100_000))
	}
}

func (l *LastByte) validate() error {
	if l != nil && (!slices.Contains(remedies, l.Remedy) || l.Replicas < 1 || !inRun(l.CrashMicros/1000)) {
		return fmt.Errorf("%w: last byte %+v", ErrInvalid, *l)
	}
	return nil
}
