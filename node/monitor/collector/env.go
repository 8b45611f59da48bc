package collector

import (
	"time"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/stream"
	"weir/node/broker/session"
	"weir/node/broker/subs"
	"weir/node/internal/limits"
	"weir/node/monitor"
	"weir/node/multiraft"
	"weir/node/replica"
	"weir/spec/ident"
)

// Env is the interface to the running server. Its results are neither modified nor retained.
type Env interface {
	Clients
	Streams
	// Self describes this server.
	Self() Self
	// Publish publishes a message of the server itself to a subject of an account, given by its number.
	Publish(account uint64, to, payload []byte)
	// Queues returns the lengths of the internal queues.
	Queues() []monitor.Queue
	// Buffers returns the memory of the caches and queues of streams and routes.
	Buffers() []monitor.MemoryPart
}

// Clients gives read access to the connections and accounts.
type Clients interface {
	// System returns the number of the system account, and its subscriptions.
	System() (uint64, *subs.Table)
	// Routes does the same for any account. The table is nil for an unknown one.
	Routes(account string) (uint64, *subs.Table)
	// Accounts returns all accounts.
	Accounts() []Account
	// Account returns the account with a number.
	Account(number uint64) Account
	// EachSession calls visit with every open connection, in no order. The engine may run during visit.
	EachSession(visit func(*session.Session))
	// Session returns an open connection, or nil.
	Session(id ident.Conn) *session.Session
}

// Streams gives read access to the JetStream state.
type Streams interface {
	// JetStream returns the JetStream configuration and disk state, or nil without JetStream.
	JetStream() *JetStream
	// Catalog returns the catalog of streams; nil on a server without JetStream.
	Catalog() *meta.Machine
	// Group returns the local state of a Raft group, or nil.
	Group(id ident.Group) *Group
	// FillStreamInfo adds the progress of mirrors and sources; FillConsumerInfo adds the delivery state.
	FillStreamInfo(group ident.Group, info *jsapi.StreamInfo)
	FillConsumerInfo(group ident.Group, consumer uint64, info *jsapi.ConsumerInfo)
	// WaitingPullBytes estimates the memory of the pull requests that wait here for the consumers of a stream.
	WaitingPullBytes(group ident.Group) int64
	// APIStats counts the requests to the API of an account; "" stands for all accounts.
	APIStats(account string) jsapi.APIStats
	// RefusedCreations returns the latest requests for streams and consumers that a limit has refused.
	RefusedCreations() limits.Episode
	// ListFallbacks counts by cause the readers of buckets that may not have got the messages of one moment.
	ListFallbacks() []monitor.LimitCount
	// Cluster returns the state of the cluster; nil on a server without one.
	Cluster() *Cluster
	// Leader returns the server that leads a group, 0 when none is known, and since when, in unix nanoseconds, 0 when that is not known.
	Leader(group ident.Group) (server ident.Server, since int64)
	// Contact says when this server heard from another one.
	Contact(server ident.Server) Contact
	// Dependable reports whether another server can be counted on for a majority of a group.
	Dependable(server ident.Server, group ident.Group) bool
	// Stopped returns the streams that are placed here, but whose replica is stopped.
	Stopped() []*meta.Stream
}

// Self is how the server is configured.
type Self struct {
	// Server is the description that clients get when the process has none of its own.
	Server monitor.Server
	// Delegate, if not nil, has a query answered outside of the engine. It reports false if too many are waiting.
	Delegate func(Query) bool
	// ID is the identity of the data directory.
	ID ident.Server
	// Cluster is the name of the cluster, "" without one.
	Cluster string
	// Domain is that of JetStream, which is Enabled or not.
	Domain  string
	Enabled bool
	Tags    []string
}

// Query is a monitoring request on $SYS with the address of its answer. Its body is valid only during the call that receives it.
type Query struct {
	monitor.Question
	// ReplyAccount and Reply are the account and the subject in which the answer is published.
	ReplyAccount, Reply string
}

// Account is an account with its clients.
type Account struct {
	monitor.Tenant
	// Routes are its subscriptions.
	Routes *subs.Table
	// Limits are those of its streams; nil without JetStream.
	Limits *jsapi.Limits
}

// JetStream is the state of persistence as a whole.
type JetStream struct {
	// Configured has the fields that follow from the configuration.
	Configured monitor.JetStream
	// Failed blocks writes until a restart, Full until there is space, and Short all but deletions. Each is nil if it does not apply.
	Failed, Full, Short error
	// Stall explains that the disk does not respond, and StalledFor is for how long; "" and 0 if it does.
	Stall      string
	StalledFor time.Duration
	// Recovering counts the groups that are not open yet after a start.
	Recovering int
}

// Group is the local state of a Raft group.
type Group struct {
	// Entry is the stream in the catalog; nil for the catalog itself.
	Entry *meta.Stream
	// Replica is the replica here, Stream its machine; nil without one.
	Replica *replica.Replica
	Stream  *stream.Machine
	// Bytes is the size of one replica, here or elsewhere.
	Bytes uint64
	// Leads says that this server leads the group and serves it.
	Leads bool
	// Durable says that messages are on the disk.
	Durable bool
	// Orphan says that the stream's account is not configured or has no JetStream.
	Orphan bool
	// AccountRemoved says that the stream's account was removed while the server ran, which does not stop the stream.
	AccountRemoved bool
	// Damaged stops the group on this server. ReadFailed affects some messages, SaveFailed the last checkpoint. Contradicted is a digest
	// mismatch without a majority.
	Damaged, ReadFailed, SaveFailed, Contradicted error
	// Behind explains why the replica is not a current voter, and Lost how the stream has lost its only replica. Each may be "".
	Behind, Lost string
	// LacksRoom is set if the replica waits for a snapshot that did not fit on the disk.
	LacksRoom bool
	// PlacedAt is when the stream's latest placement became known here, in unix nanoseconds.
	PlacedAt int64
	// Repairing is set while damaged data is fetched from other servers.
	Repairing bool
	// ServerRoom and AccountRoom are the storage limits of a stream with a replica here, and Refusals says when limits last refused it.
	ServerRoom, AccountRoom multiraft.Room
	Refusals                multiraft.Refusals
	// MirrorDiverged is set for a mirror that has stopped because its origin was recreated.
	MirrorDiverged bool
	// DropsSinceRestart is set for a memory stream with interest retention that has had no consumer since the server restarted.
	DropsSinceRestart bool
	// LastSave is the time and the duration of the last checkpoint since the start, for monitoring.
	LastSave struct{ Wall, Nanos int64 }
}

// Cluster is the state of the cluster as a whole.
type Cluster struct {
	// Known has all but the catalog's group.
	Known monitor.Cluster
	// Removed says that the catalog has this server no more.
	Removed bool
	// Split explains that the other servers have another catalog, or have given this one up.
	Split string
	// Awaited says what a server without a catalog is waiting for.
	Awaited string
	// View returns the servers that this one reaches, and its rules of placement.
	View func() meta.View
	// Undecided is how the catalogs of the servers differ, when no majority says which is right.
	Undecided error
}

// Contact is the connection state of another server.
type Contact struct {
	// Online says that there is a session with it, or that it is this server.
	Online bool
	// Silent says that nothing arrives in that session.
	Silent bool
	// HeardNanos is the monotonic time of its last frame, if Heard is set.
	HeardNanos int64
	Heard      bool
}
