package plan

import "weir/sim/internal/keyed"

// A family is a combination of faults that a share of the cluster plans gets. Its name is a profile, which gives it to every plan that can
// have it.
const (
	familyLeaderChanges = "leader-changes"
	familyBlockRot      = "block-rot"
	familyLyingDisk     = "lying-disk"
	familyAbsences      = "absences"
	familyFullDisks     = "full-disks"
	familyCatalogDamage = "catalog-damage"
	familyFaultFree     = "fault-free"
	familySilentLeader  = "silent-leader"
	familyRollout       = "rollout"
	familyPartialRoutes = "partial-routes"
)

var families = []string{
	familyLeaderChanges, familyBlockRot, familyLyingDisk, familyAbsences, familyFullDisks, familyCatalogDamage, familyFaultFree,
	familySilentLeader, familyRollout, familyPartialRoutes,
}

// draws reports whether the seed draws a family, or the options ask for it.
func (g *generator) draws(r *keyed.Rand, family string, perMille int) bool {
	return r.Chance(perMille) || g.options.Profile == family
}
