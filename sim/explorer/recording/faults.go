package recording

import (
	"strings"

	"weir/disk/memfs"
	"weir/sim/internal/plan"
	"weir/sim/trace"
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
	trace.LeafSilence: "silent leaf link",
}

// TallyNames give the name under which the summary of a run counts each kind of fault in a trace.Tally. The explorer finds faults by it.
var TallyNames = map[string]string{
	plan.FaultCrash:     "power failure",
	trace.Kill:          "kill -9",
	plan.FaultStop:      "restart",
	plan.FaultPause:     "pause",
	plan.FaultSuspend:   "pause",
	plan.FaultPartition: "partition",
	plan.FaultGray:      "slow network",
	plan.FaultLoss:      "packet loss",
	plan.FaultReset:     "broken connection",
	plan.FaultSessions:  "broken connection",
	trace.LeafSilence:   "silent leaf link",
	plan.FaultError:     "disk error",
	plan.FaultNoSpace:   "full disk",
	plan.FaultSlow:      "slow disk",
	plan.FaultRot:       "corrupt file",
	plan.FaultBlind:     "corrupt file",
	plan.FaultStray:     "lost write",
	plan.FaultLie:       "ignored fsync",
	plan.FaultWipe:      "wiped disk",
	plan.FaultRestore:   "rolled-back disk",
	plan.FaultMemory:    "corrupt memory",
	plan.FaultClock:     "clock jump",
	plan.FaultLeave:     "server lost",
	plan.FaultJoin:      "server added",
	plan.FaultInstall:   "version change",
	plan.FaultRelease:   "version change",
}

// tallyName returns the name under which the summary of a run counts a fault.
func tallyName(f *plan.Fault) string {
	if kills(f) {
		return TallyNames[trace.Kill]
	}
	return TallyNames[f.Kind]
}

// kills reports whether a fault is a crash after which the disk has all that was written.
func kills(f *plan.Fault) bool { return f.Kind == plan.FaultCrash && f.Disk == memfs.KeepAll.String() }

// shapes say in which direction servers are cut off.
var shapes = map[string]string{
	plan.ShapeBoth: "cut off", plan.ShapeOut: "cannot send", plan.ShapeIn: "cannot receive", plan.ShapeBridge: "the others are split, and reach only",
	plan.ShapeRing: "each reaches its neighbours only",
}

// awaited names the disk work for which a crash can wait.
var awaited = map[string]string{"save": "checkpoint", "append": "write to the log"}

// faultName says what a fault does.
func faultName(f *plan.Fault) string {
	switch {
	case kills(f):
		return "kill"
	case f.Kind == plan.FaultPartition:
		return shapes[f.On]
	}
	return faultNames[f.Kind]
}

// fault describes a fault as it is planned: what, and whom it is to hit.
func (s *site) fault(f *plan.Fault) string {
	what := faultName(f)
	switch {
	case plan.Triggered(f):
		return s.located(what) + ", triggered by " + f.On // the plan does not say which server that was
	case plan.AwaitsCall(f):
		return s.located(what + " at a single call")
	case f.Kind == plan.FaultReset || f.Kind == plan.FaultRollout || f.Kind == plan.FaultSuspend && f.Leads == 0:
		return s.located(what)
	case f.Kind == plan.FaultCrash && awaited[f.On] != "":
		what += " waits for the next " + awaited[f.On]
	}
	var who []string
	for node := range s.world.Machines() {
		if f.Nodes>>node&1 == 1 {
			who = append(who, s.servers[s.lane(node)].Name)
		}
	}
	if f.Leads != 0 {
		who = append(who, "leader of "+s.groups[s.group(ident.Group(f.Leads))].Name)
	}
	if len(who) == 0 {
		who = append(who, s.servers[s.first].Name)
	}
	return what + ": " + strings.Join(who, ", ")
}
