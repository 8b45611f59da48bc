package multiraft

import (
	"bytes"
	"encoding/json"

	"weir/model/jsapi"
	"weir/node/event"
	"weir/spec/assert"
)

// Marks are what a process has found out or decided about a stream's replica, and the next process must know. They are a part of the
// replica's StreamMetadata, and so end together with its log.
type Marks struct {
	// Diverged says that the replica was once stopped because the other replicas had another state or another log.
	Diverged bool `json:"diverged,omitzero"`
	// HollowedFor is the index of the last snapshot for which the replica has freed blocks whose messages the leader had removed.
	HollowedFor uint64 `json:"hollowed_for,omitzero"`
	// GivenUpAt is the last index that the log had when the server asked for a new replica, in order to make room for a snapshot.
	// GivenUpTime is the cluster time of that request, in Unix nanoseconds.
	GivenUpAt   uint64 `json:"given_up_at,omitzero"`
	GivenUpTime int64  `json:"given_up_time,omitzero"`
}

// markState is the state of the marks of one replica.
type markState struct {
	Marks
	unsaved int // writes of them that are not durable yet
}

// marksIn returns the marks of a recovered replica.
func marksIn(found *event.Group) Marks {
	// Few logs have marks, and decoding them all would dominate a start with many streams.
	var m StreamMetadata
	if !bytes.Contains(found.Log.Meta, []byte(`"marks":`)) || json.Unmarshal(found.Log.Meta, &m) != nil {
		return Marks{}
	}
	return m.Marks
}

// mark changes the marks of the local replica of a stream. It calls then once they are durable, unless the replica has ended by then.
func (gs *Groups) mark(g *Group, change func(*Marks), then func()) {
	r := g.Replica
	change(&g.marks.Marks)

	var m StreamMetadata
	assert.True(json.Unmarshal(r.Meta(), &m) == nil, "a replica has started from its metadata", uint64(g.ID))
	m.Marks = g.marks.Marks
	g.marks.unsaved++
	gs.journal.Barrier(r.MetaWrite(jsapi.AppendJSON(nil, &m)), func() {
		if gs.has(g) && g.Replica == r {
			g.marks.unsaved--
			then()
		}
	})
}

// givenUpNanos is how long a replica counts as given up, which is enough for a restart.
const givenUpNanos = int64(600e9)

// givenUp reports whether the server has recently asked for a new replica to make room. That request can be lost, so it holds no longer
// once the replica has gone on, or after givenUpNanos. A later replacement may have another cause, and the other replicas may have lost
// the messages that the leader had verified.
func (g *Group) givenUp(wall int64) bool {
	age := wall - g.marks.GivenUpTime // negative if the clock has gone back
	return g.marks.GivenUpAt == g.Replica.LastIndex() && max(age, -age) < givenUpNanos
}

// lacksRemoved reports whether the replica may still count messages that it has freed for a snapshot. Their absence is no damage, so its
// blocks are neither verified nor copied. Such a replica lacks committed entries, and can lead only after a rescue or beside old volumes.
// The messages are then really missing.
func (g *Group) lacksRemoved() bool {
	return g.Replica != nil && g.Replica.Applied().Index < g.marks.HollowedFor && !g.Replica.IsLeader()
}
