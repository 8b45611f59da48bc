package plan

import "weir/sim/internal/keyed"

// confirmsBeforeDraft is the planted bug that needs followers with prewritten blocks.
const confirmsBeforeDraft = "confirms-before-draft"

// drawKnobs draws the settings of the servers, the network and the disks.
func (g *generator) drawKnobs(r *keyed.Rand) {
	g.Tie = keyed.Pick(r, "fifo", "random", "priorities")
	g.Node.drawSizes(r)
	if g.Plant == "" { // most plants of drafts are left to the crash enumerator
		g.Node.DraftBytes = keyed.Pick(g.rand("drafts"), 0, 0, 0, 0, 1, 100)
		g.Node.Slice = keyed.Pick(g.rand("slices"), 0, 0, 0, 0, 2, 16)
		g.Node.Scale = g.drawScale()
	}
	if g.Plant == confirmsBeforeDraft {
		g.Node.DraftBytes = 1
	}
	if r.Chance(300) {
		g.Node.DriftPPM = int64(r.Between(-200_000, 200_000))
	}
	g.Net = Net{
		LatencyMinMicros:  int64(r.LogBetween(20, 500)),
		LatencyMeanMicros: int64(r.LogBetween(50, 20_000)),
		CutPerMille:       uint64(keyed.Pick(r, 0, 100, 500)),
	}
	g.Disk = Disk{
		SyncMinMicros:  int64(r.LogBetween(50, 2_000)),
		SyncMeanMicros: int64(r.LogBetween(100, 50_000)),
		WorkMeanMicros: int64(r.LogBetween(50, 50_000)),
		SectorBytes:    keyed.Pick(r, 512, 512, 4096),
		Encrypted:      g.Plant == "" && g.rand("encryption").Chance(100),
	}
}

// scaledPerMille is the share of plans with lower thresholds. The oracle cannot follow their streams.
const scaledPerMille = 250

// ScaleHighest brings thresholds of some thousand messages down to one.
const ScaleHighest = 13

// drawScale brings thresholds of some thousand messages down to between one and eight.
func (g *generator) drawScale() uint8 {
	r := g.rand("thresholds")
	if !r.Chance(scaledPerMille) {
		return 0
	}
	return keyed.Pick[uint8](r, 10, 12, ScaleHighest, ScaleHighest)
}
