package console

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"weir/model/jsapi"
	"weir/node/monitor"
)

// Problem is something that an operator should know of.
type Problem struct {
	// Urgent is set if data or service is at risk now.
	Urgent bool `json:"urgent,omitempty"`
	// About names a server, a stream or a consumer.
	About  string `json:"about"`
	What   string `json:"what"`
	Remedy string `json:"remedy"`
}

// problemsMax bounds the problems of one server, and problemBytesMax each of their texts.
const (
	problemsMax     = 20
	problemBytesMax = 2000
)

// bounded returns the most urgent problems, and one that counts the others.
func bounded(all []Problem) []Problem {
	slices.SortStableFunc(all, func(a, b Problem) int { return trueFirst(a.Urgent, b.Urgent) })
	if len(all) > problemsMax {
		more := len(all) - problemsMax
		all = append(all[:problemsMax], Problem{
			About: "And more", What: count(more, "further problem") + " not shown",
			Remedy: "/healthz?details=true lists all of a server, and the tables below mark streams and consumers.",
		})
	}
	for i := range all {
		all[i].What = all[i].What[:min(len(all[i].What), problemBytesMax)]
		all[i].Remedy = all[i].Remedy[:min(len(all[i].Remedy), problemBytesMax)]
	}
	return all
}

// catalogRemedy is for a catalog without a leader, which cannot follow the advice for a single server that is down.
const catalogRemedy = "Start a majority of the servers with their data directories; none can be removed or replaced before. " +
	"If they are gone for good, rescue the cluster: see weir help clusters."

// healthProblems turns the answer of /healthz into problems, so that the page and the probes never disagree.
func healthProblems(source monitor.Source, server string) (problems []Problem) {
	var health struct {
		Errors []struct {
			Error, Stream string
			Kind          monitor.ProblemKind
		}
	}
	if err := json.Unmarshal(monitor.Handle("/healthz", url.Values{"details": {"true"}}, source).Body, &health); err != nil {
		return []Problem{{Urgent: true, About: server, What: "its health check fails", Remedy: "See the log of the server."}}
	}
	for _, e := range health.Errors {
		// Health texts give their remedy after a semicolon.
		what, remedy, _ := strings.Cut(e.Error, "; ")
		p := Problem{Urgent: true, About: server, What: strings.TrimPrefix(what, "JetStream meta layer write error: "), Remedy: remedy}
		switch e.Kind {
		case monitor.ProblemDiskFull:
			p.What = "its disk is full: " + strings.TrimPrefix(p.What, "the disk is full: ")
			p.Remedy = "Enlarge the volume, free space on it, or purge or delete streams. Writes resume by themselves."
		case monitor.ProblemNoLeader:
			if e.Stream == "" {
				p.Remedy = catalogRemedy
			}
		case monitor.ProblemCatchingUp:
			p.Urgent = false
			p.Remedy = "It catches up by itself. Stop no other server until it has."
		case monitor.ProblemStopping:
			p.Urgent = false
			p.Remedy = "Stop no other server until it is back and healthy."
		default:
		}
		p.Remedy = cmp.Or(p.Remedy, "Check that a majority of the servers is running and connected, and see the log of this one.")
		problems = append(problems, p)
	}
	return problems
}

func downProblem(server string, lacking int) Problem {
	what := "it is down or unreachable"
	if lacking > 0 {
		what += ", so a replica is missing from " + count(lacking, "stream")
	}
	return Problem{
		Urgent: true, About: server, What: what,
		Remedy: "Start it again with its data directory, and stop no other server meanwhile. If it is gone for good, start an empty server " +
			"under its name, or remove it with: nats server cluster peer-remove " + server,
	}
}

func silentProblem(server string) Problem {
	return Problem{
		About: server, What: "it is connected but sent no report, so the streams that it leads are not shown",
		Remedy: "It runs an earlier release, or is very busy. Ask its own /healthz.",
	}
}

func minorityProblem(row *Stream, missing []string) Problem {
	return Problem{
		Urgent: true, About: row.Account + " > " + row.Name,
		What:   fmt.Sprintf("fewer than a majority of its replicas are current, so writes wait for %s", strings.Join(missing, " or ")),
		Remedy: "Mend the problems of these servers first, and stop no other. The stream then resumes by itself.",
	}
}

func copyProblem(row *Stream, source *jsapi.StreamSourceInfo) Problem {
	return Problem{
		About: row.Account + " > " + row.Name, What: fmt.Sprintf("it cannot copy from %s: %s", source.Name, source.Error.Description),
		Remedy: "Check that the origin exists and is reachable from this account. Copying resumes by itself.",
	}
}

// The values of Consumer.Status.
const (
	stuck  = "stuck"
	unread = "unread"
	paused = "paused"
)

// A consumer is stuck when nothing was acknowledged for two ack waits, but at least stuckAfter. One without a client is reported after
// unreadAfter.
const (
	stuckAfter  = 10 * time.Second
	unreadAfter = time.Minute
)

// diagnose returns the status of a consumer, and the problem if it has one.
func diagnose(account string, c *jsapi.ConsumerInfo) (status string, problem *Problem) {
	since := func(last *jsapi.Time) time.Duration {
		if last == nil {
			last = &c.Created
		}
		return time.Duration(c.TimeStamp - *last).Round(time.Second)
	}
	about := account + " > " + c.Stream + " > " + c.Name
	patience := max(2*c.Config.AckWait, stuckAfter)
	noAck, noDelivery := since(c.AckFloor.Last), since(c.Delivered.Last)
	// A burst after a quiet time also fills the window, with an old last ack. Then deliveries are recent, and none is repeated.
	unanswered := c.NumAckPending > 0 && noAck >= patience && (c.NumRedelivered > 0 || noDelivery >= patience)
	switch {
	case c.Paused:
		return paused, nil
	case unanswered && c.NumAckPending >= c.Config.MaxAckPending && c.Config.MaxAckPending > 0:
		return stuck, &Problem{
			About: about,
			What: fmt.Sprintf("the consumer is stuck: nothing was acknowledged for %v, and its %s fill max_ack_pending while %d more wait",
				noAck, count(c.NumAckPending, "unacknowledged message"), c.NumPending),
			Remedy: "Check that its workers run and acknowledge. If certain messages keep failing, terminate them or set max_deliver.",
		}
	case unanswered && c.NumRedelivered > 0:
		return stuck, &Problem{
			About:  about,
			What:   fmt.Sprintf("the consumer redelivers %s, and nothing was acknowledged for %v", count(c.NumRedelivered, "message"), noAck),
			Remedy: "Check why its workers fail, or raise ack_wait if they are slow. Set max_deliver to give up on such messages.",
		}
	case (c.NumPending > 0 || unanswered) && c.NumWaiting == 0 && !c.PushBound && noDelivery >= unreadAfter:
		return unread, &Problem{
			About:  about,
			What:   fmt.Sprintf("the consumer has had no client for %v, with %s to do", noDelivery, count(int(c.NumPending)+c.NumAckPending, "message")),
			Remedy: "Start its application, or pause or delete the consumer if it is not needed.",
		}
	}
	return "", nil
}

// count writes a number with its noun.
func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
