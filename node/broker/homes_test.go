package broker

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"weir/spec/ident"
	"weir/transport/peerwire"
)

// TestServersWithoutJetStreamKnowWhatItTakes creates, updates and deletes streams, and changes which accounts have JetStream. A peer that
// received every change must know the same as one that connects at the end.
func TestServersWithoutJetStreamKnowWhatItTakes(t *testing.T) {
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 3))
		s := newStage(t, []string{"A:streams", "B", "SYS"})
		begin := func() {
			s.broker.PeerUp(s.peers.Begin(ident.Server(3), &peerwire.Hello{}, s.step.Mono))
			s.finish()
		}
		begin()
		granted := false
		for step := range 100 {
			stream := random.Uint64N(4)
			a := s.broker.named[[]string{"A", "B"}[stream%2]]
			switch random.IntN(8) {
			case 0, 1, 2:
				subjects := []string{randomSubject(random, true), randomSubject(random, true)}
				a.Capture(ident.Group(stream), fmt.Sprint("S", stream), subjects[:random.IntN(3)])
			case 3:
				s.broker.Release(ident.Group(stream))
			case 4, 5:
				s.broker.Resign(ident.Group(stream))
				a.Lead(ident.Group(stream), fmt.Sprint("S", stream))
			case 6:
				s.broker.Resign(ident.Group(stream))
			default:
				switch { // until B has streams of its own it may ask A for JetStream
				case granted:
				case random.IntN(4) == 0:
					s.broker.GrantStreams(s.broker.named["B"])
					granted = true
				case random.IntN(2) == 0:
					s.broker.Reshare(shared("service A $JS.API.> B"))
				default:
					s.broker.Reshare(nil)
				}
			}
			s.finish()
			if step%10 != 0 {
				continue
			}
			told := s.homes
			p := s.peers.Get(3)
			s.peers.End(p)
			s.broker.PeerDown(p)
			s.homes = map[string]bool{}
			if begin(); !maps.Equal(told, s.homes) {
				t.Fatalf("seed %d step %d: told of changes it knows %v, told of all %v", seed, step, told, s.homes)
			}
		}
	}
}
