package broker

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"weir/node/broker/exports"
	"weir/spec/ident"
)

// sharedAtRandom draws a consistent set of exports and imports for three accounts.
func sharedAtRandom(random *rand.Rand) []exports.Account {
	names := []string{"A", "B", "C"}
	for {
		all := []exports.Account{{Name: "A"}, {Name: "B"}, {Name: "C"}}
		for range random.IntN(4) {
			from, to := random.IntN(3), random.IntN(3)
			if from == to {
				continue
			}
			kind, pattern, local := exports.Kind(random.IntN(2)), randomSubject(random, true), ""
			if random.IntN(2) == 0 && !strings.Contains(pattern, "*") {
				local = "in." + pattern
			}
			all[from].Exports = append(all[from].Exports, exports.Export{Kind: kind, Subject: pattern, Responses: exports.Streamed})
			all[to].Imports = append(all[to].Imports, exports.Import{Kind: kind, Account: names[from], Subject: pattern, To: local})
		}
		if at := random.IntN(6); at < 3 {
			to := exports.Destination{Subject: randomSubject(random, false), Weight: 100}
			all[at].Mappings = []exports.Mapping{{Subject: randomSubject(random, false), Destinations: []exports.Destination{to}}}
		}
		if len(exports.Check(all)) == 0 {
			return all
		}
	}
}

// TestAReloadSharesAsAStartDoes changes imports and exports while subscriptions exist, and compares the deliveries with those of a server
// that started with the new configuration.
func TestAReloadSharesAsAStartDoes(t *testing.T) {
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 9))
		first, second := sharedAtRandom(random), sharedAtRandom(random)
		reloaded, started := newStage(t, []string{"A", "B", "C", "SYS"}), newStage(t, []string{"A", "B", "C", "SYS"})
		reloaded.broker.Reshare(first)
		started.broker.Reshare(second)
		both := func(do func(s *stage)) {
			do(reloaded)
			do(started)
		}
		both(func(s *stage) {
			for _, name := range []string{"A", "B", "C"} {
				s.connect(name, name)
			}
		})
		for i := range 12 {
			name, pattern, queue := []string{"A", "B", "C"}[random.IntN(3)], randomSubject(random, true), []string{"", "q "}[random.IntN(4)/3]
			what := random.IntN(6)
			both(func(s *stage) {
				switch what {
				case 0:
					s.broker.named[name].Capture(ident.Group(i), "S", []string{pattern})
				case 1:
					s.broker.named[name].Listen(uint64(i), pattern)
				default:
					s.send(s.client(name), fmt.Sprintf("SUB %s %s%d\r\n", pattern, queue, i))
				}
			})
			if i == 6 {
				reloaded.broker.Reshare(second)
			}
		}
		both((*stage).finish)
		for range 20 {
			name, to := []string{"A", "B", "C"}[random.IntN(3)], randomSubject(random, false)
			if random.IntN(4) == 0 {
				to = "in." + to
			}
			both(func(s *stage) {
				s.log = nil
				s.send(s.client(name), "PUB "+to+" 1\r\n!\r\n")
				s.finish()
				slices.Sort(s.log)
			})
			if !slices.Equal(reloaded.log, started.log) {
				t.Fatalf("seed %d: %s publishes %s\nafter a reload %q\nafter a start  %q\nshared %+v", seed, name, to, reloaded.log, started.log, second)
			}
		}
	}
}

// TestImportedStreamsDoNotReachTheAPI enables JetStream for an account that already imports all subjects of another one.
func TestImportedStreamsDoNotReachTheAPI(t *testing.T) {
	s := newStage(t, []string{"A", "B", "SYS"})
	s.broker.Reshare([]exports.Account{
		{Name: "A", Exports: []exports.Export{{Subject: ">"}}}, {Name: "B", Imports: []exports.Import{{Account: "A", Subject: ">"}}},
	})
	s.broker.GrantStreams(s.broker.named["B"])
	s.send(s.connect("A", "A"), "PUB $JS.API.STREAM.DELETE.S 0\r\n\r\n")
	if log := strings.Join(s.log, "\n"); strings.Contains(log, "JetStream of B") {
		t.Errorf("a client of A reached the API of B:\n%s", log)
	}
}
