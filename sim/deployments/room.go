package deployments

import (
	"cmp"
	"slices"
	"time"

	"weir/model/consumer"
	"weir/model/mqtt"
)

// This file finds out from the histories whether a limit was reached at a time. That a story has set the limit says nothing.

// configsDuring returns the configurations that a stream may have had in a period.
func (v *verdict) configsDuring(s *stream, p period) (configs []step) {
	for i, config := range s.configs {
		inForce := period{s.declared[i].from, forever}
		if i+1 < len(s.configs) {
			inForce.to = v.outages(s.site, s.site).learned(s.declared[i+1].to)
		}
		if inForce.overlaps(p) {
			configs = append(configs, config)
		}
	}
	return configs
}

// above reports whether a configuration has a limit that is below an amount.
func above(config step, limit string, amount int) bool {
	return config.has(limit) && amount > config.number(limit)
}

// headerBytes is more than the subject and the headers of any message of a story.
const headerBytes = 300

// need is the room that a message takes, together with the rest of its batch.
func (m *message) need() load {
	n := 1
	if m.has("batch") {
		n = len(m.together)
	}
	return load{n, n * (m.number("size") + headerBytes)}
}

// neverTakes reports whether a stream could not have taken a message from a client in a period, even if it had been empty.
func (v *verdict) neverTakes(s *stream, m *message, p period) bool {
	return v.neverCopies(s, m, p) || slices.ContainsFunc(v.configsDuring(s, p), func(c step) bool {
		return above(c, "max_msg_size", m.number("size")+headerBytes) || (m.has("increment") && !c.has("allow_msg_counter"))
	})
}

// neverCopies is neverTakes for a message that another stream has accepted already.
func (v *verdict) neverCopies(s *stream, m *message, p period) bool {
	return slices.ContainsFunc(v.configsDuring(s, p), func(c step) bool {
		return c.has("sealed") || above(c, "max_bytes", m.number("size")+headerBytes) || (c.has("allow_msg_counter") && !m.has("increment"))
	})
}

// full reports whether a stream that discards new messages was at a limit in a period. Schedules may take only half of any stream's limit.
func (v *verdict) full(s *stream, m *message, p period) bool {
	held, need := s.loadDuring(p, nil), m.need()
	messages, bytes := held.messages+need.messages, held.bytes+need.bytes
	if m.scheduled() {
		messages, bytes = 2*messages, 2*bytes
	}
	return v.subjectFull(s, m, p) || slices.ContainsFunc(v.configsDuring(s, p), func(c step) bool {
		return (c.has("discard") || m.scheduled()) && (above(c, "max_msgs", messages) || above(c, "max_bytes", bytes))
	})
}

// subjectFull reports whether a stream with discard_new_per_subject was at its limit for the subject of a message in a period.
func (v *verdict) subjectFull(s *stream, m *message, p period) bool {
	if !s.ever("discard_new_per_subject") {
		return false
	}
	alike := s.loadDuring(p, func(e *entry) bool {
		return slices.ContainsFunc(v.ways(s, m), func(w way) bool { return w.name == e.subject })
	})
	return slices.ContainsFunc(v.configsDuring(s, p), func(c step) bool {
		return above(c, "max_msgs_per_subject", alike.messages+m.need().messages)
	})
}

// lacksRoom reports whether a stream had a reason not to take a message in a period.
func (v *verdict) lacksRoom(s *stream, m *message, p period) bool {
	return v.neverTakes(s, m, p) || v.cannotCopy(s, m, p)
}

// cannotCopy is lacksRoom for a message that another stream has accepted already.
func (v *verdict) cannotCopy(s *stream, m *message, p period) bool {
	// What a client has sent without a pause counts before it is stored, even if the stream removes it at once.
	coming := m.need().bytes
	if !m.fromMQTT() && !m.has("every") {
		coming = max(coming, m.position()*(m.number("size")+headerBytes))
	}
	return v.neverCopies(s, m, p) || v.full(s, m, p) || v.storage(s.site, s.inMemory(), p).lacks(coming)
}

// diskWasFull reports whether a message was sent while a disk of a stream's site was full, or before its server had noticed the new room.
// The stream has then stored nothing between the sending and the end of the fault, whichever came first.
func (v *verdict) diskWasFull(s *stream, m *message) bool {
	return slices.ContainsFunc(v.faults, func(f fault) bool {
		idle := period{earliest(m.sent, f.to), latest(m.sent, f.to)}
		return f.name == "disk-full" && f.site == s.site && f.widened(0, election).contains(m.sent) && s.lastStored(idle.to).Before(idle.from)
	})
}

// outgrowsVolume reports whether a stream holds messages at the end, and the streams of its site then fill the volume.
func (v *verdict) outgrowsVolume(s *stream) bool {
	return len(s.holds) > 0 && v.site(s.site).has("volume") && v.storage(s.site, false, moment(s.surveyed)).lacks(0)
}

// storage is the use of a site's quota in a period. The quota is 0 if there is none that a story can reach.
type storage struct {
	quota int
	// streams is what the streams have held, reserved the sum of their max_bytes, and sessions what MQTT has held.
	streams, reserved, sessions int
}

func (v *verdict) storage(site string, inMemory bool, p period) (st storage) {
	account := v.story.find("account", "A")
	if !p.from.After(v.roomMade) {
		// An account pays for each replica.
		st.quota = cmp.Or(account.number("jetstream.max_file")/v.servers(site), v.site(site).number("max_file_store"))
		if inMemory {
			st.quota = account.number("jetstream.max_memory") / v.servers(site)
		}
	}
	// The log and the checkpoints take their part of a volume.
	if st.quota = cmp.Or(st.quota, v.site(site).number("volume")/2); st.quota == 0 {
		return st
	}

	if v.site(site).has("volume") {
		// The log has what was sent, even if no stream has kept it, and files shrink only some time later.
		for _, m := range v.messages {
			if p.widened(time.Minute, 0).contains(m.sent) {
				st.streams += m.number("size")
			}
		}
	}
	for name, h := range v.histories { // order-free: sums
		if name.Site == site && name.Name == sessionStream {
			st.sessions += h.loadDuring(p, nil).bytes
		} else if name.Site == site {
			st.streams += h.loadDuring(p, nil).bytes
		}
	}
	for _, s := range v.streams {
		most := 0
		for _, c := range v.configsDuring(s, p) {
			most = max(most, c.number("max_bytes"))
		}
		if s.site == site {
			st.reserved += most
		}
	}
	return st
}

// lacks reports whether so many more bytes would have come within a sixteenth of the quota.
func (st storage) lacks(bytes int) bool {
	return st.quota > 0 && st.streams+st.sessions+bytes > st.quota-st.quota/16
}

// lacksReserved reports whether so many more bytes could not be reserved for a stream.
func (st storage) lacksReserved(bytes int) bool { return st.lacks(st.reserved + bytes) }

// queuesHave reports whether MQTT would have held a part of the storage that streams leave free, such as a third, with so many more bytes.
func (st storage) queuesHave(part, bytes int) bool {
	return st.quota > 0 && st.sessions+bytes >= (st.quota-st.streams)/part*3/4
}

// sessionsLackRoom reports whether the sessions of a site had a reason to refuse so many more bytes in a period. All queues together are
// full at half of the free storage, and the largest queue earlier.
func (v *verdict) sessionsLackRoom(site string, bytes int, p period) bool {
	return v.storage(site, false, p).queuesHave(4, bytes+headerBytes) || v.cannotHaveSessions(site, p)
}

// cannotHaveSessions reports whether a site lacked the stream of the sessions in a period, and had no room on its disk or no right to create it.
func (v *verdict) cannotHaveSessions(site string, p period) bool {
	missing := period{p.from, earliest(p.to, cmp.Or(v.sessionsAt(site).began, forever))}
	diskIsFull := v.site(site).has("volume") && v.storage(site, false, missing).lacks(0)
	return v.lacksSessions(site, p) && (diskIsFull || v.story.find("account", "A").has("jetstream.max_bytes_required"))
}

func (l *ledger) lacksSessions(site string, p period) bool {
	created := l.sessionsAt(site).began
	return created.IsZero() || created.Add(stepGap).After(p.from)
}

// scaled returns a bound of the manual as it is at a site.
func (l *ledger) scaled(site string, bound int) int {
	return consumer.Scale(l.site(site).number("scale")).Of(bound)
}

// linkQueueMax is how many messages a site may keep for a link.
func (l *ledger) linkQueueMax(site string) int { return l.scaled(site, mqtt.LeafQueueMax) }

// soonAfter returns the time in which a server decides about something that was sent in a period.
func soonAfter(p period) period { return p.widened(0, transit) }

// since returns the time from a moment on.
func since(t time.Time) period { return period{t, forever} }
