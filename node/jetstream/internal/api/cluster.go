package api

import (
	"slices"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/rules"
	"weir/spec/ident"
)

// Cluster gives access to the other servers. A standalone server has none.
type Cluster interface {
	// Members describes the replicas of the group as they are known here: the leader, "" when none is known, and the other
	// members, ascending by name. Groups of one replica have neither name nor members besides the leader.
	Members(group ident.Group) *jsapi.ClusterInfo
	// Leads reports whether this node leads the group and serves it.
	Leads(group ident.Group) bool
	// CanPropose reports whether this node leads the group and accepts proposals, which it does not during a leadership transfer.
	CanPropose(group ident.Group) bool
	// Leader is the id of the server that leads the group, 0 when none is known.
	Leader(group ident.Group) ident.Server
	// Servers are the ids of the servers with JetStream that can be reached now, this one included, ascending.
	Servers() []ident.Server
	// Stalled reports whether the write-ahead log and the message store of a server are waiting for a disk that has stalled.
	Stalled(server ident.Server) (log, store bool)
	// Leaving reports whether a server has announced that it is about to stop.
	Leaving(server ident.Server) bool
	// AddSpace adds the room of the servers and the sizes of the streams to a view.
	AddSpace(view *meta.View)
	// Query sends the query to the leader of its group, or to its server. For up to WaitNanos it waits for a leader and retries if the
	// recipient cannot answer or is lost. It calls done with the result of API.HandleQuery, or nil on timeout. Query takes ownership of q.
	Query(q *Query, done func(answer []byte))
	// StepDown transfers leadership of a group led here to the named server, or to the most up-to-date follower if the name is empty. It
	// calls done with nil once this node is no longer the leader, or with an error.
	StepDown(group ident.Group, to string, done func(*jsapi.Error))
	// AwaitDeleted calls done with true once the group's deletion, at the given catalog index, is durably known here, or with false on timeout.
	AwaitDeleted(group ident.Group, index uint64, done func(known bool))
	// ErasureState says how far this server has got with the erasure that the entry of a group at an index has ordered.
	ErasureState(group ident.Group, index uint64) jsapi.ErasureState
	// AwaitLeaseExpiry calls done once all read leases that leaders may hold now have expired; immediately if leases are not used.
	AwaitLeaseExpiry(done func())
	// BeginWait makes an orderly stop wait until end is called, which must happen once. QueryDeleted and AwaitLeaseExpiry do not delay a stop.
	BeginWait() (end func())
	// Rescue continues a group with the reachable servers, if at least quorum of them vote in it. HandleRescueQuery answers QueryRescue.
	Rescue(group ident.Group, view *meta.View, quorum int, done func(*jsapi.RescueResponse))
	HandleRescueQuery(body []byte, done func(answer []byte))
	// PlanRescue tells what has lost its majority, for the streams from an offset in the catalog on.
	PlanRescue(offset int, done func(*jsapi.RescuePlanResponse))
	// CheckLost returns an error if the stream's only replica seems to be gone for good. ConfirmLost makes sure of that.
	CheckLost(group ident.Group) *jsapi.Error
	ConfirmLost(entry *meta.Stream, done func(lost bool))
	// Version returns the cluster version, whose commands every group that is led here takes. The catalog's version rises earlier, before
	// the streams have been raised, so it decides only about commands for the catalog.
	Version() rules.Version
	// Require returns an error for the client, which names what, unless the cluster version has the change.
	Require(change rules.Change, what string) *jsapi.Error
	// Forward dispatches a request as if it had just arrived here. It takes ownership of r.
	Forward(r *Request)
}

// Query is a request from one server's API to another's.
type Query struct {
	// Topic is one of the queries below.
	Topic string
	// Group, when it is not 0, is the group whose leader is asked; otherwise Server is.
	Group  ident.Group
	Server ident.Server
	// Account is the account that the query is about and counts against. It is empty for the server's own queries.
	Account string
	// Version is the minimum configuration version that the answer must reflect.
	Version uint64
	// Body holds the arguments of the query.
	Body []byte
	// WaitNanos is how long to wait for an answer.
	WaitNanos int64
}

// The queries.
const (
	// QueryInfo asks for a jsapi.StreamInfo. Body is the configuration version that the asking server has, as a uvarint.
	QueryInfo = "info"
	// QueryLimits asks whether the existing consumers satisfy the consumer limits of the configuration in Body.
	QueryLimits = "limits"
	// QueryDeleted asks whether a server knows, even after a restart, that a group was deleted; see encodeChange.
	QueryDeleted = "ended"
	// QueryErasure asks a server for its jsapi.ErasureState; see encodeChange.
	QueryErasure = "erasure"
	// QueryUsage asks for the usage of the streams of an account that the server leads.
	QueryUsage = "usage"
	// QueryQuorum asks the leader of a group whether a majority of it answers now.
	QueryQuorum = "majority"
	// QueryRouted asks a server to answer once it routes by the configuration of a stream in Version; see encodeChange.
	QueryRouted = "routed"
	// QueryRestore asks the leader of a stream under restore to propose the commands in Body.
	QueryRestore = "restore"
	// QueryTrim asks the leader of a staged stream to carry out the jsapi.Trim in Body.
	QueryTrim = "trim"
	// QueryRescue asks a server to take part in a rescue; see package rescue.
	QueryRescue = "rescue"
	// QueryMoment asks a server to take one step of a backup's moment; see moment.go.
	QueryMoment = "moment"
)

// Timeouts for answers from other servers. Clients wait five seconds.
const (
	createWaitNanos = int64(4_800e6)
	listWaitNanos   = int64(4_000e6)
	usageWaitNanos  = int64(2_000e6)
)

// clustered reports whether other servers take part.
func (a *API) clustered() bool { return a.config.Cluster != "" }

// Target returns the group whose leader answers the request, or false if it needs no leader. The client's server uses it to route
// the request.
func (a *API) Target(account string, subject []byte) (group ident.Group, ok bool) {
	e, args, ok := find(subject)
	switch {
	case account == a.config.SystemAccount && account != "":
		// A rescue is for a catalog without a leader.
		rescues := ok && (e.kind == jsapi.TypeMetaRescue || e.kind == jsapi.TypeRescuePlan)
		return meta.Group, !rescues
	case !ok || e.system:
		return 0, false
	case e.catalog:
		return meta.Group, true
	}
	name := a.streamName(account, args.stream)
	entry := a.backend.Catalog().DirectReader(account, name)
	if entry != nil && (entry.Name == name || e.words == directGetWords) {
		return entry.Group, true
	}
	return meta.Group, true
}

// Unavailable answers a request whose group has no known leader.
func (a *API) Unavailable(r *Request) Outcome {
	e, args, ok := a.endpoint(r)
	if !ok {
		return Ignored
	}
	if e.direct != nil {
		return NoResponders
	}
	c := a.call(e, args, r)
	c.begin(r)
	err := c.unavailable()
	// nats.go ends a watcher for good if its stream is "offline", and tries again if JetStream is "temporarily unavailable".
	if jsapi.CodeStreamOffline.Is(err) && e.kind == jsapi.TypeConsumerCreate && replacesWatcher(r.Body) {
		err = jsapi.CodeClusterNotAvail.Err()
	}
	c.refuse(err)
	return Handled
}

// replacesWatcher reports whether a request creates an ordered push consumer at a sequence, as a library does after missed heartbeats.
func replacesWatcher(body []byte) bool {
	var request jsapi.ConsumerCreateRequest
	if jsapi.Decode(body, &request, false) != nil {
		return false
	}
	return request.Config.Ordered() && request.Config.Push() && request.Config.OptStartSeq != 0
}

// unavailable returns the error for a request that cannot be served: the catalog or the stream has no known leader, or all of the stream's
// servers are offline.
func (c *call) unavailable() *jsapi.Error {
	entry := c.backend.Catalog().Stream(c.account, c.stream)
	if c.endpoint.catalog || entry == nil {
		return jsapi.CodeClusterNotAvail.Err()
	}
	if lost := c.backend.CheckLost(entry.Group); lost != nil {
		return lost
	}
	members := c.backend.Members(entry.Group)
	for _, m := range members.Replicas {
		if !m.Offline {
			return jsapi.CodeClusterNotAvail.Err()
		}
	}
	return jsapi.CodeStreamOffline.Err()
}

// copied returns a copy of the request that stays valid.
func (r *Request) copied() *Request {
	kept := *r
	kept.Subject, kept.Reply = slices.Clone(r.Subject), slices.Clone(r.Reply)
	kept.Body = append([]byte(nil), r.Body...)
	if !r.sharesHeader {
		kept.Header = append([]byte(nil), r.Header...)
	}
	return &kept
}
