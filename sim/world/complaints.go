package world

import (
	"slices"
	"strings"

	"weir/disk/vfs"
	"weir/node/event"
	"weir/node/monitor"
	"weir/sim/internal/excuse"
	"weir/sim/internal/plan"
)

// A server that warns without a reason either has a bug that clients have not noticed yet, or wastes its operator's time. So every warning
// and error in a log, and every listed problem with a server's health, needs a cause that the world knows of. What the server says about the
// cause does not count. Package invariant checks the reports of corrupt data more closely.

// complaint is a kind of warning or error in a server's log.
type complaint struct {
	// phrases recognize it; any one will do.
	phrases []string
	// caused reports whether the world has given the server a reason for it.
	caused func(*machine) bool
}

// accessViolation begins the line about a message that a rule of access has withheld or changed. No fault explains such a line.
const accessViolation = "Access Violation"

// ExpectViolations declares that clients break the rules of access with subjects that contain one of these texts.
func (w *World) ExpectViolations(subjects ...string) { w.misused = append(w.misused, subjects...) }

// ExplainViolations adds a function that is asked, once for each unexpected line about a rule of access, whether it knows the cause.
func (w *World) ExplainViolations(explains func(server int, line string) bool) {
	w.explainers = append(w.explainers, explains)
}

// sessionsFull is in the line about an MQTT client that is closed because the sessions of its account have no room.
const sessionsFull = "has reached a limit on its MQTT state"

// ExpectFullSessions declares that clients fill the storage of the MQTT sessions on purpose, so that servers have to refuse them.
func (w *World) ExpectFullSessions() { w.fillsSessions = true }

// complaints lists the lines that need a particular cause, or none. The first kind that matches decides. Any other line needs a recent fault
// of any server or route.
var complaints = []complaint{
	{[]string{"because of a defect", "too large to send", accessViolation}, func(*machine) bool { return false }},

	// Clients and operators cause these, and the checkers of their scenarios know when.
	{[]string{
		" - cid:", " reached for ", " reached (", "MQTT client ", "MQTT session ", "storage is used up", "Memory is running out",
		"Restore of stream", "Backup of stream", "This server was removed", "Rescuing ", "Giving up the move", "has not recorded the choice",
		"Postponed a purge of", "comes from a backup",
	}, func(*machine) bool { return true }},

	{[]string{
		"may not have been erased", "Erased messages are still in the log", "failed and will be retried", "No checkpoint covers",
		"Log write failed", "The disk is full", "cannot give back its oldest segments", "keep their space until", "Failed to remove the files",
		"cannot verify its replay", "Failed to raise the data directory", "The log cannot open a file",
	}, (*machine).diskHasFailed},
	{[]string{"The disk has stalled"}, (*machine).diskWasSlow},
	{[]string{"The disk is slower"}, (*machine).syncWasSlow},
	{[]string{"The time has stepped"}, func(m *machine) bool { return m.anyClockWasWrong() || m.sleep.nanos > 0 }},
	{[]string{"Clock differs"}, (*machine).mayDoubtClock},
	{[]string{"The clock of "}, (*machine).anyClockWasWrong},
	{[]string{"refused to send a snapshot", "The last pass of the repair"}, (*machine).transferMayHaveFailed},
	{[]string{"Duplicate Remote LeafNode Connection", `the other server: "Stale Connection"`}, (*machine).leafMayHaveFailed},
	{[]string{"has not confirmed the wills"}, func(m *machine) bool { return m.stopping != nil && m.stopping.HubIsDead }},
	{[]string{"MQTT needs JetStream"}, func(m *machine) bool { return m.w.plan.Cluster.Bare == m.Index+1 }},
}

// problemCauses does the same for the kinds of problems. Clients cause the other kinds, or the configuration does.
var problemCauses = map[monitor.ProblemKind]func(*machine) bool{
	monitor.ProblemDiskFull:         (*machine).diskHasFailed,
	monitor.ProblemDiskFailed:       (*machine).diskHasFailed,
	monitor.ProblemCheckpointFailed: (*machine).diskHasFailed,
	monitor.ProblemDiskStalled:      (*machine).diskWasSlow,
	monitor.ProblemClock:            (*machine).mayDoubtClock,
	monitor.ProblemDamaged:          (*machine).anyFaultIsRecent,
	monitor.ProblemLost:             (*machine).anyFaultIsRecent,
	monitor.ProblemServerDown:       (*machine).anyFaultIsRecent,
	monitor.ProblemNoQuorum:         (*machine).anyFaultIsRecent,
}

// Times in nanoseconds.
const (
	// complaintsLinger is for how long a server may complain about a fault that has ended.
	complaintsLinger = 60_000_000_000
	// problemsEvery is the time between two looks at the lists of problems, which are expensive.
	problemsEvery = 5_000_000_000
	// noticeableSync is the shortest sync that a server may call slow: 100 ms on a clock that runs fast. Some plans draw such syncs without a fault.
	noticeableSync = 80_000_000
)

// checkLogLine checks that a warning or an error has a cause.
func (m *machine) checkLogLine(line event.LogLine) {
	if line.Level != event.Warn && line.Level != event.Error {
		return
	}
	m.w.noteDisturbances()

	caused := (*machine).anyFaultIsRecent
	has := func(phrase string) bool { return strings.Contains(line.Text, phrase) }
	if has(accessViolation) && slices.ContainsFunc(m.w.misused, has) || m.w.fillsSessions && has(sessionsFull) {
		return
	}
	explains := func(explainer func(int, string) bool) bool { return explainer(m.Index, line.Text) }
	if has(accessViolation) && slices.ContainsFunc(m.w.explainers, explains) {
		return
	}
	if has("Log write failed") && has(vfs.ErrExhausted.Error()) {
		m.w.Invariants.Violate("warning-without-cause", "node %d gives up its log because of a passing error: %s", m.Index, line.Text)
	}
	at := slices.IndexFunc(complaints, func(c complaint) bool { return slices.ContainsFunc(c.phrases, has) })
	if at >= 0 {
		caused = complaints[at].caused
	}
	if !caused(m) {
		m.w.Invariants.Violate("warning-without-cause", "no fault explains that node %d logs: %s", m.Index, line.Text)
	} else if at < 0 {
		m.w.trace.CountExcuse(excuse.WarningAfterFault)
	}
}

// checkProblems checks that the problems which the servers list now have causes.
func (w *World) checkProblems() {
	w.problemsAt = w.now
	w.noteDisturbances()
	for _, m := range w.machines {
		if !w.Responds(m.Index) {
			continue
		}
		for _, p := range monitor.Problems((*monitored)(m)) {
			// A leader also lists the problems of its followers.
			subject := m
			if at := slices.IndexFunc(w.machines, func(other *machine) bool { return other.Name == p.Server }); at >= 0 {
				subject = w.machines[at]
			}
			switch caused := problemCauses[p.Kind]; {
			case caused == nil || caused(subject):
			case subject.awaitsScrub(p):
				w.trace.CountExcuse(excuse.DamageAwaitsScrub)
			default:
				w.Invariants.Violate("problem-without-cause", "no fault explains that node %d lists %s for %s: %s", m.Index, p.Kind, p.About, p.What)
			}
		}
	}
}

// awaitsScrub reports whether a problem is about an injected read error of a single server. Without another replica to repair from, the
// problem stays until the scrub has verified the stream, which can take longer than complaintsLinger.
func (m *machine) awaitsScrub(p monitor.Problem) bool {
	// Only the world causes vfs.ErrIO.
	readError := strings.HasPrefix(p.What, "read ") && strings.Contains(p.What, vfs.ErrIO.Error())
	return p.Kind == monitor.ProblemDamaged && readError && len(m.w.machines) == 1 && m.diskHasFailed()
}

// diskHasFailed reports whether the machine's disk has ever failed, been full, or corrupted data. A server can meet the effects at any later
// time.
func (m *machine) diskHasFailed() bool {
	return m.w.disturbances.servers[m.Index].diskFailed || m.Rotten || m.Deceitful
}

// diskWasSlow reports whether the machine's disk may have seemed slow lately. A server that was paused takes its pending writes for slow.
func (m *machine) diskWasSlow() bool {
	h, since := &m.w.disturbances.servers[m.Index], m.w.now-complaintsLinger
	return h.disk.since(since) != "" || m.resumedAt > max(since, 0) || m.w.plan.DisksMayStall()
}

func (m *machine) syncWasSlow() bool {
	return m.diskWasSlow() || m.slowSyncAt > max(m.w.now-complaintsLinger, 0)
}

// anyClockWasWrong reports whether the wall clock of any machine has ever been wrong, or a monotonic clock drifts against it.
func (m *machine) anyClockWasWrong() bool { return m.w.disturbances.clockWasWrong || m.w.plan.Drifts() }

// mayDoubtClock is like anyClockWasWrong, but also holds for a machine that may not have compared clocks since its suspend.
func (m *machine) mayDoubtClock() bool {
	return m.anyClockWasWrong() || m.sleep.nanos > 0 && plan.Lags(m.w.plan, m.w.now)
}

// anyFaultIsRecent reports whether a fault has touched any server or route lately, or has destroyed data for good.
func (m *machine) anyFaultIsRecent() bool {
	w, since := m.w, m.w.now-complaintsLinger
	lostData := slices.ContainsFunc(w.machines, func(other *machine) bool { return other.Wipes > 0 || other.Rotten || other.Gone })
	return lostData || w.Disturbance(w.ServersSince(since), since) != ""
}

// transferMayHaveFailed reports whether a fault or a buggify site can have cut the transfer of a snapshot short.
func (m *machine) transferMayHaveFailed() bool {
	disturbs := func(site string) bool {
		return site == "repair-replica" || site == "restart-snapshot" || site == "drop-append"
	}
	sitesAreRecent := m.w.now-complaintsLinger < m.w.plan.HealMillis*1_000_000 // they stop when the faults heal
	return m.anyFaultIsRecent() || sitesAreRecent && slices.ContainsFunc(m.w.plan.Buggify, disturbs)
}

// leafMayHaveFailed reports whether the other end may have given up a leaf connection that the machine still had.
func (m *machine) leafMayHaveFailed() bool {
	wasSilent := m.w.disturbances.leafSilentAt > max(m.w.now-complaintsLinger, 0)
	return wasSilent || m.anyFaultIsRecent() || slices.ContainsFunc(m.w.edges, (*machine).anyFaultIsRecent)
}
