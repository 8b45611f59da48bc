package api

import (
	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/spec/ident"
)

// This file handles the JetStream API requests that administer a cluster: leader step-downs, moves of replicas, and the
// removal of servers and accounts. It chooses the servers involved and proposes the changes to the catalog.

// AdminCluster is the part of the server that a Handler uses. Package api documents the methods.
type AdminCluster interface {
	Random() uint64
	Catalog() *meta.Machine
	Members(group ident.Group) *jsapi.ClusterInfo
	StepDown(group ident.Group, to string, done func(*jsapi.Error))
	Rescue(group ident.Group, view *meta.View, quorum int, done func(*jsapi.RescueResponse))
	Propose(group ident.Group, c *command.Command, done func(*effect.Effect))
}

// AdminCall is the request being handled. A method that fails has answered the request with an error.
type AdminCall interface {
	// Decode reads a JSON body into v. DecodeOptional also accepts a missing body; DecodeRequired refuses an empty object.
	Decode(body []byte, v any) bool
	DecodeOptional(body []byte, v any) bool
	DecodeRequired(body []byte, v any) bool
	// Lookup calls then with the stream that the request names. LookupConsumer also checks that the named consumer exists.
	Lookup(then func(*meta.Stream))
	LookupConsumer(then func(*meta.Stream))
	// View returns this server's view of the cluster for a proposal about a stream; entry may be nil.
	View(entry *meta.Stream) *meta.View
	// Propose proposes a command to the catalog, or forwards the request if another server leads the catalog by now.
	Propose(c *command.Command, done func(*effect.Effect))

	// Refuse answers with an error, Succeed with success, Initiated with the notice that work has begun, and Updated with the
	// info of the stream of a group.
	Refuse(err *jsapi.Error)
	Succeed()
	Initiated()
	Updated(group ident.Group)
	// Rescued answers with the result of a successful rescue.
	Rescued(group ident.Group, r *jsapi.RescueResponse)
}

// AdminHandler handles one request. Its methods do not keep the body.
type AdminHandler struct {
	Cluster AdminCluster
	Call    AdminCall
	// Account and Stream are the arguments in the subject of a request of the system account.
	Account, Stream string
}
