package embedded

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"weir/node/engine"
	"weir/node/event"
	"weir/node/monitor"
	"weir/node/monitor/collector"
)

// A cluster without a majority refuses stream changes. When that lasts longer than an election, it is logged with the missing servers. The
// new leader is logged afterwards.

// How often the cluster leader is polled, and how long it may be missing before that is logged.
const (
	watchEach    = time.Second
	leaderlessOK = 3 * time.Second
)

// watch remembers the cluster state that was last logged.
type watch struct {
	cluster string
	leader  string
	since   time.Time // since when there is no leader; zero while there is one
	told    bool      // the missing leader has been logged
	awaited string    // what the log says that the server is waiting for
}

// look compares the cluster with the last logged state and returns a log message, or "" if there is nothing new.
func (w *watch) look(now time.Time, m *collector.Majority) (level slog.Level, news string) {
	awaited := awaitedText(m)
	if m.Leader != "" && awaited == "" {
		changed := m.Leader != w.leader || w.told
		w.leader, w.since, w.told = m.Leader, time.Time{}, false
		if changed {
			news = fmt.Sprintf("JetStream cluster new metadata leader: %s/%s", m.Leader, w.cluster)
		}
		return slog.LevelInfo, news
	}
	if w.since.IsZero() {
		w.since = now
	}
	if w.told && awaited == w.awaited || now.Sub(w.since) < leaderlessOK {
		return slog.LevelInfo, ""
	}
	w.told = true
	w.awaited = awaited
	if awaited != "" {
		return slog.LevelWarn, awaited
	}
	why := "an election is under way"
	if len(m.Away) > 0 {
		why = fmt.Sprintf("%d of %d servers are unreachable: %s", len(m.Away), m.Voters, strings.Join(m.Away, ", "))
	}
	return slog.LevelWarn, "JetStream cluster no metadata leader, changes of streams wait for a majority; " + why
}

// awaitedText returns the log message of a server that waits for a catalog or for the end of its bootstrap, and otherwise "".
func awaitedText(m *collector.Majority) string {
	switch {
	case m.Awaited != "":
		return "JetStream cluster has no stream catalog on this server yet; waiting for " + m.Awaited
	case m.Bootstrapping:
		return "JetStream cluster is waiting for its servers: " + collector.UnfinishedBootstrap
	}
	return ""
}

// refusal is the result of Engine.Refusal, for readiness probes, which do not wait for the engine.
type refusal struct {
	reason string
	kind   monitor.ProblemKind
}

// watchCluster logs changes of cluster leadership until shutdown. It closes obsolete if the data directory turns out to be of no more use.
func (p *process) watchCluster(end <-chan struct{}, obsolete chan<- struct{}) {
	w := watch{cluster: clusterName(&p.Config)}
	each := time.NewTicker(watchEach)
	defer each.Stop()
	for {
		var m collector.Majority
		var r refusal
		removed := false
		p.host.View(func(e *engine.Engine, _ event.Time) {
			m = e.View().Majority()
			removed = e.Obsolete()
			r.reason, r.kind = e.Refusal()
		})
		p.refusal.Store(&r)
		if removed {
			close(obsolete)
			return
		}
		if level, news := w.look(time.Now(), &m); news != "" {
			p.log.Log(context.Background(), level, news)
		}
		select {
		case <-end:
			return
		case <-each.C:
		}
	}
}
