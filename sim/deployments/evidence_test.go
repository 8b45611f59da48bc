package deployments

import (
	"cmp"
	"maps"
	"os"
	"slices"
	"testing"
	"time"

	"weir/sim/internal/evidence"
	"weir/spec/gate"
)

// tampering takes the evidence for an excuse out of a finished story. The rule must then object.
type tampering struct {
	rule  string
	apply func(*ledger)
}

func forgetLimits(l *ledger) { clear(l.reached) }

// forgetScale makes it seem that the hub has had the bounds of the manual, which no story reaches.
func forgetScale(l *ledger) { delete(l.site("hub").options, "scale") }

func forgetBreaks(l *ledger) {
	l.connections = nil
	for _, r := range l.receivers {
		r.connection.down = nil
	}
	for _, m := range l.messages {
		m.connection.down = nil
	}
}

func forgetFaults(l *ledger) {
	forgetBreaks(l)
	l.faults = nil
}

// inventSessions makes it seem that the hub has had the stream of the sessions long before the story.
func inventSessions(l *ledger) {
	h := l.sessionsAt("hub")
	h.began = l.judged.Add(-time.Hour)
	h.creations = append(h.creations, h.began)
}

// antedateUpdate makes it seem that the first stream was updated long before the story.
func antedateUpdate(l *ledger) { l.streams[0].declared[1] = moment(l.judged.Add(-time.Hour)) }

// forgetWaiting makes it seem that no site has kept a message for long.
func forgetWaiting(l *ledger) {
	for _, site := range l.sites() {
		for _, e := range l.sessionsAt(site).entries {
			e.life.to = e.life.from
		}
	}
}

// blameAnotherQueue makes it seem that what a dropping queue held was in an online session instead.
func blameAnotherQueue(l *ledger) {
	for _, d := range l.drops {
		for i := range d.left {
			d.left[i].Name, d.left[i].Connected = "other", true
		}
	}
}

func eachEntry(change func(*entry)) func(*ledger) {
	return func(l *ledger) {
		for _, s := range l.streams {
			for _, e := range s.entries {
				change(e)
			}
		}
	}
}

// tamperings has one for each story in testdata/excused that needs an exception, and for some others, by the name of the story.
var tamperings = map[string]tampering{
	"resumed-session-has-too-many-filters": {"admitted", forgetLimits},
	"device-uses-up-subscriptions-of-link": {"heard", forgetLimits},
	"full-link-queue-sheds-qos-0":          {"heard", forgetWaiting},
	"message-expires-at-stalled-link":      {"heard", forgetWaiting},
	"qos-0-waits-behind-queue":             {"heard", forgetBreaks},
	"pull-is-lost-with-link":               {"delivered", forgetBreaks},
	"interest-passes-disconnected-source":  {"copied", forgetBreaks},
	"queues-fill":                          {"dropped-for-cause", blameAnotherQueue},
	"replica-outgrows-its-volume":          {"available", func(l *ledger) { clear(l.streams[0].holds) }},
	"link-queue-fills-its-storage":         {"dropped-for-cause", blameAnotherQueue},
	"full-mirror-holds-lost-messages":      {"copied", eachEntry(func(e *entry) { e.undone = false })},
	"slow-worker-is-busy-with-schedules":   {"delivered", eachEntry(func(e *entry) { e.message = cmp.Or(e.message, e.schedule) })},
	"mirror-stops-at-large-message":        {"copied", func(l *ledger) { l.messages[0].step = l.messages[0].without("size") }},
	"restored-input-is-processed-twice":    {"processed-once", eachEntry(func(e *entry) { e.undone = false })},
	"pinned-site-restores-without-skip":    {"delivered", func(l *ledger) { l.restores[0].withoutSkip = false }},
	"restore-brings-message-back":          {"delivered", eachEntry(func(e *entry) { e.gaps = nil })},
	"too-many-filters":                     {"admitted", forgetLimits},
	"limits-refuse-and-remove":             {"stored", forgetLimits},
	"leaderless-stream-misses-import":      {"stored", forgetLimits},
	"link-at-limit-misses-stream":          {"acknowledged", forgetLimits},
	"link-at-limit-loses-puback":           {"acknowledged", forgetLimits},
	"link-at-limit-loses-answer":           {"answered", forgetLimits},
	"new-link-at-limit-hides-api":          {"answered", forgetLimits},
	"retained-message-waits-for-reserve":   {"stored-promptly", forgetScale},
	"link-at-limit-stops-source":           {"copied", forgetLimits},
	"value-outlives-forgotten-removal":     {"retained", forgetBreaks},
	"forgotten-removal-hides-value":        {"retained", forgetBreaks},
	"both-sides-retain":                    {"retained", forgetBreaks},
	"broken-connection-loses-deliveries":   {"delivered", forgetBreaks},
	"crash-passes-no-ack-stream":           {"stored", forgetBreaks},
	"ordered-consumer-stalls-at-limit":     {"delivered", forgetBreaks},
	"outage-loses-core-message":            {"heard", forgetBreaks},
	"power-cut-takes-unsynced-messages":    {"kept", forgetBreaks},
	"restart-forgets-memory":               {"kept", forgetBreaks},
	"restart-forgets-remote-source":        {"stored", forgetBreaks},
	"repeated-will-proves-no-source":       {"copied", forgetFaults},
	"no-leader-answers":                    {"acknowledged", forgetFaults},
	"queue-group-misses-delivery":          {"delivered", forgetFaults},
	"link-without-queue-keeps-nothing":     {"stored", inventSessions},
	"first-post-meets-full-site":           {"stored", inventSessions},
	"empty-point-is-not-restored":          {"answered", inventSessions},
	"post-without-sessions-fails":          {"acknowledged", inventSessions},
	"restore-goes-back":                    {"kept", eachEntry(func(e *entry) { e.undone = false })},
	"link-waits-behind-full-subject":       {"stored-promptly", eachEntry(func(e *entry) { e.subject = "other" })},
	"abandoned-fetch-takes-delivery":       {"delivered", func(l *ledger) { l.receivers[0].timeouts = nil }},
	"worker-takes-job-from-late-copy":      {"copied", func(l *ledger) { clear(l.receivers[0].got) }},
	"undo-does-not-fit":                    {"answered", func(l *ledger) { l.streams[0].entries = l.streams[0].entries[3:] }},
	"pinned-site-opens-unlisted-stream":    {"read-by-right", func(l *ledger) { l.upgraded["hub"] = l.streams[0].created }},

	"id-returns-after-its-window": {"deduplicated", eachEntry(func(e *entry) { e.stamp = e.life.from })},
	"inbox-alone-opens-streams": {"read-by-right", func(l *ledger) {
		l.rights["bob"][0].step = step{"user", "bob", map[string]string{"subscribe.allow": "[b.x]"}}
	}},
	"disk-has-only-just-got-room": {"stored", func(l *ledger) {
		s := l.streams[0]
		s.entries = slices.Insert(s.entries, 1, &entry{life: moment(l.faults[0].to.Add(time.Millisecond))})
	}},
	"source-has-not-found-restored-origin": {"stored", func(l *ledger) {
		forgetBreaks(l)
		l.restores = nil
	}},
	"link-drops-denied-removal":       {"dropped-for-cause", func(l *ledger) { l.messages[0].subject = "a.x" }},
	"leaderless-site-gets-everything": {"carried-for-receiver", func(l *ledger) { l.connection("depot", evidence.Servers).down = nil }},
	"source-stops-at-full-subject": {"copied", func(l *ledger) {
		for _, e := range l.streams[1].entries {
			e.subject = "other"
		}
	}},
	"former-hub-refuses-publish": {"acknowledged", func(l *ledger) {
		for _, m := range l.messages {
			m.refusal = ""
		}
	}},
	"offline-session-stops-publishers": {"acknowledged", func(l *ledger) {
		for _, e := range l.sessionsAt("hub").entries {
			e.bytes = 0
		}
	}},
	"offline-session-is-evicted": {"dropped-for-cause", func(l *ledger) {
		d := l.drops[0]
		d.left = append(d.left, evidence.Queue{Name: "other", Bytes: l.heldBefore(d).bytes * 3 / 2})
	}},
	"restored-callout-site-misses-its-queue": {"stored", forgetWaiting},
	"qos-0-passes-queue-at-full-stream": {"stored-in-order", func(l *ledger) {
		queued := l.sessionsAt("hub").copies
		for _, m := range l.messages {
			if m.previous != nil && len(queued[m.id]) == 0 {
				queued[m.id] = queued[m.previous.id] // as if the queue had taken it too
			}
		}
	}},
	"link-drops-what-it-is-denied": {"dropped-for-cause", func(l *ledger) {
		rights := l.rights["shop"]
		rights[len(rights)-1].step = step{"reload", "shop", map[string]string{"link.subscribe.deny": "[b.>]"}}
	}},
	"interest-refuses-ordered-consumer": {"delivered", func(l *ledger) {
		forgetFaults(l)
		l.restores = nil
	}},
	"empty-mirror-starts-over": {"delivered-in-order", func(l *ledger) {
		for _, e := range l.streams[1].entries {
			e.life.from = l.streams[1].created // as if the mirror had held all its messages from the start
		}
	}},
	"former-queue-keeps-own-message":          {"drained", func(l *ledger) { l.restores[0].period = moment(l.judged) }},
	"leaf-cluster-sends-hub-everything":       {"carried-for-receiver", func(l *ledger) { delete(l.site("shop").options, "servers") }},
	"full-volume-loses-ack":                   {"delivered-once", func(l *ledger) { l.site("hub").options["volume"] = "1000000000" }},
	"retained-messages-take-reserved-storage": {"stored-promptly", forgetScale},
	"unread-mirror-starts-over":               {"copied", func(l *ledger) { l.receivers[0].since = l.streams[0].created }},
	"purged-mirror-copies-again":              {"removed", forgetFaults},
	"empty-standby-gets-no-point":             {"answered", func(l *ledger) { l.restores = nil }},
	"leaderless-no-ack-stream-misses-post":    {"stored", forgetLimits},
	"ordered-consumer-outlasts-memory": {"delivered", func(l *ledger) {
		l.receivers[0].arrivals[0].seq = 0
	}},
	"source-learns-of-retention-late":   {"copied", antedateUpdate},
	"limit-overtakes-renewed-mirror":    {"copied", antedateUpdate},
	"clean-session-misses-late-backlog": {"heard", func(l *ledger) { l.connection("hub", evidence.Servers).down = nil }},
	"link-without-mqtt-keeps-nothing": {"stored", func(l *ledger) {
		for _, site := range l.sites() {
			l.sessionsAt(site).began = l.streams[0].created
		}
	}},
	"full-disk-misses-fellow-leaf": {"stored", func(l *ledger) {
		s := l.streams[0]
		s.entries = append(s.entries, &entry{life: moment(l.faults[0].to.Add(-time.Millisecond))})
	}},
	"rebuilt-site-saves-empty-point": {"answered", func(l *ledger) {
		h := l.sessionsAt("hub")
		h.creations = append(h.creations, l.restores[0].to) // as if the first rebuild had restored the stream
	}},
	"parked-message-precedes-subscription": {"session", func(l *ledger) {
		for _, e := range l.sessionsAt("shop").entries {
			e.parked = false
		}
	}},
	"restart-brings-acked-job-back": {"removed", forgetBreaks},
	"emptied-mirror-copies-newest-again": {"kept", func(l *ledger) {
		for id, entries := range l.streams[1].copies {
			l.streams[1].copies[id] = entries[:1]
		}
	}},
	"purge-overtakes-resting-source": {"copied", func(l *ledger) {
		l.streams[1].declared[1] = moment(l.judged.Add(-time.Hour))
	}},
	"unwanted-copied-rollup-removes": {"delivered", func(l *ledger) {
		l.streams[0].entries[1].life.from = l.judged // as if the origin had got the rollup only after the removal
	}},
	"unwanted-rollup-removes": {"delivered", func(l *ledger) {
		for _, m := range l.messages {
			clear(m.ackedBy)
		}
	}},
}

func TestExcusesNeedTheirEvidence(t *testing.T) {
	gate.Only(t, "plays a story for each excuse")
	for _, name := range slices.Sorted(maps.Keys(tamperings)) {
		t.Run(name, func(t *testing.T) {
			text, err := os.ReadFile("testdata/excused/" + name + ".story")
			if err != nil {
				t.Fatal(err)
			}
			l, c := mustPass(t, parseStory(string(text))).ledger, tamperings[name]
			if c.apply(l); !judge(l).breaks(c.rule) {
				t.Errorf("the rule %s holds without the evidence too", c.rule)
			}
		})
	}
}

// Behind a hung disk, the timestamps of a publish and its retry are further apart than the duplicate window is long.
func TestRetryThatHasWaitedForADiskMustNotBeStored(t *testing.T) {
	gate.Only(t, "plays a story")
	// A server that is pinned to the previous version still stores such a retry.
	v := play(t, parseStory(`site hub pinned
		stream S0 duplicate_window=5s subjects=[a.*]
		fault hung-disk
		publish a.x id=position
		fault hung-disk for=7s
		publish a.x id=position`), patiently)
	if !v.breaks("deduplicated") {
		t.Fatal("the rule deduplicated holds")
	}
	if slices.ContainsFunc(v.messages, func(m *message) bool { return v.windowEndedInOutage(v.streams[0], m) }) {
		t.Error("the duplicate is put down to an outage")
	}
}
