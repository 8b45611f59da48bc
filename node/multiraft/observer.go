package multiraft

import (
	"time"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/meta"
	"weir/node/replica"
)

// Observer is the layer above the groups. It receives their events, and does for them what needs clients or other servers.
type Observer interface {
	// Committed reports the commit latency of an entry proposed here.
	Committed(nanos int64)
	// Displacing precedes the effects of an entry that removes messages of which local consumers need copies; see Groups.FetchDisplaced.
	Displacing(g *Group)
	// Effect carries out an effect of an applied entry, in the order of the log. batch has the callers that wait for results; it is nil
	// when the entry was not proposed here in this run of the process.
	Effect(g *Group, batch *replica.Batch, f *effect.Effect)
	// Applied is called after all effects of a stream entry. stored means that messages were added, changed that messages were removed or
	// the configuration changed.
	Applied(g *Group, stored, changed bool)
	// Closing is replica.Config.Closing for a stream.
	Closing(g *Group, batch []byte, messages int)
	// ProposalDropped reports that no command of the batch will ever be applied.
	ProposalDropped(g *Group, batch *replica.Batch)

	// Elected is called when this server starts leading a group. For a stream, StreamServed follows once it can be served.
	Elected(g *Group)
	StreamServed(g *Group)
	// Transferring is called before this server passes the leadership of a group on. The successor gets what the observer proposes.
	Transferring(g *Group)
	// AwaitsDeliveries is replica.Config.AwaitsDeliveries. Groups.ResumeTransfer has it asked again.
	AwaitsDeliveries(g *Group) bool
	// Resigning follows when the transfer no longer waits for deliveries; see replica.Config.Resigning.
	Resigning(g *Group) (inFull bool)
	// LeadershipLost is called when this server stops leading the group. stalled means that there is no quorum.
	LeadershipLost(g *Group, stalled bool)

	// StreamCreated reports that a stream was created, restored or updated.
	StreamCreated(entry *meta.Stream)
	// StreamChanging is called before a stream's catalog entry is replaced by next, which is nil if the stream is deleted.
	StreamChanging(g *Group, next *meta.Stream)
	// ProposingConfig is called on a stream's leader before it proposes a new configuration. What the observer proposes precedes that.
	ProposingConfig(g *Group)
	// StreamDeleting is called just before a deleted stream is removed, while it can still be looked up.
	StreamDeleting(g *Group)
	// StreamDeleted is called after the local replica of a deleted stream is removed. waiting are the batches whose outcome is unknown.
	StreamDeleted(g *Group, waiting []*replica.Batch)
	// StreamLost reports that the only replica of a stream, which this server was to take over, is gone; see Groups.Lost.
	StreamLost(g *Group)
	// ReplicaDropped reports that the local replica was dropped while the stream lives on elsewhere.
	ReplicaDropped(g *Group)
	// ServerRemoved is called on the catalog leader when a server is removed from the cluster.
	ServerRemoved(s *meta.Server)

	// Release unsubscribes a stream from its subjects; see bridge.Account.Capture.
	Release(g *Group)
	// NextSchedule returns the stream time at which its next message schedule is due, or 0.
	NextSchedule(g *Group) int64
	// RunSchedules proposes the schedules and dead letters that are due, and returns the command that runs the other timers.
	// Those of consumers are to stay behind the present by lag.
	RunSchedules(g *Group) (tick command.Kind, lag time.Duration)
	// QueryQuorum asks the stream's leader whether it is in contact with a majority. done gets false on timeout.
	QueryQuorum(g *Group, done func(confirmed bool))
}
