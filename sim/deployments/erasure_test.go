package deployments

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Rules that pass every story prove nothing. So the tests take each arrival of an acknowledged message out of a finished story in turn, as
// if the server had lost it, and count how often a rule objects.

// The places at which arrivals are erased.
const (
	atStreams  = "stored by a stream"
	atCopies   = "stored by a mirror or source"
	atWorkers  = "delivered to a worker"
	atSessions = "delivered to a persistent MQTT session"
	atTheEnd   = "held by any stream at the end"
)

// share is how many erased arrivals the rules have noticed. missed counts the others by a short description.
type share struct {
	noticed, erased int
	missed          map[string]int
}

func (s *share) percent() float64 { return 100 * float64(s.noticed) / float64(max(s.erased, 1)) }

type shares map[string]*share

func (all shares) String() string {
	var text strings.Builder
	for _, place := range slices.Sorted(maps.Keys(all)) {
		s := all[place]
		fmt.Fprintf(&text, "%5.1f %% of %6d  %s; the others:\n%s", s.percent(), s.erased, place, counts(s.missed))
	}
	return text.String()
}

// eraseEach adds the arrivals of a story that has passed.
func (all shares) eraseEach(v *verdict) {
	// try applies a rule with what is left of the servers' reports, and leaves the verdict as it was.
	try := func(place string, rule func(*verdict), describe func() string) {
		probe := *v
		probe.applied, probe.excepted, probe.spent = map[string]int{}, map[exception]int{}, maps.Clone(v.spent)
		probe.concern()
		rule(&probe)
		if all[place] == nil {
			all[place] = &share{missed: map[string]int{}}
		}
		if all[place].erased++; len(probe.findings) > 0 {
			all[place].noticed++
		} else {
			all[place].missed[cmp.Or(excuse(&probe), describe())]++
		}
	}

	for _, m := range v.messages {
		if len(m.ackedBy) == 0 && !m.acknowledged() {
			continue
		}
		for _, s := range v.streams {
			eraseFromStream(v, s, m, try)
		}
		for _, r := range v.receivers {
			// A shared subscription has not lost what a second member has got.
			spare := r.has("share") && slices.ContainsFunc(v.group(r, m), func(other *receiver) bool { return other != r && other.got[m.id] > 0 })
			if r.got[m.id] > 0 && !spare && (r.stream != nil || (r.persists() && m.acknowledged())) {
				eraseFromReceiver(v, r, m, try)
			}
		}
	}
}

// excuse returns an exception that a verdict has needed, or "".
func excuse(v *verdict) (words string) {
	for e := range v.excepted {
		words = max(words, e.words)
	}
	return words
}

func eraseFromStream(v *verdict, s *stream, m *message, try func(string, func(*verdict), func() string)) {
	entries, held := s.copies[m.id], s.holds[m.id]
	// An interest stream without a reader can store and remove a message in one step. Nobody can tell whether it has done so.
	if len(entries) == 0 || (s.everRetains("interest") && entries[0].life.isInstant() && v.unwanted(s, m, entries[0].life)) {
		return
	}
	delete(s.holds, m.id)
	if len(held) > 0 {
		try(atTheEnd, func(probe *verdict) {
			for _, e := range entries {
				probe.judgeKeeping(s, e)
			}
		}, func() string { return "it was stored after the survey" })
	}

	place := atStreams
	if !v.captures(s, m) {
		place = atCopies
	}
	delete(s.copies, m.id)
	try(place, func(probe *verdict) {
		probe.judgeArrival(s, m)
		for _, origin := range v.upstream(s)[1:] {
			for _, e := range origin.copies[m.id] {
				probe.judgeKeeping(origin, e) // a work queue may have given it away
			}
		}
	}, func() string {
		switch {
		case v.due(m, v.upstream(s)[len(v.upstream(s))-1].client) == "" ||
			slices.ContainsFunc(v.upstream(s), func(u *stream) bool { return !v.mayCopy(s, u) }):
			return "rights have changed, or a link is denied a subject"
		case s.everRetains("interest"):
			return "an interest stream need not have had a reader"
		case place == atCopies:
			return "the origin was purged or rolled up, or the filter has changed"
		}
		return "the stream was new in an outage, or had no room"
	})
	if s.copies[m.id] = entries; len(held) > 0 {
		s.holds[m.id] = held
	}
}

func eraseFromReceiver(v *verdict, r *receiver, m *message, try func(string, func(*verdict), func() string)) {
	arrivals, got, done := r.arrivals, r.got[m.id], r.done[m.id]
	r.arrivals = slices.DeleteFunc(slices.Clone(arrivals), func(a arrival) bool { return a.message == m })
	r.got[m.id], r.done[m.id] = 0, false
	if r.stream != nil {
		try(atWorkers, func(probe *verdict) { probe.judgeDelivery(r, m) }, func() string {
			switch e := r.stream.copies[m.id]; {
			case !v.mayRead(r.client, r.stream, r.filters()):
				return "the worker is entitled to only a part of the stream"
			case len(e) > 0 && r.skips(e[0]):
				return "the deliver policy may have skipped it"
			case r.ended != forever:
				return "the consumer was deleted"
			}
			return "it was purged, rolled up or taken from an ordered consumer first"
		})
	} else {
		try(atSessions, func(probe *verdict) { probe.judgeHearing(r, m) }, func() string {
			if v.due(m, r.client) == "" || r.user != "admin" {
				return "rights have changed, or are restricted"
			}
			return "the subscription was new in an outage, has ended, or is shared"
		})
	}
	r.arrivals, r.got[m.id], r.done[m.id] = arrivals, got, done
}
