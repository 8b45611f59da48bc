package serve

import (
	"fmt"
	"log/slog"
	"strings"
	"time"

	"weir/node/engine"
	"weir/node/event"
	"weir/node/view"
)

// A cluster without a majority refuses changes of streams. The operator is told so, with the servers that are missing, when that has
// lasted for a while: elections take less. Then it is told who leads again.

// How often who leads the cluster is looked at, and how long there may be no leader before that is news.
const (
	watchEach    = time.Second
	leaderlessOK = 3 * time.Second
)

// watch remembers what the operator knows of the cluster.
type watch struct {
	cluster  string
	expected int // servers, by the configuration
	leader   string
	since    time.Time // since when there is no leader; zero while there is one
	told     bool      // that there is none
}

// look compares the cluster with what the operator knows, and returns the news, "" without any.
func (w *watch) look(now time.Time, m *view.Majority) (level slog.Level, news string) {
	if m.Leader != "" {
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
	if w.told || now.Sub(w.since) < leaderlessOK {
		return slog.LevelInfo, ""
	}
	w.told = true
	why := "an election is under way"
	switch {
	case m.Voters == 0:
		why = fmt.Sprintf("%d of %d servers are reachable", m.There, max(w.expected, m.There))
	case len(m.Away) > 0:
		why = fmt.Sprintf("%d of %d servers are unreachable: %s", len(m.Away), m.Voters, strings.Join(m.Away, ", "))
	}
	return slog.LevelWarn, "JetStream cluster no metadata leader, changes of streams wait for a majority; " + why
}

// watchCluster tells the operator who leads the cluster until the server ends.
func (p *process) watchCluster(end <-chan struct{}) {
	w := watch{cluster: clusterName(&p.Config), expected: clusterConfig(&p.Config).Expected}
	each := time.NewTicker(watchEach)
	defer each.Stop()
	for {
		var m view.Majority
		p.host.View(func(e *engine.Engine, _ event.Time) { m = e.View().Majority() })
		if level, news := w.look(time.Now(), &m); news != "" {
			p.log.Log(nilContext, level, news)
		}
		select {
		case <-end:
			return
		case <-each.C:
		}
	}
}
