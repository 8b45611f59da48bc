package jetstream

import (
	"testing"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/node/jetstream/internal/delivery"
	"weir/node/multiraft"
	"weir/node/multiraft/multirafttest"
	"weir/node/replica"
	"weir/spec/ident"
)

func startObserver(config jsapi.StreamConfig) (*multirafttest.Server, *observer, *consumer.State) {
	s := multirafttest.New(config)
	c := s.AddConsumer()
	o := serve(s, Config{Boot: 1}).observer
	s.OnEffect = o.Effect
	o.StreamServed(s.Stream)
	return s, o, c
}

func TestOnlyTheProposerMakesEffectsVisible(t *testing.T) {
	for _, proposer := range []bool{true, false} {
		s, o, c := startObserver(jsapi.StreamConfig{Republish: &jsapi.Republish{Source: "s", Destination: "copy"}})
		want := []string{"Nats-Last-Sequence: 0", `puback {"stream":"S"`, "pull hello", "MSG_TERMINATED.S.C"}
		if !proposer {
			s.OnEffect, want = func(g *multiraft.Group, _ *replica.Batch, f *effect.Effect) { o.Effect(g, nil, f) }, nil
		}
		s.Groups.Publish(s.Stream, &replica.Published{Subject: []byte("s"), Payload: []byte("hello"), Reply: []byte("puback")})
		s.Sync()
		o.dispatcher.Pull(s.Step.Mono, delivery.PullRequest{Group: s.Stream.ID, Consumer: c.ID(), Reply: "pull"})
		o.dispatcher.Flush(s.Step.Mono)
		s.Sync()
		s.Apply(s.Stream, command.Command{Kind: command.Term, Consumer: c.ID(), StreamSeq: 1, ConsumerSeq: 1, Deliveries: 1})
		s.Clients.Expect(t, want...)
	}
}

func TestLostLeadershipEndsWaitingPulls(t *testing.T) {
	s, o, c := startObserver(jsapi.StreamConfig{})
	o.dispatcher.Pull(s.Step.Mono, delivery.PullRequest{Group: s.Stream.ID, Consumer: c.ID(), Reply: "pull"})
	o.LeadershipLost(s.Stream, false)
	s.Clients.Expect(t, "pull NATS/1.0 409 Leadership Change")
}

func TestPublishFailsOnlyIfNoReplicaCanStillCommitIt(t *testing.T) {
	s, o, _ := startObserver(jsapi.StreamConfig{})
	s.Groups.Publish(s.Stream, &replica.Published{Subject: []byte("s"), Reply: []byte("r")})
	waiting := s.Stream.Replica.Retire()

	failOnceDeleted(s.Stream.Account, []string{"r"})([]ident.Server{2})
	s.Clients.Expect(t)

	o.StreamDeleted(s.Stream, waiting) // a standalone server misses nobody
	s.Clients.Expect(t, "r 503")
}
