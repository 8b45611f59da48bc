package recording

import (
	"fmt"
	"strings"

	"weir/disk/memfs"
	"weir/sim/internal/plan"
	"weir/spec/ident"
)

// faultNames say what a fault does to servers.
var faultNames = map[string]string{
	plan.FaultCrash: "power cut", plan.FaultStop: "restart", plan.FaultError: "disk errors", plan.FaultNoSpace: "full disk", plan.FaultSlow: "slow disk",
	plan.FaultClock: "clock jumps", plan.FaultReset: "connections of clients break", plan.FaultPause: "pause", plan.FaultRot: "corrupt file",
	plan.FaultWipe: "wiped disk", plan.FaultStray: "disk loses writes", plan.FaultLie: "disk lies about syncs", plan.FaultMemory: "corrupt memory",
	plan.FaultBlind: "corrupt catalog", plan.FaultLeave: "lost permanently", plan.FaultJoin: "joins", plan.FaultPartition: "cut off",
	plan.FaultRestore: "restored from a copy", plan.FaultInstall: "version change", plan.FaultRelease: "no longer pinned to the old version",
	plan.FaultSuspend: "pause of a busy leader", plan.FaultRollout: "each disk is replaced in turn",
	plan.FaultGray: "slow network", plan.FaultLoss: "network loses messages", plan.FaultSessions: "connections between servers break",
}

// shapes say in which direction servers are cut off.
var shapes = map[string]string{
	plan.ShapeBoth: "cut off", plan.ShapeOut: "cannot send", plan.ShapeIn: "cannot receive", plan.ShapeBridge: "the others are split, and reach only",
	plan.ShapeRing: "each reaches its neighbours only",
}

// fault describes a fault of the plan: what, and whom it hits.
func (r *Recorder) fault(p *plan.Plan, i uint64) string {
	f := &p.Faults[i]
	what := faultNames[f.Kind]
	switch {
	case f.Kind == plan.FaultCrash && f.Disk == memfs.KeepAll.String():
		what = "kill"
	case f.Kind == plan.FaultPartition:
		what = shapes[f.On]
	}
	if plan.Triggered(f) {
		return what + ", triggered by " + f.On // the plan does not say which server that was
	}
	if plan.AwaitsCall(f) {
		return what + " at a single call"
	}
	if f.Kind == plan.FaultReset || f.Kind == plan.FaultRollout || f.Kind == plan.FaultSuspend && f.Leads == 0 {
		return what
	}
	var who []string
	for node := range p.Machines() {
		if f.Nodes>>node&1 == 1 {
			who = append(who, fmt.Sprint("server ", node+1))
		}
	}
	if f.Leads != 0 {
		who = append(who, "leader of "+r.groups[r.group(ident.Group(f.Leads))].Name)
	}
	if len(who) == 0 {
		who = append(who, "server 1")
	}
	return what + ": " + strings.Join(who, ", ")
}
