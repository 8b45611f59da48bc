package deployments

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"

	"weir/model/rules"
	"weir/sim/internal/runbook"
)

// undoPurge follows "Undoing a purge" in undo.md. With the option kill=N, a first run is killed after N of its steps. No worker is
// started again afterwards, because the consumers live on.
func (r *run) undoPurge(s step) {
	purged := r.stream(s.name)
	// The rules could not tell what these streams, or their copies, may do with a message that returns.
	unruly := purged == nil || purged.ever("from", "sealed", "allow_msg_schedules", "discard", "allow_msg_counter", "deny_purge", "republish")
	if unruly || purged.account() != "A" || len(r.copiesOf(purged)) > 0 {
		return
	}
	site, point := purged.site, r.points[purged.site]
	if point == nil || point.declarations != r.declarations() || r.story.hasQuota() {
		return
	}
	r.awaitCalm()
	if !runbook.Version(r.cluster(site)).Has(rules.StreamsExchanged) {
		return
	}

	began := time.Now()
	r.record(func() {
		r.connection(site, operating).set(false)
		purged.undoing = true
	})
	if killAt, _ := strconv.Atoi(s.text("kill")); killAt > 0 {
		nc := r.connect(client{site: site, user: "admin"}, "weir "+s.verb)
		_, _ = r.backupOf(site).UndoPurge(context.Background(), nc, point.number, purged.name, killAt) // the second run has to succeed
		nc.Close()
	}
	succeeded := r.command(s, site, func(ctx context.Context, nc *nats.Conn) error {
		return second(r.backupOf(site).UndoPurge(ctx, nc, point.number, purged.name, 0))
	})
	r.record(func() {
		r.connection(site, operating).set(true)
		r.restores = append(r.restores, restore{site: site, stream: purged, period: period{began, time.Now()}})
		purged.undoing = false
		removesByItself := purged.ever("max_msgs", "max_bytes", "max_age", "max_msgs_per_subject", "allow_msg_ttl", "allow_rollup_hdrs",
			"retention", "storage", "persist_mode")
		if succeeded && !removesByItself {
			purged.expectBack(point)
		}
	})
	delete(r.points, site) // the command has made later restore points, which decide what this one could still bring back
}

// expectBack gives a history all entries back that a restore point surely has, whether or not the stream has stored them again. The rules
// then miss those that have not returned.
func (h *history) expectBack(point *restorePoint) {
	for _, e := range h.entries {
		if !e.undone && e.life.from.Before(point.taken.from) && e.life.to.After(point.taken.to) {
			h.revive(e)
		}
	}
}

// storeAgain revives the entry that a stream has got back while a purge is undone, and reports whether there is one.
func (h *history) storeAgain(e *entry) bool {
	at := slices.IndexFunc(h.entries, func(former *entry) bool {
		return former.seq == e.seq && former.message == e.message && former.subject == e.subject && !former.undone
	})
	if at >= 0 {
		h.revive(h.entries[at])
	}
	return at >= 0
}

// revive puts an entry back into its stream, if it was removed.
func (h *history) revive(e *entry) {
	if e.life.to != forever {
		e.gaps = append(e.gaps, period{e.life.to, time.Now()})
	}
	e.life.to, h.live[e.seq] = forever, e
}
