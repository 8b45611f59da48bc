package plan

import (
	"fmt"

	"weir/sim/internal/keyed"
)

// Mirror is a mirror of a stream of the run.
type Mirror struct {
	// Name is its name, Stream the index of the stream that it copies.
	Name   string `json:"name"`
	Stream int    `json:"stream"`
	// Replicas is how many servers hold it; 0 is one.
	Replicas int `json:"replicas,omitempty"`
	// Key is the number of the one subject that it copies; -1 is all. StartSeq is the first sequence; 0 is the first that
	// there is.
	Key      int    `json:"key"`
	StartSeq uint64 `json:"start_seq,omitempty"`
	// Renames says that the mirror stores messages under subjects of its own.
	Renames bool `json:"renames,omitempty"`
	// Gathers makes it a stream that sources all streams of the run, instead of a mirror.
	Gathers bool `json:"gathers,omitempty"`
	// AtMillis is when it is created, StepMillis are times at which its leader is asked to step down.
	AtMillis   int64   `json:"at_ms"`
	StepMillis []int64 `json:"step_ms,omitempty"`
}

// Recreation is a stream that is deleted and created again while it has a mirror.
type Recreation struct {
	// Name is the name of the stream; the mirror is "M"+Name. Count is the number of messages in its first incarnation; the second has one
	// more.
	Name  string `json:"name"`
	Count int    `json:"count"`
	// Replicas is how many servers hold each of the two; 0 is one.
	Replicas int `json:"replicas,omitempty"`
	// AtMillis is when it is created, PurgeMirror says that the mirror is purged in the end.
	AtMillis    int64 `json:"at_ms"`
	PurgeMirror bool  `json:"purge,omitempty"`
}

// Subject maps an origin subject to the one under which the mirror stores it.
func (m *Mirror) Subject(of string) string {
	if m.Renames {
		return "renamed." + of
	}
	return of
}

// mirrorsMax bounds the mirrors of a plan.
const mirrorsMax = 8

// The planted faults that are about mirrors.
const (
	MirrorOfCached = "mirror-of-cached"
	MirrorByName   = "mirror-by-name"
	SourceRepeats  = "source-repeats"

	mirrorSkipsUnreadable = "mirror-skips-unreadable"
)

// addMirrors draws whether streams have mirrors. Plans made for a planted fault have them only if the fault is about them.
func (g *generator) addMirrors() {
	r := g.rand("mirrors")
	wanted := g.Plant == MirrorOfCached || g.Plant == MirrorByName || g.Plant == SourceRepeats || g.Plant == mirrorSkipsUnreadable
	if !wanted && (g.Plant != "" || g.Porcupine || !r.Chance(300)) {
		return
	}
	if r.Chance(300) {
		b := Recreation{Name: "PHOENIX", Count: r.Below(6), AtMillis: int64(r.Below(int(g.HealMillis) + 1)), PurgeMirror: r.Chance(300)}
		if g.Nodes > 1 {
			b.Replicas = 3
		}
		g.Rebirths = append(g.Rebirths, b)
	}
	for i := range r.Between(1, 2) {
		m := Mirror{
			Name: fmt.Sprintf("MIRROR%d", i), Stream: r.Below(len(g.Streams)), Key: -1,
			AtMillis: int64(r.Below(int(g.HealMillis*3/4) + 1)),
		}
		if g.Nodes > 1 {
			m.Replicas = keyed.Pick(r, 1, 3, 3)
			if DestroysData(g.Plan) {
				m.Replicas = 3
			}
			for range r.Below(4) {
				m.StepMillis = append(m.StepMillis, int64(r.Below(int(g.HealMillis)+1)))
			}
		}
		if r.Chance(250) {
			m.Key = r.Below(g.Streams[m.Stream].Keys)
		}
		if r.Chance(150) {
			m.StartSeq = uint64(r.Between(1, 40))
		}
		form := g.rand(m.Name)
		m.Renames = form.Chance(300)
		m.Gathers = form.Chance(400) && g.Plant == "" || g.Plant == SourceRepeats
		g.Mirrors = append(g.Mirrors, m)
	}
}

func validateMirrors(p *Plan) error {
	if len(p.Mirrors) > mirrorsMax || len(p.Rebirths) > 1 {
		return fmt.Errorf("%w: %d mirrors", ErrInvalid, len(p.Mirrors))
	}
	for i := range p.Mirrors {
		m := &p.Mirrors[i]
		if m.Stream < 0 || m.Stream >= len(p.Streams) || m.Key >= p.Streams[m.Stream].Keys || m.AtMillis < 0 || m.AtMillis > HealMillisMax {
			return fmt.Errorf("%w: mirror %d of stream %d", ErrInvalid, i, m.Stream)
		}
	}
	return nil
}

// failReadsOfMirrors makes reads of message blocks fail while some mirrors catch up. Random faults rarely hit that short time, in which
// a server reads more from its disk than at any other.
func (g *generator) failReadsOfMirrors() {
	r := g.rand("mirror reads")
	drawn := r.Chance(300) || g.Plant == mirrorSkipsUnreadable
	if len(g.Mirrors) == 0 || len(g.Faults) == 0 || DestroysData(g.Plan) || !drawn {
		return
	}
	m := &g.Mirrors[0]
	f := Fault{AtMillis: m.AtMillis, DurMillis: int64(r.Between(100, 500)), Kind: FaultError, Disk: "read", On: "groups"}
	if g.Nodes > 1 {
		f.Leads = uint64(firstGroup + m.Stream)
	}
	g.Node.CacheBytes, g.Node.CheckpointBytes = 1, 2<<10
	g.Faults, g.HealMillis = append(g.Faults, f), max(g.HealMillis, f.AtMillis+f.DurMillis+10)
	SortByTime(g.Plan)
}
