package specification

// This file makes histories slightly wrong. The result may still be right by chance, which only the search can tell.

// misbehave damages the state of the stream, so that the later answers are wrong but agree with each other.
func (g *generator) misbehave(before *Stream) {
	s := g.stream
	bugs := []func(){func() { s.LastSeq, s.Messages = before.LastSeq, before.Messages }}
	offer := func(applies bool, bug func()) {
		if applies {
			bugs = append(bugs, bug)
		}
	}

	early := timePasses(s, g.now+6)
	offer(len(early) > 0, func() { g.stream = pick(g, early...) })
	offer(len(s.Messages) > 0, func() { s.Delete(pick(g, s.Messages...).Seq) })
	offer(len(s.Remembered) > 0, func() { s.Remembered = nil })
	offer(len(s.Effects) > 0, func() { s.Effects = nil })
	offer(len(s.Effects) < len(before.Effects), func() { s.Effects = before.Effects })
	offer(len(s.Messages) > 0 && g.uses[counters], func() { s.Messages[len(s.Messages)-1].Total++ })
	offer(s.MaxMsgs > 0, func() { s.MaxMsgs++ })
	offer(s.MaxMsgsPerSubject > 0, func() { s.MaxMsgsPerSubject++ })
	offer(s.WorkQueue, func() { s.WorkQueue = false })
	offer(len(s.Consumer.Skipped) > 0, func() { s.Consumer.Skipped = nil })
	offer(s.Consumer.Filter != "", func() { s.Consumer.Skipped = append(s.Consumer.Skipped, s.Clone().Deliver().Seq) })
	pick(g, bugs...)()
}

// falsify changes one operation.
func (g *generator) falsify(h *history) {
	o := pick(g, h.operations[1:]...)
	nudge := func(n *int) { *n = max(*n+pick(g, 1, -1), 0) }

	var other Message
	if p := pick(g, h.operations...); p.kind == publish {
		other = Message{Draft: p.drafts[0], Seq: pick(g, 1, 2, 3)}
		if p.Result == Stored {
			other.Seq = p.seqOf(0)
		}
	}

	switch {
	case o.kind == final && other.Seq != 0:
		o.contents[other.Seq] = pick(g, 0, int8(other.Value))
	case o.unanswered || o.is(ack, create) || g.oneIn(3):
		o.called = max(o.called+pick[Time](g, 1, -1, 2, -2, 4, -4), 0)
		o.returned = o.called + pick[Time](g, 0, 0, 1)
	case o.kind == info:
		nudge(pick(g, &o.count, &o.first, &o.Seq))
	case o.kind == purge:
		nudge(&o.count)
	case o.kind == deleteMsg:
		o.refused = !o.refused
	case o.Total != 0:
		nudge(&o.Total)
	case o.kind == publish && o.drafts[len(o.drafts)-1].ExpectOnSubject != nil && g.oneIn(2):
		nudge(o.drafts[len(o.drafts)-1].ExpectOnSubject)
	case o.Result == Full || o.Result == DuplicateInBatch || o.Result == OtherSubject:
		o.PubAck = PubAck{Result: Stored, Seq: len(o.drafts) + g.below(4)}
	case o.is(publish, consumerInfo, final):
		nudge(&o.Seq)
	default:
		o.answer = showing(other)
	}
}

// record fills in the fields that a recorder derives from others. It reports whether clients can have recorded the history at all.
func (h *history) record() bool {
	end, previous := Time(0), &operation{}
	for _, o := range h.operations {
		possible := true
		switch o.kind {
		case publish:
			for i := range o.drafts {
				o.drafts[i].Sent = o.called
			}
			possible = o.Result != Stored || o.seqOf(0) > 0
		case info:
			possible = o.Seq != 0 || o.first != 1 // This is only another way to say that the stream is new.
		case deliver:
			possible = o.Seq != 0 && h.creation().called <= o.returned
		case watch:
			// The client asks only once, and gets the messages in order.
			o.called, o.returned, o.at = h.creation().called, max(o.returned, previous.returned), previous.Seq
			possible, previous = o.Seq != 0 && o.called <= o.returned, o
		case ack:
			possible = h.find(func(d *operation) bool { return d.kind == deliver && d.Seq == o.at && d.returned <= o.called }) != nil
		case final:
			o.called, o.returned = end+1, max(o.returned, end+1)
		}
		if !possible {
			return false
		}

		end = max(end, o.called)
		if !o.unanswered {
			end = max(end, o.returned)
		}
	}
	return true
}
