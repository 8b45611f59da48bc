//go:build unix

package main

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/spec/soak"
)

// sharedMessages is the number of messages in one case. The smallest expected share is a fifth of them. Chance halves that less than once
// in 10^10.
const sharedMessages = 700

// leafNode is the index of the leaf node, after the three servers of the cluster.
const leafNode = 3

// Shares in percent: all messages, and any number but 0.
const only, some = 100, -1

// TestSharesInAClusterWithALeafNode holds Weir and nats-server to the same table of who receives what, and how often.
func TestSharesInAClusterWithALeafNode(t *testing.T) {
	soak.Only(t, soak.Elections)

	fromClients := []string{"core", "mapped", "imported", "service"}
	all := append([]string{"pushed", "republished"}, fromClients...)
	cases := []struct {
		ways    []string
		from    int
		members [4]int
		percent [4]int
	}{
		{all, 0, [4]int{1, 1, 1, 0}, [4]int{33, 33, 33, 0}},
		{all, 0, [4]int{1, 3, 1, 0}, [4]int{20, 60, 20, 0}},
		{all, 1, [4]int{4, 0, 1, 0}, [4]int{80, 0, 20, 0}},
		{all, 1, [4]int{0, 0, 0, 2}, [4]int{0, 0, 0, only}},
		{fromClients, 0, [4]int{0, 0, 1, 3}, [4]int{0, 0, only, 0}},
		{[]string{"core", "mapped", "service"}, 1, [4]int{0, 1, 0, 3}, [4]int{0, only, 0, 0}},
		// nats-server gives the turns of the leaf node's members to whoever follows them in its list.
		{fromClients, 0, [4]int{1, 1, 0, 1}, [4]int{some, some, 0, 0}},
		{[]string{"core"}, leafNode, [4]int{1, 3, 1, 0}, [4]int{20, 60, 20, 0}},
		{[]string{"core"}, leafNode, [4]int{1, 1, 1, 1}, [4]int{0, 0, 0, only}},
	}

	inAllPairs(t, func(t *testing.T, weirHub, weirSpoke bool) {
		s := startShareSystem(t, weirHub, weirSpoke)
		var trials []*shareTrial
		for i, c := range cases {
			for _, way := range c.ways {
				trial := &shareTrial{way: way, name: fmt.Sprint(way, i), from: c.from, members: c.members, percent: c.percent}
				trial.subscribe(t, s.a)
				trials = append(trials, trial)
			}
		}
		barrier(t, s.a...)

		for _, trial := range trials {
			s.publish(trial.way, trial.name, trial.from)
		}
		for _, trial := range trials {
			awaitCondition(t, trial.observed)
		}
		barrier(t, s.a...)

		for _, trial := range trials {
			trial.check(t)
		}
	})
}

// shareTrial sends messages by one way to a queue group, and to a plain subscription at each server.
type shareTrial struct {
	way, name          string
	from               int
	members, percent   [4]int
	workers, observers [4]chan *nats.Msg
}

func (r *shareTrial) subscribe(t *testing.T, clients []*nats.Conn) {
	subject := r.way + "." + r.name
	for i, nc := range clients {
		r.workers[i], r.observers[i] = make(chan *nats.Msg, 2*sharedMessages), make(chan *nats.Msg, 2*sharedMessages)
		must(nc.ChanSubscribe(subject, r.observers[i]))(t)
		for range r.members[i] {
			must(nc.ChanQueueSubscribe(subject, "workers", r.workers[i]))(t)
		}
	}
}

// observed returns an error unless each plain subscription has each message once.
func (r *shareTrial) observed(context.Context) error {
	for i, got := range r.observers {
		if len(got) != sharedMessages {
			return fmt.Errorf("%s: the subscription at server %d has %d of %d messages", r.name, i, len(got), sharedMessages)
		}
	}
	return nil
}

func (r *shareTrial) check(t *testing.T) {
	noError(t, r.observed(t.Context()))

	total := 0
	for i, percent := range r.percent {
		want, got := sharedMessages*percent/100, len(r.workers[i])
		total += got
		fair := got >= want/2 && got <= 2*want
		if percent == some {
			fair = got > 0
		}
		if !fair {
			t.Errorf("%s with the members %v: server %d gets %d of %d messages, want %d%%", r.name, r.members, i, got, sharedMessages, percent)
		}
	}
	if total != sharedMessages {
		t.Errorf("%s: the group gets %d of %d messages", r.name, total, sharedMessages)
	}
}

// shareSystem is a cluster of three with a leaf node at its first server. It has a client of account A at each, and one of B in the cluster.
type shareSystem struct {
	t    *testing.T
	a, b []*nats.Conn
}

func startShareSystem(t *testing.T, weirHub, weirSpoke bool) *shareSystem {
	const config = `server_name: n%d, jetstream {}, leafnodes { ` + anyPort + ` }
		cluster { name: H, pool_size: -1, listen: "127.0.0.1:%d", routes: ["nats://127.0.0.1:%d", "nats://127.0.0.1:%d"] }
		accounts {
			A { users: [{ user: a, password: a }], jetstream: enabled, mappings { "old.*": "mapped.{{wildcard(1)}}" }
				exports: [{ service: "service.*" }], imports: [{ stream: { account: B, subject: "imported.*" } }] }
			B { users: [{ user: b, password: b }]
				exports: [{ stream: "imported.*" }], imports: [{ service: { account: A, subject: "service.*" } }] }
		}`
	s, port := &shareSystem{t: t}, ports(t, 3)
	var hubs []*leafServer
	for i := range 3 {
		hubs = append(hubs, startLeafServer(t, weirHub, config, i, port+i, port+(i+1)%3, port+(i+2)%3))
	}
	for _, hub := range hubs {
		s.a, s.b = append(s.a, hub.client("a")), append(s.b, hub.client("b"))
	}
	s.a = append(s.a, startLeafServer(t, weirSpoke, spokeConfig, "a:a@", hubs[0].port("leaf"), "").client(""))

	awaitCondition(t, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // a cluster without a leader may not answer
		defer cancel()
		_, err := must(jetstream.New(s.a[0]))(t).CreateStream(ctx, jetstream.StreamConfig{
			Name: "S", Subjects: []string{"stored.*"}, Storage: jetstream.MemoryStorage,
			RePublish: &jetstream.RePublish{Source: "stored.*", Destination: "republished.{{wildcard(1)}}"},
		})
		return err
	})
	return s
}

// publish sends the messages that arrive on the subject WAY.NAME.
func (s *shareSystem) publish(way, name string, from int) {
	t, nc, subject := s.t, s.a[from], way+"."+name
	switch way {
	case "mapped":
		subject = "old." + name
	case "imported", "service":
		nc = s.b[from]
	case "pushed":
		consumer := jetstream.ConsumerConfig{
			Durable: name, FilterSubject: "stored." + name, DeliverSubject: subject, DeliverGroup: "workers", AckPolicy: jetstream.AckNonePolicy,
		}
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		must(must(jetstream.New(nc))(t).CreatePushConsumer(ctx, "S", consumer))(t)
		subject = consumer.FilterSubject
	case "republished":
		subject = "stored." + name
	}

	for range sharedMessages {
		noError(t, nc.Publish(subject, nil))
	}
}
