package integration

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"weir/node/engine"
	"weir/node/event"
	"weir/spec/gate"
	"weir/spec/ident"
)

// founders are new servers that dial their routes and the servers that they hear of, as node/host/cluster does, at random moments.
type founders struct {
	*cluster
	random *rand.Rand
	routes [][]int
	linked map[[2]int]bool
}

func newFounders(t *testing.T, seed uint64, routes [][]int, core int) *founders {
	f := &founders{
		cluster: &cluster{t: t, unaware: -1, down: map[int]bool{}},
		random:  rand.New(rand.NewPCG(seed, 1)), routes: routes, linked: map[[2]int]bool{},
	}
	names := f.random.Perm(len(routes))
	for i := range routes {
		f.add(func(config *engine.Config) {
			config.ServerName = fmt.Sprint("n", names[i])
			config.JetStream.Enabled = i != core
			config.Cluster.Expected = 1 + len(routes[i])
			config.Cluster.Unreached = func() (addresses []string) {
				for _, j := range routes[i] {
					if !f.linked[[2]int{i, j}] {
						addresses = append(addresses, fmt.Sprint("host", j))
					}
				}
				return addresses
			}
		})
	}
	return f
}

// knows reports whether a server would dial another.
func (f *founders) knows(i, j int) bool {
	for between := range f.rigs {
		if f.linked[[2]int{i, between}] && f.linked[[2]int{between, j}] {
			return true
		}
	}
	return slices.Contains(f.routes[i], j)
}

// step lets one thing happen between two servers: a session begins, the oldest frames arrive, or the first one ticks.
func (f *founders) step(i, j int) {
	r := f.rigs[i]
	switch what := f.random.IntN(8); {
	case what == 0 && i != j && !f.linked[[2]int{i, j}] && f.knows(i, j):
		own, other := r.node.Engine().Hello(), f.rigs[j].node.Engine().Hello()
		f.linked[[2]int{i, j}] = true
		f.linked[[2]int{j, i}] = true
		r.node.Step(event.Input{Kind: event.PeerUp, Peer: other.ID, Hello: &other})
		f.rigs[j].node.Step(event.Input{Kind: event.PeerUp, Peer: own.ID, Hello: &own})
	case what == 1:
		r.now.Mono += engine.TickNanosDefault
		r.now.Wall += engine.TickNanosDefault
		r.node.Step(event.Input{Kind: event.Woke})
	default:
		if at := slices.IndexFunc(f.queue, func(q transit) bool { return q.from == j && q.to == i }); at >= 0 {
			frames := f.queue[at].frames
			f.queue = slices.Delete(f.queue, at, at+1)
			r.node.Step(event.Input{Kind: event.FromPeer, Peer: ident.Server(101 + j), Frames: frames})
		}
	}
	r.settle()
}

// catalogs returns the distinct catalogs, and how many servers with JetStream have none.
func (f *founders) catalogs() (all []ident.Server, without int) {
	for _, r := range f.rigs {
		switch h := r.node.Engine().Hello(); {
		case !h.JetStream || slices.Contains(all, h.Catalog):
		case h.Catalog == 0:
			without++
		default:
			all = append(all, h.Catalog)
		}
	}
	return all, without
}

func TestPartialRoutesFoundOneCatalog(t *testing.T) {
	gate.Only(t, "starts many clusters")

	for _, c := range []struct {
		name   string
		routes [][]int
		core   int // the server without JetStream, or -1
	}{
		{"ring", [][]int{{1}, {2}, {3}, {0}}, -1},
		{"seed with a route back", [][]int{{2}, {2}, {0}}, -1},
		{"seed without routes", [][]int{{2}, {2}, {}}, -1},
		{"seed without JetStream", [][]int{{3}, {3}, {3}, {}}, 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			for seed := range uint64(100) {
				f, paused := newFounders(t, seed, c.routes, c.core), -1
				for step := 0; ; step++ {
					if step%100 == 0 {
						paused = f.random.IntN(2 * len(f.rigs))
					}
					if i, j := f.random.IntN(len(f.rigs)), f.random.IntN(len(f.rigs)); i != paused && j != paused {
						f.step(i, j)
					}
					all, without := f.catalogs()
					if len(all) > 1 || step > 20_000 {
						t.Fatalf("seed %d: the catalogs of %v after %d steps, %d servers have none", seed, all, step, without)
					}
					if without == 0 {
						break
					}
				}
			}
		})
	}
}

func TestServerSaysForWhomItsFoundingWaits(t *testing.T) {
	f := newFounders(t, 1, [][]int{{1}, {2}, {0}}, -1)
	f.linked[[2]int{0, 1}] = true
	f.linked[[2]int{1, 0}] = true
	f.connect(0, 1)
	f.run(20)
	for i, want := range []string{"the servers at host2, according to server", "the servers at host2", "the servers at host0"} {
		if got := f.rigs[i].node.Engine().View().Majority().Awaited; !strings.HasPrefix(got, want) {
			t.Errorf("server %d waits for %q, want %q", i, got, want)
		}
	}
}
