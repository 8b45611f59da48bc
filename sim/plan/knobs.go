package plan

import "weir/sim/internal/keyed"

// knobs draws the settings of the servers, the network and the disks.
func (p *Plan) knobs(r *keyed.Rand) {
	p.Tie = keyed.Pick(r, "fifo", "random", "priorities")
	p.Node.drawSizes(r)
	if p.Plant == "" { // plants of drafts are left to the crash enumerator
		p.Node.DraftBytes = keyed.Pick(keyed.Key(p.Seed).Rand("drafts"), 0, 0, 0, 0, 1, 100)
		p.Node.Slice = keyed.Pick(keyed.Key(p.Seed).Rand("slices"), 0, 0, 0, 0, 2, 16)
	}
	if r.Chance(300) {
		p.Node.DriftPPM = int64(r.Between(-200_000, 200_000))
	}
	p.Net = Net{
		LatencyMinMicros:  int64(r.LogBetween(20, 500)),
		LatencyMeanMicros: int64(r.LogBetween(50, 20_000)),
		CutPerMille:       uint64(keyed.Pick(r, 0, 100, 500)),
	}
	p.Disk = Disk{
		SyncMinMicros:  int64(r.LogBetween(50, 2_000)),
		SyncMeanMicros: int64(r.LogBetween(100, 50_000)),
		WorkMeanMicros: int64(r.LogBetween(50, 50_000)),
		SectorBytes:    keyed.Pick(r, 512, 512, 4096),
		Encrypted:      p.Plant == "" && keyed.Key(p.Seed).Rand("encryption").Chance(100),
	}
}
