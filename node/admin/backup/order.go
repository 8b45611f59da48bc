package backup

import (
	"math"
	"slices"

	"weir/model/archive"
	"weir/model/archive/upload"
	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/stream"
)

// Without a common moment, each stream is saved as it is when its turn comes. So a copy comes after its origin: a message that leaves the
// origin in between is then in both backups rather than in neither, and a source passes over it after a restore.
//
// A mirror must not be ahead of its origin, though, which would use those sequences again. A queue skips them when it is restored; see
// skipTo. An origin with limits retention would have a gap then, so its mirror is saved only up to the origin's last sequence. That does
// not work where the later messages displace ones that the origin still has. Such a mirror is no archive, and comes before its origin.

// order says for each task which others come first.
func order(tasks []*task) {
	byName := map[string]*task{}
	var configs []*jsapi.StreamConfig
	for _, t := range tasks {
		byName[t.name] = t
		configs = append(configs, &t.info.Config)
	}

	for _, name := range upload.Order(configs) {
		t := byName[name]
		config := &t.info.Config
		switch origin := byName[mirrored(config)]; {
		case origin == nil || origin.info.Config.Retention != jsapi.LimitsRetention:
			for _, source := range config.Origins() {
				t.follow(byName[source.Name])
			}
		case archives(config, &origin.info.Config):
			if t.follow(origin) {
				t.endsWith = origin
			}
		default:
			for ; origin != nil; origin = origin.endsWith {
				origin.follow(t)
			}
		}
	}
}

// follow makes a task wait for another, unless that is nil or would close a cycle.
func (t *task) follow(earlier *task) bool {
	if earlier == nil || earlier.awaits(t, map[*task]bool{}) {
		return false
	}
	t.after = append(t.after, earlier)
	return true
}

func (t *task) awaits(other *task, seen map[*task]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	return t == other || slices.ContainsFunc(t.after, func(earlier *task) bool { return earlier.awaits(other, seen) })
}

// archives reports whether a mirror can keep messages that its origin drops.
func archives(mirror, origin *jsapi.StreamConfig) bool {
	exceeds := func(ours, theirs int64) bool { return theirs > 0 && (ours <= 0 || ours > theirs) }
	unbounded := mirror.MaxMsgs <= 0 && mirror.MaxBytes <= 0
	larger := exceeds(mirror.MaxMsgs, origin.MaxMsgs) || exceeds(mirror.MaxBytes, origin.MaxBytes) ||
		exceeds(int64(mirror.MaxAge), int64(origin.MaxAge)) || exceeds(mirror.MaxMsgsPerSubject, origin.MaxMsgsPerSubject)

	// A key whose only value is a later one would be missing altogether.
	replacesKeys := mirror.MaxMsgsPerSubject > 0 && !exceeds(mirror.MaxMsgsPerSubject, origin.MaxMsgsPerSubject)
	rollsUp := mirror.AllowRollup && origin.AllowRollup
	return !replacesKeys && (larger || unbounded && !rollsUp)
}

// mirrored returns the stream of the same account that a stream mirrors, or "".
func mirrored(config *jsapi.StreamConfig) string {
	if config.Mirror == nil || config.Mirror.External != nil {
		return ""
	}
	return config.Mirror.Name
}

// ending is where the saved part of a stream ends.
type ending struct {
	// limit is the highest sequence that may be saved. lastSeq and lastTime are of the last message up to it.
	limit, lastSeq uint64
	lastTime       jsapi.Time
}

func (t *task) end() ending {
	e := ending{limit: math.MaxUint64, lastSeq: t.info.State.LastSeq, lastTime: t.info.State.LastTime}
	// A mirror that was ahead before its origin was saved has stopped at an earlier stream, and alone has those messages.
	if t.endsWith != nil && t.endsWith.saved != nil && t.infoErr == nil {
		e.limit = max(t.endsWith.saved.LastSeq, e.lastSeq)
	}
	return e
}

func (e *ending) includes(m *archive.Message) bool {
	if m.Seq > e.lastSeq && m.Seq <= e.limit {
		e.lastSeq, e.lastTime = m.Seq, jsapi.Time(m.Time)
	}
	return m.Seq <= e.limit
}

// trim takes a stream and its consumers back to the ending. It returns the first sequence that is left out, or 0.
func (e *ending) trim(state *archive.State, consumers []archive.Consumer) uint64 {
	if state.LastSeq <= e.limit {
		return 0
	}
	last, formerLast := e.lastSeq, state.LastSeq
	state.FirstSeq, state.LastSeq, state.LastTime = min(state.FirstSeq, last+1), last, e.lastTime
	state.Lineage = string(stream.Lineage(state.Lineage).Through(last))

	later := func(seq uint64) bool { return seq > last }
	deliveredLater := func(o consumer.Outstanding) bool { return later(o.Seq) }
	for i := range consumers {
		p := &consumers[i].Progress
		if waitsBeyondEnd := p.Next > formerLast+1; !waitsBeyondEnd {
			p.Delivered.Stream, p.AckFloor.Stream, p.Next = min(p.Delivered.Stream, last), min(p.AckFloor.Stream, last), min(p.Next, last+1)
		}
		p.Pending, p.Exhausted = slices.DeleteFunc(p.Pending, deliveredLater), slices.DeleteFunc(p.Exhausted, deliveredLater)
		p.Terminated, p.Selected = slices.DeleteFunc(p.Terminated, later), slices.DeleteFunc(p.Selected, later)
	}
	return last + 1
}
