package monitor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"weir/model/jsapi"
)

// fault is a problem of a server or of one of its replicas that /healthz reports. Problems lists all faults, and each form of /healthz
// selects some.
type fault struct {
	kind            ProblemKind
	account, stream string
	// heading is how nats-server begins such a reason. text says what has happened and, after a semicolon, what to do.
	heading, text string
	since         jsapi.Time
}

// catalogRemedy is for a catalog without a leader.
const catalogRemedy = "Start a majority of the servers with their data directories, and check the routes between them. " +
	"Until a majority of the servers runs, none can be removed or replaced. If their data is permanently lost, see weir help lost-majority."

// ExhaustedAdvice is what to do if files cannot be opened. The server then waits as it does on a full disk, but freeing space would not help.
const ExhaustedAdvice = "raise the limit on open files (on Linux: prlimit --pid PID --nofile=N) or free some memory, " +
	"or on Windows close the program that is using the file, and the server resumes automatically"

// runbooks names the page of the manual that has the steps to recover from a kind of problem.
var runbooks = map[ProblemKind]string{
	ProblemDamaged:  "corruption",
	ProblemNoLeader: "lost-majority",
	ProblemExcluded: "upgrading",
}

// Explained returns the problem for a text that says what has happened and, after a semicolon, what to do. Without that part, the remedy
// is the usual one for the kind.
func Explained(kind ProblemKind, account, stream, text string) Problem {
	what, advice, _ := strings.Cut(text, "; ")
	p := Problem{Kind: kind, Account: account, Stream: stream, What: what}

	switch {
	case kind == ProblemDiskFull && advice != ExhaustedAdvice:
		p.Remedy = kind.Remedy()
	case kind == ProblemLost:
		p.Remedy = "You can " + advice + ". If the old data directory exists but cannot return, save its messages with " +
			"weir salvage DIR --to BACKUP. See weir help replace-server."
	case advice != "":
		first, size := utf8.DecodeRuneInString(advice)
		p.Remedy = string(unicode.ToUpper(first)) + advice[size:] + "."
	case kind == ProblemNoLeader:
		p.Remedy = "An election takes a few seconds. If there is still no leader after that, fix the problems of the stream's servers, " +
			"and check the routes between them."
	case kind.Remedy() != "":
		p.Remedy = kind.Remedy()
	default:
		p.Remedy = "Keep the data directory, read the log of the server, and see weir help troubleshooting."
	}

	// Without advice the trouble usually passes by itself, as an election does, and a page about recovery would mislead.
	if page := runbooks[kind]; page != "" && advice != "" {
		p.Remedy += " See weir help " + page + "."
	}
	return p
}

func (f fault) problem(server string) Problem {
	p := Explained(f.kind, f.account, f.stream, f.text)
	p.Since = f.since
	if ofWholeGroup := f.kind == ProblemNoLeader || f.kind == ProblemLost; !ofWholeGroup {
		p.Server = server
	}
	return p
}

// faults returns the reasons for which the server takes no clients.
func (s *Server) faults() []fault {
	return slices.Concat(s.stoppingFault(), faultIf(ProblemExcluded, s.Excluded), faultIf(s.RefusalKind, s.Refusal))
}

// faultIf returns a fault unless its text is empty. Like the other functions for one fault, it returns a list of at most one.
func faultIf(kind ProblemKind, text string) []fault {
	if text == "" {
		return nil
	}
	return []fault{{kind: kind, text: text}}
}

func (s *Server) stoppingFault() []fault {
	if !s.Closing {
		return nil
	}
	return faultIf(ProblemStopping, "the server is shutting down and accepts no new clients")
}

// faults returns those of JetStream.
func (s *Snapshot) faults() []fault {
	if s.JetStream == nil {
		return nil
	}
	return slices.Concat(s.diskFault(), s.catalogFault(), s.JetStream.recoveryFaults(), s.JetStream.replicaFaults(), s.clockFault())
}

const writeErrorHeading = "JetStream meta layer write error: "

func (s *Snapshot) diskFault() []fault {
	switch j := s.JetStream; {
	case j.Failure != "":
		return []fault{{kind: ProblemDiskFailed.unlessFull(j.DiskFull), heading: writeErrorHeading, text: j.Failure}}
	case j.Stall != "":
		return []fault{{kind: ProblemDiskStalled, text: "JetStream disk has stalled: " + j.Stall, since: jsapi.Time(s.NowNanos - j.StallNanos)}}
	}
	return nil
}

func (s *Snapshot) catalogFault() []fault {
	if s.Cluster == nil {
		return nil
	}

	switch m := s.Cluster.Meta; {
	case m == nil:
		return faultIf(ProblemNoLeader, "JetStream meta layer is not running")
	case m.Split != "":
		return faultIf(ProblemSplit, "JetStream is split: "+m.Split)
	case m.Removed:
		return faultIf(ProblemRemoved, "this server was removed from the JetStream cluster")
	case m.Leader == "" && m.Awaited != "":
		return faultIf(ProblemNoLeader, "JetStream has not established contact with a meta leader, and is waiting for "+m.Awaited)
	case m.Leader == "":
		return faultIf(ProblemNoLeader, "JetStream has not established contact with a meta leader")
	case m.Behind != "":
		return faultIf(cmp.Or(m.BehindKind, ProblemCatchingUp), "JetStream is not current with the meta leader: "+m.Behind)
	case m.Unsaved != "":
		return []fault{{kind: ProblemCheckpointFailed.unlessFull(m.DiskFull), heading: writeErrorHeading, text: m.Unsaved}}
	}
	return nil
}

func (s *Snapshot) clockFault() []fault {
	if s.Cluster == nil {
		return nil
	}
	return faultIf(ProblemClock, s.Cluster.Clock)
}

// recoveryFaults are about replicas that should run here and do not yet.
func (j *JetStream) recoveryFaults() (all []fault) {
	if j.Recovering > 0 {
		all = faultIf(ProblemCatchingUp, "JetStream is still recovering meta layer")
	}
	if o := j.Unreplaced; o != nil {
		all = append(all, streamFault(ProblemCatchingUp, o.Account, o.Stream, "is not current", o.Failure)...)
	}
	for _, o := range j.Orphans {
		all = append(all, streamFault(ProblemUnknownAccount, o.Account, o.Stream, "could not be recovered", o.Failure)...)
	}
	return all
}

func (j *JetStream) replicaFaults() (all []fault) {
	for i := range j.Accounts {
		a := &j.Accounts[i]
		for k := range a.Streams {
			all = append(all, a.Streams[k].fault(a.Name)...)
		}
	}
	return all
}

func (s *Stream) fault(account string) []fault {
	switch name := s.Info.Config.Name; {
	case s.Failure != "":
		return streamFault(ProblemDamaged, account, name, "could not be recovered", s.Failure)
	case s.Damage != "":
		return streamFault(ProblemDamaged, account, name, "has damaged data", s.Damage)
	case s.Unsaved != "":
		return streamFault(ProblemCheckpointFailed.unlessFull(s.DiskFull), account, name, "write error", s.Unsaved)
	case s.Behind != "":
		return streamFault(cmp.Or(s.BehindKind, ProblemCatchingUp), account, name, "is not current", s.Behind)
	}
	return nil
}

func streamFault(kind ProblemKind, account, stream, state, text string) []fault {
	heading := fmt.Sprintf("JetStream stream '%s > %s' %s: ", account, stream, state)
	return []fault{{kind: kind, account: account, stream: stream, heading: heading, text: text}}
}
