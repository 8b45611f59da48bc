package plan

import (
	"fmt"
	"slices"

	"weir/disk/memfs"
	"weir/sim/internal/keyed"
)

// What a machine runs.
const (
	// BinaryNew is today's server, BinaryHeld the same with hold_version, and BinaryOld the previous release.
	BinaryNew  = ""
	BinaryHeld = "held"
	BinaryOld  = "old"
)

// The faults of an upgrade.
const (
	// FaultInstall restarts the server after DurMillis as the binary named in On. It is killed if Disk names a strategy, and else shut down
	// gracefully. If the previous release refuses the directory, or the cluster refuses the server, the operator installs BinaryNew.
	FaultInstall = "install"
	// FaultRelease takes hold_version out of the configuration of a BinaryHeld and reloads it. Clients must not notice.
	FaultRelease = "release"
)

// mixed is the profile in which every seed has servers of different versions, on top of its usual operations and faults. Of the other
// seeds, mixedPerMille have them.
const (
	mixed         = "mixed"
	mixedPerMille = 150
)

// Binary returns what a machine runs at first.
func (p *Plan) Binary(machine int) string {
	if machine < len(p.Binaries) {
		return p.Binaries[machine]
	}
	return BinaryNew
}

// addUpgrade mixes the versions in a share of the plans. It comes last, since it depends on what else goes wrong.
func (g *generator) addUpgrade(profile string) {
	p, r := g.Plan, g.rand("versions")
	drawn := r.Chance(mixedPerMille) && p.Plant == "" && profile == "" && g.options.Swarm
	if !drawn && profile != mixed {
		return
	}
	u := upgrade{plan: p, random: r, at: formedMillis + int64(r.Below(int(p.HealMillis/4+1)))}
	u.pause = max(p.HealMillis/int64(4*p.Machines()), 1)
	switch {
	case !ToleratesRestarts(p):
		u.withoutRestarts()
	case r.Chance(300):
		u.trial()
	default:
		u.direct()
	}
	for _, f := range p.Faults {
		if f.Kind == FaultInstall || f.Kind == FaultRelease {
			p.HealMillis = max(p.HealMillis, f.AtMillis+f.DurMillis+10)
		}
	}
	SortByTime(g.Plan)
}

// ToleratesRestarts reports whether the plan keeps its meaning with more faults. Others promise that nothing else goes wrong, or depend on
// the sequence of their faults.
func ToleratesRestarts(p *Plan) bool {
	staged := slices.ContainsFunc(p.Faults, func(f Fault) bool { return f.On == Beyond || f.Kind == FaultBlind || f.Kind == FaultMemory })
	shrunk := len(p.Faults) == 1 && p.Faults[0].Kind == FaultLeave
	crowded := len(p.Faults) > FaultsMax/2
	return !staged && !shrunk && !crowded && !p.Faultless() && !p.Porcupine && p.Cluster.LazyMillis == 0 && p.Cluster.AloneMillis == 0
}

// upgrade writes the steps of an operator into a plan.
type upgrade struct {
	plan   *Plan
	random *keyed.Rand
	// at is the time of the latest step, and pause the mean time between two, in milliseconds.
	at, pause int64
}

// withoutRestarts either leaves some servers at the previous release for good, or holds all and releases them one by one.
func (u *upgrade) withoutRestarts() {
	u.begin(BinaryHeld)
	if u.random.Chance(700) {
		u.release()
		return
	}
	u.plan.Binaries[0] = BinaryOld // the one that may begin alone
	for i := 1; i < len(u.plan.Binaries); i++ {
		u.plan.Binaries[i] = keyed.Pick(u.random, BinaryOld, BinaryNew)
	}
}

// direct upgrades the servers one at a time. Some of the plans stop halfway, and some have new servers from the start.
func (u *upgrade) direct() {
	u.begin(BinaryOld)
	order := u.order()
	if len(order) > 1 && u.random.Chance(300) {
		u.plan.Binaries[order[0]] = BinaryNew
		order = order[1:]
	}
	if len(order) > 1 && u.random.Chance(150) {
		u.install(BinaryNew, order[1:]...)
		return
	}
	u.install(BinaryNew, order...)
	u.disturbRaise()
}

// trial upgrades the servers with the version held, and then goes back or lets it rise.
func (u *upgrade) trial() {
	u.begin(BinaryOld)
	u.install(BinaryHeld, u.order()...)
	if u.random.Chance(400) {
		u.install(BinaryOld, u.order()...)
		return
	}
	u.release()
	u.disturbRaise()
}

func (u *upgrade) begin(binary string) {
	u.plan.Binaries = slices.Repeat([]string{binary}, u.plan.Machines())
}

// order returns all machines in a random order.
func (u *upgrade) order() []int {
	var order []int
	for i := range u.plan.Machines() {
		order = slices.Insert(order, u.random.Below(i+1), i)
	}
	return order
}

// step adds a fault some time after the previous one.
func (u *upgrade) step(f Fault) {
	f.AtMillis = u.at + int64(u.random.Below(int(2*u.pause)))
	u.at = f.AtMillis + f.DurMillis
	u.plan.Faults = append(u.plan.Faults, f)
}

func (u *upgrade) install(binary string, machines ...int) {
	for _, machine := range machines {
		u.step(u.installation(binary, machine))
	}
}

func (u *upgrade) installation(binary string, machine int) Fault {
	f := Fault{Kind: FaultInstall, On: binary, Nodes: 1 << machine, DurMillis: int64(u.random.LogBetween(1, 200))}
	if u.random.Chance(500) {
		f.Disk = memfs.KeepAll.String()
	}
	return f
}

func (u *upgrade) release() {
	for _, machine := range u.order() {
		u.step(Fault{Kind: FaultRelease, Nodes: 1 << machine})
	}
}

// disturbRaise aims faults at the moments after the last step, in which the version rises. Independent draws would rarely hit them.
func (u *upgrade) disturbRaise() {
	p, r := u.plan, u.random
	for range r.Below(4) {
		machine := r.Below(p.Machines())
		f := Fault{Nodes: 1 << machine, DurMillis: int64(r.LogBetween(1, 1000))}
		switch kind := r.Below(6); {
		case kind == 0:
			f = u.installation(BinaryOld, machine)
		case kind == 1 && p.Machines() > 1:
			f.Kind = FaultPartition
		case kind == 2:
			f.Kind, f.Disk = FaultError, keyed.Pick(r, "write", "sync")
		case kind == 3:
			f.Kind = FaultNoSpace
		default:
			f.Kind, f.Disk = FaultCrash, keyed.Pick(r, memfs.Strategies()...).String()
		}
		if p.Machines() > 1 && r.Chance(300) {
			f.Nodes, f.Leads = 0, catalogGroup
		}
		f.AtMillis = u.at + int64(r.LogBetween(1, 100)) - 1
		p.Faults = append(p.Faults, f)
		p.HealMillis = max(p.HealMillis, f.AtMillis+f.DurMillis+10)
	}
}

func validateVersions(p *Plan) error {
	binaries := slices.Clone(p.Binaries)
	for _, f := range p.Faults {
		if f.Kind == FaultInstall {
			binaries = append(binaries, f.On)
		}
	}
	for _, binary := range binaries {
		if binary != BinaryNew && binary != BinaryHeld && binary != BinaryOld {
			return fmt.Errorf("%w: binary %q", ErrInvalid, binary)
		}
	}
	return nil
}
