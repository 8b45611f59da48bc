package plan

import (
	"slices"

	"weir/disk/memfs"
	"weir/sim/internal/keyed"
)

// lyingDiskPerMille is the share of plans, per mille, in which a disk falsely reports log operations as done.
const lyingDiskPerMille = 150

// drawLyingDisk adds faults to a cluster plan after which a replica has lost acknowledged state without a trace on its disk. confineDamage
// chooses the server.
func (g *generator) drawLyingDisk() {
	r := g.rand("deceit")
	if !g.draws(r, familyLyingDisk, lyingDiskPerMille) || g.Porcupine {
		return
	}
	losses := slices.DeleteFunc(memfs.Strategies(), func(s memfs.Strategy) bool { return s == memfs.KeepAll })
	for range r.Between(1, 4) {
		f := Fault{AtMillis: g.HealMillis/4 + int64(r.Below(int(g.HealMillis))), DurMillis: int64(r.LogBetween(1, 1_000))}
		switch r.Below(4) {
		case 0:
			f.Kind, f.Disk, f.On, f.N = FaultStray, keyed.Pick(r, "lost", "stray"), "log", int64(r.Between(1, 3))
		case 1:
			f.Kind, f.Disk, f.On, f.N = FaultRot, "log", "newest", int64(r.Uint64()>>1)
		default:
			f.Kind, f.Disk = FaultLie, memfs.LoseAll.String()
			if r.Chance(500) {
				f.Disk = keyed.Pick(r, losses...).String()
			}
		}
		g.Faults = append(g.Faults, f)
		g.HealMillis = max(g.HealMillis, f.AtMillis+f.DurMillis+10)
	}
	SortByTime(g.Plan)
}
