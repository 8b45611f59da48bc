package plan

import (
	"fmt"
	"slices"
	"strings"

	"weir/sim/internal/keyed"
)

// Sourcing is a stream, the origin, that another stream copies while it is written.
type Sourcing struct {
	// Via is how the copy reaches the origin: ViaAccount, ViaDomain, or "" for directly.
	Via string `json:"via,omitempty"`
	// Retention is the retention policy of the origin.
	Retention string `json:"retention"`
	// Mirror makes the copy a mirror. Split gives it two sources, each with a filter and a transform. Otherwise it has one source.
	Mirror bool `json:"mirror,omitempty"`
	Split  bool `json:"split,omitempty"`
	// Durable makes it read through a durable consumer that the client has created. It excludes Split.
	Durable bool `json:"durable,omitempty"`
	// Count publishes are attempted, EveryMillis apart.
	Count       int   `json:"count"`
	EveryMillis int64 `json:"every_ms"`
	// StepMillis are the times at which the leaders of the origin and of the copy, in turn, are asked to step down.
	StepMillis []int64 `json:"step_ms,omitempty"`
}

// The external ways to an origin.
const (
	ViaAccount = "account"
	ViaDomain  = "domain"
)

const (
	// Origin is the name of the origin, and of its account or domain.
	Origin = "ORIGIN"
	// OriginAPI is the API prefix of an external origin.
	OriginAPI = "$JS." + Origin + ".API"
	// OriginDeliveries is its deliver prefix.
	OriginDeliveries = "deliveries"
)

// Account returns the account of the origin, or "" if that is the global account or s is nil.
func (s *Sourcing) Account() string {
	if s == nil || s.Via != ViaAccount {
		return ""
	}
	return Origin
}

func (s *Sourcing) validate() error {
	if s == nil {
		return nil
	}
	known := slices.Contains([]string{"", ViaAccount, ViaDomain}, s.Via) && slices.Contains(retentions, s.Retention)
	if !known || s.Split && (s.Mirror || s.Durable) || s.Count < 1 || s.Count > jobsMax || !inRun(s.EveryMillis) {
		return fmt.Errorf("%w: sourcing %+v", ErrInvalid, *s)
	}
	return nil
}

var retentions = []string{"limits", "interest", "workqueue"}

// mqtt is the profile that adds MQTT clients to whatever else a seed draws.
const mqtt = "mqtt"

// addApps adds each application of package scenario to a share of the plans.
func (g *generator) addApps() {
	g.Jobs, g.Backup = g.drawJobs(), g.drawBackup()
	if r, ok := g.drawApp("sourcing", 120); ok {
		g.Sourcing = g.drawSourcing(r)
		g.dropDeliveries(r)
	}
	if r, ok := g.drawApp("objects", 60); ok {
		g.Objects = g.spreadScript(r, r.Between(4, 12))
	}
	if r, ok := g.drawApp(mqtt, 200); ok || g.onTop == mqtt {
		g.MQTT = g.spreadScript(r, r.Between(20, 60))
	}
	if r, ok := g.drawApp("async", 80); ok && !g.destroysData() { // such a stream has one replica
		g.Async = g.spreadScript(r, r.Between(8, 30))
	}
}

func (g *generator) removeApps() {
	g.MQTT = nil
	g.Jobs, g.Backup, g.Sourcing, g.Objects, g.Async, g.Graph = nil, nil, nil, nil, nil, nil
}

// drawApp reports whether a plan runs the named application, and returns a random source that only this application uses.
// A plan with a planted fault runs it if the name of the fault begins with that of the application.
func (g *generator) drawApp(name string, perMille int) (*keyed.Rand, bool) {
	r := g.rand(name)
	return r, strings.HasPrefix(g.Plant, name+"-") || g.Plant == "" && !g.Porcupine && r.Chance(perMille)
}

// spreadScript returns a script whose steps are spread over the time of the faults.
func (g *generator) spreadScript(r *keyed.Rand, steps int) *Script {
	s := &Script{EveryMillis: g.HealMillis / int64(steps*r.Between(1, 2))}
	for range steps {
		s.Steps = append(s.Steps, r.Uint64()>>32)
	}
	return s
}

func (g *generator) drawSourcing(r *keyed.Rand) *Sourcing {
	s := &Sourcing{
		Via: keyed.Pick(r, "", ViaAccount, ViaAccount, ViaDomain), Retention: keyed.Pick(r, retentions...),
		Mirror: r.Chance(350), Durable: r.Chance(400), Count: r.Between(15, 50),
	}
	s.Split = !s.Mirror && !s.Durable && r.Chance(600)
	s.EveryMillis = g.HealMillis / int64(s.Count)
	if g.Nodes > 1 {
		for range r.Below(5) {
			s.StepMillis = append(s.StepMillis, int64(r.Below(int(g.HealMillis)+1)))
		}
	}
	return s
}

// dropDeliveries makes an external origin lose deliveries without losing its leader, which random faults rarely do: frames to one
// server are held for a moment, and then its sessions are reset.
func (g *generator) dropDeliveries(r *keyed.Rand) {
	if g.Nodes < 2 || g.Sourcing.Via == "" || len(g.Faults) < 2 { // plans that isolate one fault stay as they are
		return
	}
	hold := min(g.Sourcing.EveryMillis+g.Cluster.TickMillis, g.HealMillis/8)
	for node := range g.Nodes {
		at := g.HealMillis/2 + int64(r.Below(int(g.HealMillis/3)))
		g.Faults = append(g.Faults,
			Fault{AtMillis: at, DurMillis: hold + 1, Kind: FaultPartition, On: ShapeIn, Hold: true, Nodes: 1 << node},
			Fault{AtMillis: at + hold, Kind: FaultSessions, Nodes: 1 << node})
	}
	g.sortByTime()
}
