package plan

import (
	"fmt"
	"slices"
	"strings"
)

var (
	opKinds = []string{
		OpPub, OpGet, OpMsgGet, OpSeq, OpInfo, OpPurge, OpDelete, OpFetch, OpConsumer, OpScratch, OpUpdate, OpStepDown, OpMetaStepDown, OpScale,
		OpPeerRemove, OpDrain, OpRebalance, OpWatch,
	}
	faultKinds = []string{
		FaultCrash, FaultStop, FaultError, FaultNoSpace, FaultSlow, FaultClock, FaultReset, FaultPause, FaultSuspend, FaultRot, FaultWipe,
		FaultRollout, FaultRestore, FaultStray, FaultLie, FaultMemory, FaultBlind, FaultLeave, FaultJoin, FaultPartition, FaultGray, FaultLoss,
		FaultSessions, FaultInstall, FaultRelease,
	}
)

// validateKinds refuses faults and operations that a run would not carry out.
func validateKinds(p *Plan) error {
	unknown := func(noun string, i int, kind string, kinds []string) error {
		return fmt.Errorf("%w: %s %d has the unknown kind %q; the kinds are %s", ErrInvalid, noun, i+1, kind, strings.Join(kinds, ", "))
	}
	for i := range p.Faults {
		if kind := p.Faults[i].Kind; !slices.Contains(faultKinds, kind) {
			return unknown("fault", i, kind, faultKinds)
		}
	}
	for i := range p.Ops {
		if kind := p.Ops[i].Kind; !slices.Contains(opKinds, kind) {
			return unknown("operation", i, kind, opKinds)
		}
	}
	return nil
}
