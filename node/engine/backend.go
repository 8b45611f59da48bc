package engine

import (
	"slices"

	"weir/disk/msgstore"
	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/api"
	"weir/node/api/msgget"
	"weir/node/delivery"
	"weir/node/quota"
	"weir/spec/ident"
)

// backend adapts the engine to the interfaces of package api.
type backend struct{ e *Engine }

// Now implements api.State.
func (b backend) Now() int64 { return b.e.wall }

// Random implements api.State.
func (b backend) Random() uint64 { return b.e.random.Uint64() }

// Catalog implements api.State.
func (b backend) Catalog() *meta.Machine { return b.e.groups.Catalog() }

// Stream implements api.State.
func (b backend) Stream(id ident.Group) (api.Stream, bool) {
	g := b.e.groups.Get(id)
	if g == nil || g.Health.Stopped() || g.Stream == nil {
		return nil, false
	}
	return g.Stream, true
}

// Activity implements api.State.
func (b backend) Activity(id ident.Group, consumer uint64) (waiting int, bound bool) {
	return b.e.desk.Activity(id, consumer)
}

// Pin implements api.State.
func (b backend) Pin(id ident.Group, consumer uint64) (pinID string, since jsapi.Time) {
	pinID, at := b.e.desk.Pin(id, consumer)
	if pinID == "" {
		return "", 0
	}
	return pinID, jsapi.Time(b.e.wall - (b.e.now.Mono - at))
}

// Unpin implements api.State.
func (b backend) Unpin(id ident.Group, consumer uint64, priorityGroup string) {
	b.e.desk.Unpin(b.e.now.Mono, id, consumer, priorityGroup)
}

// Limits implements api.State.
func (b backend) Limits(account string) (*jsapi.Limits, bool) {
	limits := b.e.accountNamed[account].Limits()
	return limits, limits != nil
}

// Barrier implements api.Groups.
func (b backend) Barrier(id ident.Group, then func(*jsapi.Error)) {
	g := b.e.groups.Get(id)
	switch {
	case g == nil:
		then(jsapi.CodeClusterNotAvail.Err())
	case g.Health.Stopped():
		then(jsapi.CodeStreamOffline.Err())
	case g.Replica == nil:
		then(jsapi.CodeClusterNotAvail.Err())
	default:
		b.e.groups.Barrier(g, func(ok bool) {
			if !ok {
				then(jsapi.CodeClusterNotAvail.Err())
				return
			}
			then(nil)
		})
	}
}

// Consult implements api.Groups.
func (b backend) Consult(id ident.Group, done func(bool)) {
	b.e.groups.Consult(b.e.groups.Get(id), done)
}

// Propose implements api.Groups.
func (b backend) Propose(id ident.Group, c *command.Command, done func(*effect.Effect)) {
	e := b.e
	g := b.e.groups.Get(id)
	if g == nil || !g.Health.Stopped() && g.Replica == nil || !e.groups.Formed(g) {
		done(&effect.Effect{Kind: effect.Result, Err: jsapi.CodeClusterNotAvail.Err()})
		return
	}
	refused := quota.Oversized(c)
	if refused == nil {
		refused = e.groups.Refuses(g)
	}
	if refused != nil {
		done(&effect.Effect{Kind: effect.Result, Err: refused})
		return
	}
	e.groups.Propose(g, c, func(result *effect.Effect) {
		if result == nil {
			result = &effect.Effect{Kind: effect.Result, Err: jsapi.CodeClusterNotAvail.Err()}
		}
		done(result)
	})
}

// Fetch implements api.Groups.
func (b backend) Fetch(id ident.Group, seq uint64, done func(msgget.Message, msgget.Reading)) {
	g := b.e.groups.Get(id)
	if g == nil || g.Health.Stopped() || !b.e.groups.CanRead(g) {
		done(msgget.Message{}, msgget.ReadFailed)
		return
	}
	b.e.groups.Fetch(g, seq, func(m *msgstore.Msg, err error) {
		b.e.workFor(g.Account)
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
func (b backend) Reply(account, subject string, header, body []byte) {
	b.e.replyTo(b.e.accountNamed[account], subject, header, body)
}

// HasInterest implements api.Broker.
func (b backend) HasInterest(account, subject string) bool {
	return b.e.accountNamed[account].HasInterest([]byte(subject))
}

// Pull implements api.Broker.
func (b backend) Pull(id ident.Group, consumer uint64, r *api.Request) {
	g := b.e.groups.Get(id)
	if g == nil || g.Health.Stopped() {
		return
	}
	b.e.desk.Pull(b.e.now.Mono, delivery.PullRequest{Group: id, Consumer: consumer, Reply: r.Reply, Body: r.Body})
}

// Members implements api.Cluster.
func (b backend) Members(id ident.Group) *jsapi.ClusterInfo {
	return b.e.view.Members(id)
}

// Leads implements api.Cluster.
func (b backend) Leads(id ident.Group) bool {
	g := b.e.groups.Get(id)
	return g != nil && !g.Health.Stopped() && g.Leads()
}

// Takes implements api.Cluster.
func (b backend) Takes(id ident.Group) bool {
	g := b.e.groups.Get(id)
	return g != nil && !g.Health.Stopped() && b.e.groups.Accepts(g)
}

// Leader implements api.Cluster.
func (b backend) Leader(id ident.Group) ident.Server { return b.e.groups.Leader(id) }

// Servers implements api.Cluster.
func (b backend) Servers() []ident.Server {
	ids := []ident.Server{b.e.config.Server}
	for _, p := range b.e.peers.All() {
		if !p.Silent && p.Hello.JetStream {
			ids = append(ids, p.ID)
		}
	}
	slices.Sort(ids)
	return ids
}
