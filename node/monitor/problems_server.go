package monitor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"weir/model/jsapi"
)

// Certificate is one that the server presents.
type Certificate struct {
	// Use says to whom, such as "clients" or "routes".
	Use                 string
	NotBefore, NotAfter time.Time
}

// certificateNotice is how long before its end a certificate is a problem, at most.
const certificateNotice = 14 * 24 * time.Hour

// notice returns how long before its end the certificate is a problem. Tools renew short-lived ones when about a third of their life is left.
func (c *Certificate) notice() time.Duration {
	return min(certificateNotice, c.NotAfter.Sub(c.NotBefore)/5)
}

// problems returns those that the engine cannot know of.
func (s *Server) problems(now jsapi.Time) []Problem {
	wall := time.Unix(0, int64(now))
	return slices.Concat(s.leafProblems(), s.certificateProblems(wall), s.jwtProblems(wall), s.asideProblems())
}

func (s *Server) leafProblems() (all []Problem) {
	if s.UnconnectedRemotes == nil {
		return nil
	}
	for _, r := range s.UnconnectedRemotes() {
		all = append(all, Problem{
			Kind: ProblemLeafDown, Server: s.Name, Item: r, What: r,
			Remedy: ProblemLeafDown.Remedy(),
		})
	}
	return all
}

func (s *Server) certificateProblems(now time.Time) (all []Problem) {
	if s.Certificates == nil {
		return nil
	}
	for _, c := range s.Certificates() {
		kind, verb, since := ProblemCertificateExpiring, "expires", jsapi.Time(0)
		date := c.NotAfter
		switch {
		case now.Before(c.NotBefore):
			kind, verb, date = ProblemCertificateExpired, "only becomes valid", c.NotBefore
		case now.After(c.NotAfter):
			kind, verb, since = ProblemCertificateExpired, "has expired", jsapi.Time(c.NotAfter.UnixNano())
		case c.NotAfter.Sub(now) > c.notice():
			continue
		}

		all = append(all, Problem{
			Kind: kind, Server: s.Name, Item: c.Use, Since: since,
			What:   fmt.Sprintf("the TLS certificate for %s %s at %s", c.Use, verb, date.UTC().Format(time.RFC3339)),
			Remedy: kind.Remedy(),
		})
	}
	return all
}

func (s *Server) jwtProblems(now time.Time) (all []Problem) {
	if s.InvalidOperators != "" {
		all = append(all, Problem{
			Kind: ProblemJWTExpired, Server: s.Name, What: s.InvalidOperators,
			Remedy: "Issue a new JWT for the operator, put it into the configuration, and reload every server.",
		})
	}
	if s.Trust == nil {
		return all
	}

	for _, a := range s.Trust.Accounts {
		if end := a.Claims.Expires; end > 0 && end <= now.Unix() {
			all = append(all, Problem{
				Kind: ProblemJWTExpired, Account: a.Claims.Subject, Since: jsapi.Time(time.Unix(end, 0).UnixNano()),
				What:   "the JWT of the account has expired, so its clients are refused",
				Remedy: "Issue a new JWT for the account, and push it to the resolver.",
			})
		}
	}
	return all
}

func (s *Server) asideProblems() (all []Problem) {
	if s.SetAside == nil {
		return nil
	}
	for _, dir := range s.SetAside() {
		all = append(all, Problem{
			Kind: ProblemSetAside, Server: s.Name, Item: dir,
			What:    "quarantined data may hold messages that the cluster does not have; it is in " + dir,
			Remedy:  ProblemSetAside.Remedy(),
			Command: "weir salvage " + ShellWord(dir) + " --to BACKUP",
		})
	}
	return all
}

// placementProblems returns the drains and the rebalance that cannot go on.
func (s *Snapshot) placementProblems() (all []Problem) {
	if s.Cluster == nil || s.Cluster.Placement == nil {
		return nil
	}
	r := s.Cluster.Placement

	if b := r.Rebalance; b != nil && b.State == jsapi.RebalanceRunning && len(b.WaitsFor) > 0 {
		all = append(all, Problem{
			Kind: ProblemMoveStuck, What: "the rebalance waits for " + strings.Join(b.WaitsFor, ", "),
			Remedy: "Fix the problems of these servers, or cancel the rebalance with: weir rebalance --cancel",
		})
	}
	for _, stuck := range r.Stuck {
		all = append(all, Problem{
			Kind: ProblemMoveStuck, Server: stuck.Server,
			What: fmt.Sprintf("the server cannot be drained, because the stream %s > %s cannot move away: %s",
				stuck.Account, stuck.Stream, stuck.Reason),
			Remedy: "Add a server or make room on one, or change the stream's placement or replicas. See weir help maintenance. " +
				"To cancel the drain, run: weir drain " + ShellWord(stuck.Server) + " --undo",
			Command: "weir placement",
		})
	}
	for _, move := range r.Abandoned {
		if time.Duration(s.NowNanos-int64(move.Time)) > abandonedMoveLasts {
			continue
		}
		all = append(all, Problem{
			Kind: ProblemMoveAbandoned, Server: move.Server, Account: move.Account, Stream: move.Stream, Since: move.Time,
			What: "the move of the stream to " + move.Server + " was given up, because that server ran out of room",
			Remedy: "No message was lost. If the stream has not found another server, enlarge the disk or the storage limit of " + move.Server +
				", or add a server. Then repeat the drain, the rebalance or the move. See weir help maintenance.",
			Command: "weir placement",
		})
	}
	return all
}

// abandonedMoveLasts is how long a move that was given up is listed as a problem.
const abandonedMoveLasts = time.Hour
