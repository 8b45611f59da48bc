package jetstream

import (
	"testing"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/jetstream/internal/batch"
	"weir/node/jetstream/internal/delivery"
	"weir/node/multiraft"
	"weir/node/multiraft/multirafttest"
	"weir/node/replica"
	"weir/spec/ident"
)

func startEffects(config jsapi.StreamConfig) (*multirafttest.Server, *EffectDispatcher, *consumer.State) {
	s := multirafttest.New(config)
	c := s.AddConsumer()
	d := &EffectDispatcher{
		Step: s.Step, Tenants: s.Tenants, Groups: s.Groups, Broker: s.Clients,
		Ingest: NewIngest(IngestDeps{Step: s.Step, Tenants: s.Tenants, Groups: s.Groups}, batch.Limits{}),
		Copies: NewCopies(CopiesDeps{Step: s.Step, Tenants: s.Tenants, Groups: s.Groups}),
		Desk:   NewSupply(SupplyDeps{Step: s.Step, Tenants: s.Tenants, Groups: s.Groups, Callbacks: s.Callbacks}, delivery.Config{Boot: 1}).Desk,
	}
	d.Ingest.Desk = d.Desk
	s.OnEffect = d.Effect
	d.StreamServed(s.Stream)
	return s, d, c
}

func TestOnlyTheProposerMakesEffectsVisible(t *testing.T) {
	for _, proposer := range []bool{true, false} {
		s, d, c := startEffects(jsapi.StreamConfig{Republish: &jsapi.Republish{Source: "s", Destination: "copy"}})
		want := []string{"Nats-Last-Sequence: 0", `puback {"stream":"S"`, "pull hello", "MSG_TERMINATED.S.C"}
		if !proposer {
			s.OnEffect, want = func(g *multiraft.Group, _ *replica.Batch, f *effect.Effect) { d.Effect(g, nil, f) }, nil
		}
		s.Groups.Publish(s.Stream, &replica.Published{Subject: []byte("s"), Payload: []byte("hello"), Reply: []byte("puback")})
		s.Sync()
		d.Desk.Pull(s.Step.Mono, delivery.PullRequest{Group: s.Stream.ID, Consumer: c.ID(), Reply: "pull"})
		d.Desk.Flush(s.Step.Mono)
		s.Sync()
		s.Apply(s.Stream, command.Command{Kind: command.Term, Consumer: c.ID(), StreamSeq: 1, ConsumerSeq: 1, Deliveries: 1})
		s.Clients.Expect(t, want...)
	}
}

func TestLostLeadershipEndsWaitingPulls(t *testing.T) {
	s, d, c := startEffects(jsapi.StreamConfig{})
	d.Desk.Pull(s.Step.Mono, delivery.PullRequest{Group: s.Stream.ID, Consumer: c.ID(), Reply: "pull"})
	d.LeadershipLost(s.Stream, false)
	s.Clients.Expect(t, "pull NATS/1.0 409 Leadership Change")
}

// deletion is an API for which the given servers do not confirm a deletion.
type deletion struct {
	effectsAPI
	missing []ident.Server
}

func (d deletion) Ended(_ *meta.Stream, _ uint64, done func([]ident.Server)) { done(d.missing) }

func TestPublishFailsOnlyIfNoReplicaCanStillCommitIt(t *testing.T) {
	s, d, _ := startEffects(jsapi.StreamConfig{})
	s.Groups.Publish(s.Stream, &replica.Published{Subject: []byte("s"), Reply: []byte("r")})
	waiting := s.Stream.Replica.Retire()

	d.API = deletion{missing: []ident.Server{2}}
	d.StreamDeleted(s.Stream, waiting)
	s.Clients.Expect(t)

	d.API = deletion{}
	d.StreamDeleted(s.Stream, waiting)
	s.Clients.Expect(t, "r 503")
}
