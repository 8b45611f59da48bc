package effects

import (
	"testing"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/batch"
	"weir/node/copies"
	"weir/node/delivery"
	"weir/node/groups"
	"weir/node/ingest"
	"weir/node/replica"
	"weir/node/roomtest"
	"weir/node/supply"
	"weir/spec/ident"
)

func start(config jsapi.StreamConfig) (*roomtest.Server, *Dispatcher, *consumer.State) {
	s := roomtest.New(config)
	c := s.AddConsumer()
	d := &Dispatcher{
		Step: s.Step, Tenants: s.Tenants, Groups: s.Groups, Broker: s.Clients,
		Ingest: ingest.New(ingest.Parts{Step: s.Step, Tenants: s.Tenants, Groups: s.Groups}, batch.Limits{}),
		Copies: copies.New(copies.Parts{Step: s.Step, Tenants: s.Tenants, Groups: s.Groups}),
		Desk:   supply.New(supply.Parts{Step: s.Step, Tenants: s.Tenants, Groups: s.Groups, Callbacks: s.Callbacks}, delivery.Config{Boot: 1}).Desk,
	}
	d.Ingest.Desk = d.Desk
	s.OnEffect = d.Effect
	d.Serves(s.Stream)
	return s, d, c
}

func TestOnlyTheProposerMakesEffectsVisible(t *testing.T) {
	for _, proposer := range []bool{true, false} {
		s, d, c := start(jsapi.StreamConfig{Republish: &jsapi.Republish{Source: "s", Destination: "copy"}})
		want := []string{"Nats-Last-Sequence: 0", `puback {"stream":"S"`, "pull hello", "MSG_TERMINATED.S.C"}
		if !proposer {
			s.OnEffect, want = func(g *groups.Group, _ *replica.Batch, f *effect.Effect) { d.Effect(g, nil, f) }, nil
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
	s, d, c := start(jsapi.StreamConfig{})
	d.Desk.Pull(s.Step.Mono, delivery.PullRequest{Group: s.Stream.ID, Consumer: c.ID(), Reply: "pull"})
	d.Lost(s.Stream, false)
	s.Clients.Expect(t, "pull NATS/1.0 409 Leadership Change")
}

// deletion is an API for which the given servers do not confirm a deletion.
type deletion struct {
	API
	missing []ident.Server
}

func (d deletion) Ended(_ *meta.Stream, _ uint64, done func([]ident.Server)) { done(d.missing) }

func TestPublishFailsOnlyIfNoReplicaCanStillCommitIt(t *testing.T) {
	s, d, _ := start(jsapi.StreamConfig{})
	s.Groups.Publish(s.Stream, &replica.Published{Subject: []byte("s"), Reply: []byte("r")})
	waiting := s.Stream.Replica.Retire()

	d.API = deletion{missing: []ident.Server{2}}
	d.Ended(s.Stream, waiting)
	s.Clients.Expect(t)

	d.API = deletion{}
	d.Ended(s.Stream, waiting)
	s.Clients.Expect(t, "r 503")
}
