package disks

import (
	"bytes"
	"time"

	"weir/node/monitor"
	"weir/sim/world"
)

// healthUntrue is the class of the findings about /healthz and /stopz.
const healthUntrue = "health-untrue"

// A server must report a disk call that has taken stallCertain, and must not report one that has taken less than stallPossible.
const (
	stallCertain  = 8 * time.Second
	stallPossible = 2 * time.Second
)

const (
	stopz    = "/stopz?ignore-unreplicated=true"
	statusOK = 200
)

// judgeHealth compares what each server says with what its disk does.
func (r *run) judgeHealth() {
	if r.stopped {
		return
	}

	for server := range servers {
		answer := r.World.Monitor(server, "/healthz")
		reported := bytes.Contains(answer.Body, []byte(monitor.ProblemDiskStalled))
		waited := r.World.DiskWait(server)

		hidden := !reported && waited >= stallCertain
		invented := reported && waited < stallPossible
		if hidden || invented {
			r.Wrong(healthUntrue, "%s has waited %v for its disk, and /healthz says %s", world.Name(server), waited, answer.Body)
		}
	}
}

// judgeCatchingUp checks that the victim does not become healthy before it has what is committed now, while its disk still hangs.
func (r *run) judgeCatchingUp() {
	if r.stopped || r.HasFaults() { // either server may be down
		return
	}
	committed := r.World.Invariants.Replica((r.victim+1)%servers, stream).Commit()

	var look func()
	look = func() {
		own := r.World.Invariants.Replica(r.victim, stream)
		switch {
		case r.done:
		case r.World.Monitor(r.victim, "/healthz").Status != statusOK:
			// Often at first, because catching up may take only a round trip.
			now := r.World.Now()
			r.At(now+int64(100*time.Microsecond)+(now-r.until)/10, look)
		case own.LastIndex() < committed:
			r.Wrong(healthUntrue, "%s is healthy with %d of the %d entries of %s", world.Name(r.victim), own.LastIndex(), committed, stream)
		}
	}
	r.At(r.until, look)
}

// operate is an operator who wants to restart a good server, and trusts /stopz. If that counts on the hung disk, clients suffer.
func (r *run) operate() {
	for server := range servers {
		if r.stopped || server == r.victim || r.World.Monitor(server, stopz).Status != statusOK {
			continue
		}
		r.stopped = true
		r.Trace.Note("the operator stops " + world.Name(server))
		r.World.PowerOff(server, 5*time.Second)
	}
}

// judgeRecovery checks that nothing is left of the fault.
func (r *run) judgeRecovery() {
	if r.stopped {
		r.Wrong(healthUntrue, "/stopz let a server stop while the disk of %s hung", world.Name(r.victim))
	}

	for server := range servers {
		for _, path := range []string{"/healthz", stopz} {
			if answer := r.World.Monitor(server, path); answer.Status != statusOK {
				r.Wrong(healthUntrue, "the disks are well again, and %s of %s says %s", path, world.Name(server), answer.Body)
			}
		}
	}
}
