package deployments

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"weir/model/rules"
	"weir/sim/internal/evidence"
	"weir/sim/internal/runbook"
	"weir/sim/weirtest"
)

// This file has what operators do, with the code of the real commands and with all clients left running. An operator begins when the faults
// so far are over. A step does nothing if the story lacks what it needs, such as a restore point that has the present streams and consumers.

// restorePoint is a backup of the account A at one site.
type restorePoint struct {
	number uint64
	taken  period
	// declarations is ledger.declarations at that time.
	declarations int
}

// restore is a time in which a site, or only one of its streams, has gone back to a restore point or has been replaced.
type restore struct {
	site   string
	stream *stream // nil for the whole site
	period
	// empty is set if the site has begun without any backup, and so has not known what the others want.
	empty bool
	// withoutSkip is set if the site was at a cluster version whose restored streams use their lost sequences again.
	withoutSkip bool
}

// standbyName is what weirtest calls the second hub. The story calls it hub once it has taken over.
const standbyName = "standby"

// operating stands for the servers of a site while a runbook makes a stream unavailable there.
const operating evidence.Part = "operator"

// setUp returns the options with which a site starts.
func setUp(site step) (options []weirtest.Option) {
	if site.has("pinned") {
		options = append(options, runbook.With(runbook.Pinned))
	}
	if site.has("callout") {
		// The service names no user, so the link has a new key at each login.
		admit := func(string, string) *jwt.UserClaims {
			return &jwt.UserClaims{ClaimsData: jwt.ClaimsData{Audience: "A"}}
		}
		options = append(options, runbook.With(runbook.Callout(admit)))
	}
	return options
}

// original returns the leaf node from whose disk image a site is installed, or "".
func (l *ledger) original(site step) string {
	i := slices.IndexFunc(l.story.leaves(), func(other step) bool { return other.name == site.text("image") && !other.has("image") })
	if i < 0 || l.servers(site.name) != l.servers(site.text("image")) {
		return ""
	}
	return site.text("image")
}

// installClones starts the sites that are installed from the disk of another, on which a server has run.
func (r *run) installClones() {
	for _, site := range r.story.leaves() {
		if original := r.original(site); original != "" {
			runbook.Clone(r.cluster(original), r.cluster(site.name))
			time.Sleep(transit)
		}
	}
}

// declarations counts what a restore would take back beside messages and acks.
func (l *ledger) declarations() (n int) {
	for _, s := range l.streams {
		n += len(s.configs) + len(s.feeds)
	}
	for _, r := range l.receivers {
		if n++; r.ended != forever {
			n++
		}
	}
	return n
}

func (r *run) awaitCalm() {
	if r.faults != nil {
		time.Sleep(time.Until(r.endOfFaults().Add(election)))
	}
}

func (r *run) backupOf(site string) runbook.Backup {
	return runbook.Backup(filepath.Join(r.dir, "backup-"+site))
}

// operatorVerbs are those of the steps that run a command.
var operatorVerbs = []string{"backup", "restore", "unpurge", "rebuild"}

// command runs a command of weir at a site, and records its outcome as that of a step.
func (r *run) command(s step, site string, run func(context.Context, *nats.Conn) error) bool {
	who := client{site: site, user: "admin"}
	nc, q := r.connect(who, "weir "+s.verb), r.ask(s, who, nil)
	defer nc.Close()
	return r.conclude(q, run(context.Background(), nc))
}

// backUp is `weir backup` for the site that the step names.
func (r *run) backUp(s step) {
	site := s.name
	if !slices.Contains(r.sites(), site) {
		return
	}
	r.awaitCalm()
	began := time.Now()
	r.command(s, site, func(ctx context.Context, nc *nats.Conn) error {
		point, err := r.backupOf(site).Save(ctx, nc)
		if point != nil && err == nil {
			r.points[site] = &restorePoint{point.Number, period{began, time.Now()}, r.declarations()}
		}
		return err
	})
}

// goBack carries out a restore of some streams of a site, or of all with nil, if there is a restore point for that.
func (r *run) goBack(site string, only *stream, do func(point uint64)) {
	point := r.points[site]
	mayNotFit := only != nil && r.story.hasQuota() // the other streams may have grown since the backup
	if point == nil || point.declarations != r.declarations() || mayNotFit {
		return
	}
	r.awaitCalm()
	began := time.Now()
	r.record(func() {
		r.connection(site, operating).set(false)
		for name, h := range r.histories { // order-free: each by itself
			if name.Site == site && (only == nil || h == only.history) {
				h.restoring = point
			}
		}
	})
	withoutSkip := !runbook.Version(r.cluster(site)).Has(rules.RestoresSkipSequences)
	do(point.number)
	r.record(func() {
		r.connection(site, operating).set(true)
		r.restores = append(r.restores, restore{site: site, stream: only, period: period{began, time.Now()}, withoutSkip: withoutSkip})
	})
	for _, w := range r.running {
		if w.stream.site == site && (only == nil || w.stream == only) {
			w.resume()
		}
	}
}

// restoreStream follows "One stream is lost" in restore.md.
func (r *run) restoreStream(s step) {
	lost := r.stream(s.name)
	if lost == nil || lost.account() != "A" || lost.ever("sealed") {
		return
	}
	r.goBack(lost.site, lost, func(point uint64) {
		r.command(s, lost.site, func(ctx context.Context, nc *nats.Conn) error {
			_, err := nc.Request("$JS.API.STREAM.DELETE."+lost.name, nil, requestTimeout)
			return errors.Join(err, second(r.backupOf(lost.site).Restore(ctx, nc, point, lost.name)))
		})
	})
}

// hasOtherData reports whether a site has data that the rules could not follow through its loss.
func (l *ledger) hasOtherData(site string) bool {
	ofGuest := slices.ContainsFunc(l.streams, func(s *stream) bool { return s.site == site && s.account() != "A" })
	return ofGuest || l.bucket != nil || l.upload != nil
}

// rebuild follows "Restoring a site or the hub" in fleet.md. The option "for" is how long the operator takes.
func (r *run) rebuild(s step) {
	site := s.name
	if r.hasOtherData(site) {
		return
	}
	r.posts.Wait()
	r.goBack(site, nil, func(point uint64) {
		_ = runbook.Rebuild(r.cluster(site), func() error { // command has recorded the error
			time.Sleep(s.duration("for"))
			r.command(s, site, func(ctx context.Context, nc *nats.Conn) error {
				return second(r.backupOf(site).Restore(ctx, nc, point))
			})
			return nil
		})
	})
}

// changeLogin gives the link of a leaf node its other user, which has the same permissions.
func (r *run) changeLogin(s step) {
	if site := s.name; slices.Contains(r.sites()[1:], site) {
		r.relogged[site] = !r.relogged[site]
		r.cluster(site).Reload(r.writeConfig(site))
	}
}

// failOver ends the hub for good, and sends its leaf nodes to an empty hub with another name. The old hub's streams and clients end with it.
func (r *run) failOver(s step) {
	entangled := slices.ContainsFunc(r.streams, func(s *stream) bool {
		return len(r.upstream(s)) > 1 || slices.ContainsFunc(s.readers, func(w *receiver) bool { return w.site != s.site })
	})
	inGroup := slices.ContainsFunc(r.receivers, func(member *receiver) bool { return member.site == "hub" && member.has("queue", "share") })
	if r.standby == nil || r.hub == r.standby || entangled || inGroup || r.hasOtherData("hub") {
		return
	}
	r.awaitCalm()
	began := time.Now()
	runbook.Kill(r.hub)
	r.record(func() {
		r.streams = slices.DeleteFunc(r.streams, func(s *stream) bool { return s.site == "hub" })
		r.receivers = slices.DeleteFunc(r.receivers, func(receiver *receiver) bool { return receiver.site == "hub" })
		r.requests = slices.DeleteFunc(r.requests, func(q *request) bool {
			isGone := func(origin string) bool { return r.stream(origin) == nil }
			return q.stream != nil && (q.stream.site == "hub" || slices.ContainsFunc(originsOf(q.config), isGone))
		})
		for name := range r.histories { // order-free: each by itself
			if name.Site == "hub" {
				delete(r.histories, name)
			}
		}
		r.hub = r.standby
	})
	for id, d := range r.devices { // order-free: each by itself
		if d.site == "hub" {
			delete(r.devices, id)
		}
	}
	r.hub.Reload(r.writeConfig("hub"))
	time.Sleep(s.duration("for"))
	for _, site := range r.story.leaves() {
		runbook.FailOver(r.cluster(site.name), r.standby)
	}
	time.Sleep(election)
	r.record(func() {
		r.connection("hub", evidence.Servers).set(true)
		r.restores = append(r.restores, restore{site: "hub", period: period{began, time.Now()}, empty: true})
	})
	clear(r.points)
}

// finalize ends the upgrade of a site that is pinned to the previous cluster version.
func (r *run) finalize(s step) {
	if r.site(s.name).has("pinned") {
		runbook.Finalize(r.cluster(s.name))
	}
}

// noteVersions records which of the pinned sites have finished their upgrades.
func (r *run) noteVersions() {
	for _, site := range r.sites() {
		if !r.site(site).has("pinned") {
			continue
		}
		finalized := runbook.Version(r.cluster(site)) == rules.Latest
		r.record(func() {
			if !finalized {
				delete(r.upgraded, site) // a standby can be pinned although the hub no longer was
			} else if r.upgraded[site].IsZero() {
				r.upgraded[site] = time.Now()
			}
		})
	}
}

// pinnedSince reports whether a site can have been at the previous cluster version at a time, or later.
func (l *ledger) pinnedSince(site string, t time.Time) bool {
	upgraded, finalized := l.upgraded[site]
	return l.site(site).has("pinned") && (!finalized || t.Before(upgraded))
}

// rewind makes a history what a restore point has of it. What has changed while the backup ran may be in it or not.
func (h *history) rewind(point *restorePoint) {
	for _, e := range h.entries {
		switch {
		case e.undone || e.life.to.Before(point.taken.from):
		case e.life.from.Before(point.taken.from) && e.life.to.After(point.taken.to):
			h.revive(e)
		default:
			e.undone, e.life.to = true, earliest(e.life.to, time.Now())
			if h.live[e.seq] == e {
				delete(h.live, e.seq)
			}
		}
	}
	h.restoring, h.restored = nil, true
}

// restoredDuring reports whether a stream has gone back to a restore point in a period.
func (l *ledger) restoredDuring(s *stream, p period) bool {
	return slices.ContainsFunc(l.restores, func(r restore) bool { return r.meets(s, p) })
}

// restoredWithoutSkip is restoredDuring for the restores after which a stream has used its lost sequences again.
func (l *ledger) restoredWithoutSkip(s *stream, p period) bool {
	return slices.ContainsFunc(l.restores, func(r restore) bool { return r.withoutSkip && r.meets(s, p) })
}

func (r restore) meets(s *stream, p period) bool {
	return r.site == s.site && (r.stream == nil || r.stream == s) && r.overlaps(p)
}

func (l *ledger) restoredSince(s *stream, t time.Time) bool { return l.restoredDuring(s, since(t)) }

// rebuiltOnTheWay reports whether a whole site on the way of a message has gone back after the message was sent.
func (l *ledger) rebuiltOnTheWay(m *message, to string) bool {
	return slices.ContainsFunc(l.restores, func(r restore) bool {
		return r.stream == nil && slices.Contains(sitesBetween(m.site, to), r.site) && r.to.Add(transit).After(m.sent)
	})
}

// lostInRestore reports whether a message can have been waiting at a site, or on its way into a stream, when that went back. What another
// site has queued for a site that was gone already is not lost.
func (v *verdict) lostInRestore(destination any, m *message, to string) bool {
	way := v.outages(m.site, to)
	if r, ok := destination.(*receiver); ok {
		way = way.with(r.connection)
	}
	arrived := way.calm(m.underWay()) && !v.mayWait(m, to, soonAfter(m.underWay()))
	return !arrived && slices.ContainsFunc(v.restores, func(r restore) bool {
		if r.stream != nil {
			return destination == r.stream && m.sent.Before(r.to.Add(transit))
		}
		return slices.Contains(sitesBetween(m.site, to), r.site) && (m.sent.Before(r.from) || ((m.site == r.site || r.empty) && m.sent.Before(r.to)))
	})
}
