package trace

import "weir/sim/internal/excuse"

// Tally counts what a summary of a run reports, including what happened at its sites. It is no part of the hash.
type Tally struct {
	// Faults counts the faults that struck, by the kinds that plans use, by Kill and by LeafSilence.
	// A fault of servers counts once for each server.
	Faults map[string]int
	// Triggered counts those of the faults that an event on a server has triggered, by the name of that trigger.
	Triggered map[string]int
	// Met counts the faults of plans and the injected ones by the rare states that their servers were in, such as invariant.JointStream.
	Met map[string]int
	// Elections counts how often a replica became the leader of its Raft group.
	Elections int
	// TrialCuts counts the power cuts that were tried on copies of disks.
	TrialCuts int
	// SiteNanos is the virtual time for which scenarios have run sites. The clock of the main world stands still meanwhile.
	SiteNanos int64

	// Requests counts the requests of clients. RequestsJudged of them had to be served in time: they had no excuse, and their
	// clients were prepared to wait that long.
	Requests, RequestsJudged int
	// Entries counts the applied log entries of streams. The oracle has followed EntriesFollowed of them.
	Entries, EntriesFollowed int
	// Excuses counts the anomalies that checkers have accepted, by the name of the excuse.
	Excuses map[string]int
	// SwitchedOff holds the names of the checks that were left out for the run or for a part of it.
	SwitchedOff map[string]bool
}

// Kill is the kind under which a Tally counts a crash that loses nothing that the process has written.
const Kill = "kill"

// LeafSilence is the kind under which a Tally counts a leaf link that holds back its bytes. No plan has such a fault.
const LeafSilence = "leaf silence"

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

// CountMet notes in the tally of the run that a fault has struck a server in a rare state.
func (t *Trace) CountMet(state string) {
	tally := t.tallyOfRun()
	if tally.Met == nil {
		tally.Met = map[string]int{}
	}
	tally.Met[state]++
}

// CountElection adds an election to the tally of the run.
func (t *Trace) CountElection() { t.tallyOfRun().Elections++ }

// CountTrialCut adds a trial power cut to the tally of the run.
func (t *Trace) CountTrialCut() { t.tallyOfRun().TrialCuts++ }

// CountSiteTime adds virtual time that has passed at sites to the tally of the run.
func (t *Trace) CountSiteTime(nanos int64) { t.tallyOfRun().SiteNanos += nanos }

// CountRequest adds a request that has ended to the tally of the run.
func (t *Trace) CountRequest(judged bool) {
	tally := t.tallyOfRun()
	tally.Requests++
	if judged {
		tally.RequestsJudged++
	}
}

// CountEntry adds an entry of a stream to the tally of the run.
func (t *Trace) CountEntry(followed bool) {
	tally := t.tallyOfRun()
	tally.Entries++
	if followed {
		tally.EntriesFollowed++
	}
}

// CountExcuse notes in the tally of the run that a checker has accepted an anomaly.
func (t *Trace) CountExcuse(name excuse.Name) {
	tally := t.tallyOfRun()
	if tally.Excuses == nil {
		tally.Excuses = map[string]int{}
	}
	tally.Excuses[string(name)]++
}

// SwitchOff notes in the tally of the run that a check is left out.
func (t *Trace) SwitchOff(name excuse.Name) {
	tally := t.tallyOfRun()
	if tally.SwitchedOff == nil {
		tally.SwitchedOff = map[string]bool{}
	}
	tally.SwitchedOff[string(name)] = true
}

func (t *Trace) tallyOfRun() *Tally {
	if t.outer != nil {
		return t.outer.tallyOfRun()
	}
	return &t.Tally
}
