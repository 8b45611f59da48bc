package collector

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/event"
	"weir/node/monitor"
	"weir/spec/ident"
)

// diagnosis finds the problems that /healthz does not report. It starts from the catalog, so it also sees the streams that no running
// server holds. It changes nothing in the server.
type diagnosis struct {
	*survey
	moment event.Time
	found  []monitor.Problem
	// away has the members of the cluster that this server does not hear.
	away map[ident.Server]*absence
	// view has the rules of placement and the room of the servers.
	view meta.View
	// links has the leaf connections of this server. It is nil until an external origin needs it.
	links map[domainInAccount][]ident.Conn
	// stalled has the links of this server whose other end confirms nothing.
	stalled []stalledLink
}

// absence is what the streams lack while a server is away.
type absence struct {
	replicas int
	// needed counts the streams that have no majority without the absent servers, and example names one of them.
	needed  int
	example string
}

func (v *survey) problems(now event.Time) []monitor.Problem {
	d := &diagnosis{survey: v, moment: now, away: map[ident.Server]*absence{}}
	d.checkEpisodes()
	if v.env.JetStream() == nil {
		return d.found
	}

	d.checkMemory()
	if c := v.env.Cluster(); c != nil {
		d.view = c.View()
	}

	servers := slices.Clone(v.env.Catalog().Servers())
	for _, s := range servers {
		if contact := v.env.Contact(s.ID); d.clustered() && (!contact.Online || contact.Silent) {
			d.away[s.ID] = &absence{}
		}
	}

	d.stalled = d.stalledLinks()
	for _, entry := range slices.Clone(v.env.Catalog().All()) {
		if g := v.env.Group(entry.Group); g != nil && g.Entry != nil {
			d.checkStream(g)
		}
		v.yield()
	}

	d.addStalledLinks() // after the queues, which may name the cause

	for _, s := range servers {
		if lack := d.away[s.ID]; lack != nil {
			d.addServerDown(s, lack)
		}
	}
	return d.found
}

func (d *diagnosis) add(p monitor.Problem) { d.found = append(d.found, p) }

func (d *diagnosis) clustered() bool { return d.env.Self().Cluster != "" }

// monoAge returns the age of a monotonic time.
func (d *diagnosis) monoAge(mono int64) time.Duration { return time.Duration(d.moment.Mono - mono) }

// age returns the age of a cluster time. The last step of an idle server may be long ago.
func (d *diagnosis) age(wall int64) time.Duration {
	return time.Duration(d.step.Wall-wall) + d.monoAge(d.step.Mono)
}

// ago returns the time on this server's clock that has an age.
func (d *diagnosis) ago(age time.Duration) jsapi.Time { return jsapi.Time(d.moment.Wall - int64(age)) }

func (d *diagnosis) checkStream(g *Group) {
	if d.clustered() {
		d.countAbsences(g.Entry)
		d.checkAvailability(g)
		d.checkRedundancy(g.Entry)
	}
	d.checkImport(g.Entry)
	d.checkSources(g)
	if !g.runs() {
		return
	}

	d.checkAccount(g)
	d.checkStorage(g)
	if g.Leads && !g.Entry.Config.Restoring() {
		d.checkStreamLimits(g)
		d.checkInterest(g)
		d.checkSessions(g)
		d.checkQueue(g)
		d.checkDeadLetters(g)
		d.checkConsumers(g) // last, because the engine may run meanwhile
	}
}

// checkAccount reports a stream whose account has been removed. That must not fail /healthz, which would hit all servers at once.
func (d *diagnosis) checkAccount(g *Group) {
	if !g.AccountRemoved {
		return
	}
	d.add(monitor.Problem{
		Kind: monitor.ProblemUnknownAccount, Account: g.Entry.Account, Stream: g.Entry.Name, Server: d.env.Self().Server.Name,
		What: "the account of this stream was removed, but the stream still runs, and a new account of the same name would get its data",
		Remedy: "Add the account again or, if it is gone permanently, delete its streams with a request to $JS.API.ACCOUNT.PURGE." +
			g.Entry.Account + " in the system account. Do so before you restart this server, which would then fail /healthz.",
	})
}

// checkImport reports a stream that an import hides. Unlike a restore, that never times out.
func (d *diagnosis) checkImport(entry *meta.Stream) {
	if _, staged := entry.Config.StageLabel(); staged {
		d.add(monitor.Problem{
			Kind: monitor.ProblemImportUnfinished, Account: entry.Account, Stream: entry.Name,
			What:    "the import of this stream is not finished, so the stream is hidden and accepts no publishes, and its name cannot be used",
			Remedy:  monitor.ProblemImportUnfinished.Remedy(),
			Command: "weir help migrating",
		})
	}
}

// checkInterest reports a stream that drops all messages because a restart has removed its consumers.
func (d *diagnosis) checkInterest(g *Group) {
	if g.DropsSinceRestart {
		d.add(monitor.Problem{
			Kind: monitor.ProblemConsumersGone, Account: g.Entry.Account, Stream: g.Entry.Name,
			What:    "this memory stream has interest retention and no consumers since the restart, so it acknowledges new messages and drops them",
			Remedy:  monitor.ProblemConsumersGone.Remedy(),
			Command: monitor.ShellCommand("nats consumer add", g.Entry.Name),
		})
	}
}

// runs reports whether the stream has a replica here whose state may be read. g may be nil.
func (g *Group) runs() bool {
	return g != nil && g.Replica != nil && g.Stream != nil && g.Damaged == nil && !g.Orphan
}

func (d *diagnosis) countAbsences(entry *meta.Stream) {
	if len(d.away) == 0 {
		return
	}

	var absent []*absence
	for _, r := range slices.Concat(entry.Replicas, entry.Former) {
		if lack := d.away[r.Server]; lack != nil && !slices.Contains(absent, lack) {
			absent = append(absent, lack)
		}
	}

	// While a stream moves or grows, its new replicas may still be empty. A silent server is still known as the leader.
	leader, _ := d.env.Leader(entry.Group)
	leaderless := leader == 0 || d.away[leader] != nil
	needed := 2*len(absent) >= len(entry.Replicas) || leaderless && !entry.IsConverged()
	for _, lack := range absent {
		lack.replicas++
		if needed {
			lack.needed++
			lack.example = entry.Account + " > " + entry.Name
		}
	}
}

func (d *diagnosis) addServerDown(s *meta.Server, lack *absence) {
	p := monitor.Problem{
		Kind: monitor.ProblemServerDown, Server: s.Name, What: "the server is down or unreachable from " + d.env.Self().Server.Name,
		Remedy: "Start the server again with its data directory. If it is running, check its routes. Do not stop a healthy server meanwhile. ",
	}
	if contact := d.env.Contact(s.ID); contact.Heard {
		p.Since = d.ago(d.monoAge(contact.HeardNanos))
	}
	if lack.replicas > 0 {
		p.What += ", so a replica is missing from " + english.Plural(lack.replicas, "stream", "")
	}

	if lack.needed > 0 {
		p.Remedy += fmt.Sprintf("Do not wipe, replace or remove the server while its data directory exists: %s of messages of %s, such as %s.",
			monitor.LastCopyWarning, english.Plural(lack.needed, "stream", ""), lack.example)
	} else {
		p.Remedy += "If the server is permanently lost, start an empty server with the same name (see weir help replace-server), " +
			"or remove the lost server with: " +
			monitor.ShellCommand("nats server cluster peer-remove", s.Name)
	}
	d.add(p)
}

func (d *diagnosis) checkAvailability(g *Group) {
	switch entry := g.Entry; {
	case g.Lost != "":
		d.add(monitor.Explained(monitor.ProblemLost, entry.Account, entry.Name, g.Lost))
	case d.isNew(g):
	case g.Leads:
		d.checkQuorum(g)
	case d.leaderOf(g) == 0:
		d.add(monitor.Explained(monitor.ProblemNoLeader, entry.Account, entry.Name, d.leaderless(g)))
	}
}

// checkQuorum reports a stream whose leader cannot commit. The leader of an idle stream does not step down for that.
func (d *diagnosis) checkQuorum(g *Group) {
	voters := 0
	var missing []string
	for _, m := range g.Replica.Members() {
		if m.Learner {
			continue
		}
		voters++
		if m.ID != g.Replica.ID() && (d.away[m.Server] != nil || !d.member(g.id(), g.Entry, &m, d.leaderOf(g)).Current) {
			missing = append(missing, d.serverName(m.Server))
		}
	}

	if 2*len(missing) >= voters {
		d.add(monitor.Problem{
			Kind: monitor.ProblemNoQuorum, Account: g.Entry.Account, Stream: g.Entry.Name,
			What:   "fewer than a majority of the stream's replicas are up to date, so writes wait for " + strings.Join(missing, " or "),
			Remedy: monitor.ProblemNoQuorum.Remedy(),
		})
	}
}
