package plan

import (
	"cmp"
	"fmt"
	"slices"

	"weir/sim/internal/keyed"
)

// Graph is a random system of streams that copy each other, in which everything changes that a user can change.
type Graph struct {
	// Streams is the number of names of streams, and Replicas the least number of servers that hold one.
	Streams  int `json:"streams"`
	Replicas int `json:"replicas"`
	// Via is ViaAccount if the first stream is in another account, and ViaDomain if origins may be named through their domain.
	Via string `json:"via,omitempty"`
	// Config is the random key of the first configurations.
	Config uint64 `json:"config"`
	// Steps are the random keys of the clients' actions, which begin EveryMillis apart.
	Steps       []uint64 `json:"steps"`
	EveryMillis int64    `json:"every_ms"`
	// Away is the number, from 1, of a server that holds the first stream alone and is away from about AwayMillis on. The second stream
	// is deleted for good meanwhile. 0 is none.
	Away       int   `json:"away,omitempty"`
	AwayMillis int64 `json:"away_ms,omitempty"`
	// Without names the actions, fields of configurations and features that are left out.
	Without []string `json:"without,omitempty"`
}

// RoundTrip ends a run with the backup, deletion and restore of its streams.
type RoundTrip struct {
	// Without names the checks that are left out.
	Without []string `json:"without,omitempty"`
}

// graphStreamsMax bounds the streams of a Graph.
const graphStreamsMax = 8

// Via returns how the plan's streams reach external origins: ViaAccount, ViaDomain, or "" if they have none.
func (p *Plan) Via() string {
	switch {
	case p.Sourcing != nil && p.Sourcing.Via != "":
		return p.Sourcing.Via
	case p.Graph != nil:
		return p.Graph.Via
	}
	return ""
}

// graphs is the profile in which every seed that can has a Graph, on top of its usual operations and faults.
const graphs = "graph"

// graphPerMille is the share of the other plans that have a Graph.
const graphPerMille = 450

// scaledGraphPerMille is the share of the graphs that get the lowest thresholds. Their streams are too small to cross others often.
const scaledGraphPerMille = 300

func (g *generator) addGraph() {
	share := graphPerMille
	if g.onTop == graphs {
		share = 1000
	}
	r, ok := g.drawApp("graph", share)
	if !ok {
		return
	}
	graph := &Graph{
		Streams: r.Between(3, 4), Replicas: 1, Via: keyed.Pick(r, "", "", ViaAccount, ViaDomain), Config: r.Uint64() >> 32,
	}
	graph.Via = cmp.Or(g.Via(), graph.Via) // the servers have one way to an origin
	if g.destroysData() {
		graph.Replicas = g.SafeReplicas()
	}
	for range graph.Streams * r.Between(10, 24) {
		graph.Steps = append(graph.Steps, r.Uint64()>>32)
	}
	graph.EveryMillis = g.HealMillis / int64(len(graph.Steps))
	g.Graph = graph
	if g.Plant == "" && r.Chance(scaledGraphPerMille) {
		g.Node.Scale = scaleHighest
	}
	g.drawAway()
}

// awayPerMille is the share of the suitable graphs in which a server is away.
const awayPerMille = 700

// drawAway keeps the server of an origin away until the others have dropped the log of the catalog, so that it learns from a snapshot what
// has become of the copies. Independent draws rarely do that.
func (g *generator) drawAway() {
	r := g.rand("graph away")
	isolatesOneFault := len(g.Faults) < 2 || !g.toleratesRestarts()
	if g.Nodes < 3 || g.Graph.Replicas > 1 || g.Graph.Via == ViaAccount || g.Cluster.Bare > 0 || isolatesOneFault || !r.Chance(awayPerMille) {
		return
	}
	node, at := r.Below(g.Nodes), g.HealMillis/4
	g.Graph.Away = node + 1
	g.Graph.AwayMillis = at + 3*g.ElectionMillis() // the others have a leader of the catalog by then
	g.Node.CheckpointBytes = 2 << 10
	g.Cluster.LogTailBytes = 1 << 10
	// A client whose request got no answer makes no further change until all faults have ended.
	g.Faults = slices.DeleteFunc(g.Faults, func(f Fault) bool { return f.AtMillis < g.HealMillis/2 })
	g.Faults = append(g.Faults, Fault{AtMillis: at, DurMillis: g.HealMillis / 2, Kind: FaultPartition, Nodes: 1 << node})
	g.sortByTime()
}

func (g *generator) addRoundTrip() {
	if g.Plant == "" {
		g.RoundTrip = &RoundTrip{}
	}
}

func (g *Graph) validate() error {
	if g == nil {
		return nil
	}
	known := slices.Contains([]string{"", ViaAccount, ViaDomain}, g.Via)
	if !known || g.Streams < 1 || g.Streams > graphStreamsMax || g.Replicas < 1 || len(g.Steps) > scriptStepsMax || !inRun(g.EveryMillis) {
		return fmt.Errorf("%w: a graph of %d streams with %d steps", ErrInvalid, g.Streams, len(g.Steps))
	}
	return nil
}
