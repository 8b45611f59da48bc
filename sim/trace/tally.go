package trace

// Tally counts what a summary of a run reports, including what happened at its sites. It is no part of the hash.
type Tally struct {
	// Faults counts the faults that struck, by the kinds that plans use and by Kill. A fault of servers counts once for each server.
	Faults map[string]int
	// Triggered counts those of the faults that an event on a server has triggered, by the name of that trigger.
	Triggered map[string]int
	// Elections counts how often a replica became the leader of its Raft group.
	Elections int
}

// Kill is the kind under which a Tally counts a crash that loses nothing that the process has written.
const Kill = "kill"

// CountFault adds a fault to the tally of the run.
func (t *Trace) CountFault(kind string) {
	tally := t.tallyOfRun()
	if tally.Faults == nil {
		tally.Faults = map[string]int{}
	}
	tally.Faults[kind]++
}

// CountTrigger notes in the tally of the run that a fault has followed a trigger. CountFault counts the fault itself.
func (t *Trace) CountTrigger(name string) {
	tally := t.tallyOfRun()
	if tally.Triggered == nil {
		tally.Triggered = map[string]int{}
	}
	tally.Triggered[name]++
}

// CountElection adds an election to the tally of the run.
func (t *Trace) CountElection() { t.tallyOfRun().Elections++ }

func (t *Trace) tallyOfRun() *Tally {
	if t.outer != nil {
		return t.outer.tallyOfRun()
	}
	return &t.Tally
}
