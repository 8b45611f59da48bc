package jetstream

import (
	"slices"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/jetstream/internal/api"
	"weir/node/jetstream/internal/rescue"
	"weir/spec/ident"
)

// Members implements api.Cluster.
func (b *Backend) Members(id ident.Group) *jsapi.ClusterInfo {
	return b.View.Members(id)
}

// Leads implements api.Cluster.
func (b *Backend) Leads(id ident.Group) bool {
	g := b.Groups.Get(id)
	return g != nil && !g.Health.Stopped() && g.Leads()
}

// Takes implements api.Cluster.
func (b *Backend) Takes(id ident.Group) bool {
	g := b.Groups.Get(id)
	return g != nil && !g.Health.Stopped() && b.Groups.CanPropose(g)
}

// Leader implements api.Cluster.
func (b *Backend) Leader(id ident.Group) ident.Server { return b.Groups.Leader(id) }

// Servers implements api.Cluster.
func (b *Backend) Servers() []ident.Server {
	ids := []ident.Server{b.Server}
	for _, p := range b.Peers.All() {
		if !p.Silent && p.Hello.JetStream {
			ids = append(ids, p.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

// endedNanos is the timeout of Ended.
const endedNanos = int64(5e9)

// Ended implements api.Cluster.
func (b *Backend) Ended(group ident.Group, index uint64, done func(bool)) {
	b.Awaits.Add(b.Step.Mono+endedNanos, func() bool {
		return b.Groups.Catalog().Applied() >= index && !b.Groups.Dropping(group)
	}, done)
}

// LeasesEnd implements api.Cluster.
func (b *Backend) LeasesEnd(done func()) {
	over := b.Groups.LeasesEnd()
	if over == 0 {
		done()
		return
	}
	b.Awaits.Add(over, func() bool { return false }, func(bool) { done() })
}

// stepDownNanos is the timeout of a leadership transfer.
const stepDownNanos = int64(3e9)

// StepDown implements api.Cluster.
func (b *Backend) StepDown(id ident.Group, to string, done func(*jsapi.Error)) {
	g := b.Groups.Get(id)
	if g == nil || g.Health.Stopped() || !g.Replica.IsLeader() {
		done(jsapi.CodeClusterNotAvail.Err())
		return
	}
	preferred := ident.Server(0)
	if to != "" {
		for _, s := range b.Groups.Catalog().Servers() {
			if s.Name == to {
				preferred = s.ID
			}
		}
	}
	someone, begun := b.Groups.StepDown(g, preferred)
	if !someone {
		done(jsapi.CodeClusterNoPeers.With("no replacement peer connected"))
		return
	}
	if !begun {
		done(jsapi.CodeRaftGeneral.With("the leadership can not be moved now"))
		return
	}
	b.Awaits.Add(b.Step.Mono+stepDownNanos, func() bool {
		leader := b.Groups.Leader(g.ID)
		return leader != 0 && leader != b.Server
	}, func(moved bool) {
		if !moved {
			done(jsapi.CodeRaftGeneral.With("no other replica took the leadership over in time"))
			return
		}
		done(nil)
	})
}

// routesBy reports whether this server routes by the given version of a stream's configuration or a later one. With a replica it routes by
// the applied configuration, otherwise by the catalog (see capture in package multiraft).
func (b *Backend) routesBy(r *api.Routed) bool {
	if b.Groups.Catalog().Applied() < r.Index {
		return false
	}
	g := b.Groups.Get(r.Group)
	if g != nil && g.Account != nil && g.Account.Capturing(g.ID) {
		return false
	}
	return g == nil || g.Health.Stopped() || g.Stream == nil || g.Stream.ConfigVersion() >= r.Version
}

// Routed implements api.Groups. On timeout done is not called. That takes a replica or catalog that lags, so the caller is a cluster's
// server, which has its own deadline.
func (b *Backend) Routed(r api.Routed, done func()) {
	routes, deadline := func() bool { return b.routesBy(&r) }, b.Step.Mono+waitRoutedNanos
	b.Awaits.Add(b.Step.Mono+waitCaptureNanos, routes, func(met bool) {
		// One long step is better than a response that is lost, or sent while subjects are missing.
		if g := b.Groups.Get(r.Group); !met && g != nil && g.Account != nil {
			g.Account.FinishCapture(g.ID)
		}
		b.Awaits.Add(deadline, routes, func(met bool) {
			if met {
				done()
			}
		})
	})
}

const (
	// waitRoutedNanos is the timeout of Routed.
	waitRoutedNanos = int64(2e9)
	// waitCaptureNanos is how long Routed waits for a capture in slices. It is half of what the server that asks allows.
	waitCaptureNanos = int64(500e6)
)

// Ask implements api.Cluster.
func (b *Backend) Ask(q *api.Question, done func([]byte)) { b.Forwarder.Ask(q, done) }

// Forward implements api.Cluster.
func (b *Backend) Forward(r *api.Request) { b.Requests.Redispatch(r) }

// Rescue implements api.Cluster.
func (b *Backend) Rescue(group ident.Group, view *meta.View, quorum int, done func(*jsapi.RescueResponse)) {
	b.rescuer().Coordinate(group, view, quorum, done)
}

// AnswerRescue implements api.Cluster.
func (b *Backend) AnswerRescue(body []byte, done func([]byte)) { b.rescuer().Answer(body, done) }

func (b *Backend) rescuer() *rescue.Rescuer {
	return &rescue.Rescuer{Step: b.Step, Groups: b.Groups, Awaits: b.Awaits, Cluster: b}
}
