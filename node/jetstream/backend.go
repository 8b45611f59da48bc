package jetstream

import (
	"weir/disk/msgstore"
	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/internal/peers"
	"weir/node/internal/step"
	"weir/node/jetstream/internal/api"
	"weir/node/jetstream/internal/api/msgget"
	"weir/node/jetstream/internal/delivery"
	"weir/node/jetstream/internal/mirror"
	"weir/node/multiraft"
	"weir/spec/ident"
)

// This file executes the reads and writes of the JetStream API on the groups of a server. It maps conditions such as a missing
// or stopped replica to the errors that clients expect.

// backendForwarder talks to other servers; see package forward.
type backendForwarder interface {
	// Ask sends a query and calls done with the response, or with nil on timeout.
	Ask(q *api.Question, done func(answer []byte))
	// Reply sends the response to a request, which may have been forwarded to this server.
	Reply(a *multiraft.Account, subject string, hdr, body []byte)
}

// backendRequests dispatches API requests.
type backendRequests interface {
	// Redispatch dispatches a request as if it had just arrived.
	Redispatch(r *api.Request)
}

// backendView describes groups for clients.
type backendView interface {
	// Members describes the replicas of a group.
	Members(group ident.Group) *jsapi.ClusterInfo
}

// Backend implements api.State, api.Groups, api.Broker and api.Cluster. The exported fields must be set before use.
type Backend struct {
	Step      *step.Context
	Tenants   *multiraft.Accounts
	Groups    *multiraft.Groups
	Peers     *peers.Table
	Awaits    *step.Awaits
	Desk      *delivery.Desk
	Mirrors   *mirror.Copier
	Forwarder backendForwarder
	Requests  backendRequests
	View      backendView
	// Server is the identity of this server.
	Server ident.Server

	waiting map[string]*int // by account, the size of the requests that wait at a barrier
	subject []byte          // scratch
}

// Now implements api.State.
func (b *Backend) Now() int64 { return b.Step.Wall }

// Random implements api.State.
func (b *Backend) Random() uint64 { return b.Step.Random.Uint64() }

// Catalog implements api.State.
func (b *Backend) Catalog() *meta.Machine { return b.Groups.Catalog() }

// Stream implements api.State.
func (b *Backend) Stream(id ident.Group) (api.Stream, bool) {
	g := b.Groups.Get(id)
	if g == nil || g.Health.Stopped() || g.Stream == nil {
		return nil, false
	}
	return g.Stream, true
}

// Activity implements api.State.
func (b *Backend) Activity(id ident.Group, consumer uint64) (waiting int, bound bool) {
	return b.Desk.Activity(id, consumer)
}

// Pin implements api.State.
func (b *Backend) Pin(id ident.Group, consumer uint64) (pinID string, since jsapi.Time) {
	pinID, at := b.Desk.Pin(id, consumer)
	if pinID == "" {
		return "", 0
	}
	return pinID, jsapi.Time(b.Step.Wall - (b.Step.Mono - at))
}

// Unpin implements api.State.
func (b *Backend) Unpin(id ident.Group, consumer uint64, priorityGroup string) {
	b.Desk.Unpin(b.Step.Mono, id, consumer, priorityGroup)
}

// Limits implements api.State.
func (b *Backend) Limits(account string) (*jsapi.Limits, bool) {
	limits := b.Tenants.Account(account).Limits()
	return limits, limits != nil
}

// Barrier implements api.Groups.
func (b *Backend) Barrier(id ident.Group, account string, bytes int, then func(*jsapi.Error)) {
	g := b.Groups.Get(id)
	switch {
	case g == nil:
		then(jsapi.CodeClusterNotAvail.Err())
	case g.Health.Stopped():
		then(jsapi.CodeStreamOffline.Err())
	case g.Replica == nil:
		then(jsapi.CodeClusterNotAvail.Err())
	default:
		held, size := b.heldBy(account), waitingSize(id, bytes)
		if account != "" && *held > 0 && *held+size > WaitingBytesMax {
			then(jsapi.CodeInsufficientResources.Err())
			return
		}
		*held += size
		b.Groups.ClientReadBarrier(g, func(ok bool) {
			*held -= size
			if !ok {
				then(jsapi.CodeClusterNotAvail.Err())
				return
			}
			then(nil)
		})
	}
}

// Consult implements api.Groups.
func (b *Backend) Consult(id ident.Group, done func(bool)) {
	b.Groups.ConfirmLeadership(b.Groups.Get(id), done)
}

// Propose implements api.Groups.
func (b *Backend) Propose(id ident.Group, c *command.Command, done func(*effect.Effect)) {
	g := b.Groups.Get(id)
	if g == nil || !g.Health.Stopped() && g.Replica == nil || !b.Groups.Bootstrapped(g) {
		done(&effect.Effect{Kind: effect.Result, Err: jsapi.CodeClusterNotAvail.Err()})
		return
	}
	refused := multiraft.CheckProposalSize(c)
	if refused == nil {
		refused = b.Groups.CheckWritable(g)
	}
	if refused == nil {
		refused = b.exceedsShare(g, c)
	}
	if refused != nil {
		done(&effect.Effect{Kind: effect.Result, Err: refused})
		return
	}
	b.Groups.Propose(g, c, func(result *effect.Effect) {
		if result == nil {
			result = &effect.Effect{Kind: effect.Result, Err: jsapi.CodeClusterNotAvail.Err()}
		}
		done(result)
	})
}

// Fetch implements api.Groups.
func (b *Backend) Fetch(id ident.Group, seq uint64, done func(msgget.Message, msgget.Reading)) {
	g := b.Groups.Get(id)
	if g == nil || g.Health.Stopped() || !b.Groups.CanFetch(g) {
		done(msgget.Message{}, msgget.ReadFailed)
		return
	}
	b.Groups.Fetch(g, seq, func(m *msgstore.Msg, err error) {
		b.Tenants.WorkFor(g.Account)
		switch {
		case err != nil:
			done(msgget.Message{}, msgget.ReadFailed)
		case m == nil:
			done(msgget.Message{}, msgget.ReadGone)
		default:
			done(msgget.Message{Header: m.Header, Payload: m.Payload}, msgget.ReadOK)
		}
	})
}

// Reply implements api.Broker.
func (b *Backend) Reply(account, subject string, header, body []byte) {
	b.Forwarder.Reply(b.Tenants.Account(account), subject, header, body)
}

// HasInterest implements api.Broker.
func (b *Backend) HasInterest(account, subject string) bool {
	b.subject = append(b.subject[:0], subject...)
	return b.Tenants.Account(account).HasInterest(b.subject)
}

// Pull implements api.Broker.
func (b *Backend) Pull(id ident.Group, consumer uint64, r *api.Request) {
	g := b.Groups.Get(id)
	if g == nil || g.Health.Stopped() {
		return
	}
	b.Desk.Pull(b.Step.Mono, delivery.PullRequest{Group: id, Consumer: consumer, Reply: r.Reply, Body: r.Body})
}

// Mirror implements api.State.
func (b *Backend) Mirror(id ident.Group) *jsapi.StreamSourceInfo { return b.Mirrors.Info(id) }

// Sources implements api.State.
func (b *Backend) Sources(id ident.Group) []*jsapi.StreamSourceInfo { return b.Mirrors.Sources(id) }

// Later implements api.Groups.
func (b *Backend) Later(account string, bytes int, then func()) bool {
	return b.Tenants.Defer(account, bytes, then)
}

// Turn implements api.Groups.
func (b *Backend) Turn(account string) bool {
	ready := b.Tenants.Turns.Ready(account, b.Step.Mono)
	if ready {
		b.Tenants.Admit(account)
	}
	return ready
}

// Charge implements api.Groups.
func (b *Backend) Charge(account string, nanos int64) {
	b.Tenants.Turns.Charge(account, b.Step.Mono, nanos)
}
