package consumer

import "weir/model/jsapi"

// Preview describes a delivery that has not been made yet.
type Preview struct {
	// Seq and Time are the sequence of the message, and when it was stored.
	Seq  uint64
	Time int64
	// Envelope is the length of the subject and the ack reply, and Contents that of the header and the payload. Their sum counts towards
	// Request.MaxBytes.
	Envelope, Contents int
}

// AppendPreviews appends the next n deliveries, as Deliver would make them if no other command came first and max_ack_pending allowed it.
// It appends fewer, or none, if they take a long search. The replicated state does not change.
func (s *State) AppendPreviews(dst []Preview, n int) []Preview {
	end := len(dst) + n
	reply := jsapi.AckReply{ConsumerSeq: s.delivered.Consumer, Pending: s.numPending}
	add := func(seq, deliveries uint64, meta Meta) {
		reply.StreamSeq, reply.Delivered, reply.TimeNanos = seq, deliveries, meta.Time
		dst = append(dst, Preview{Seq: seq, Time: meta.Time, Envelope: len(meta.Subject) + s.replySize(&reply), Contents: meta.Size})
	}

	for _, turn := range s.pending.firstQueued(n) {
		meta, _ := s.log.Meta(turn.seq)
		reply.ConsumerSeq++
		add(turn.seq, uint64(s.pending.find(turn.seq).deliveries)+1, meta)
	}

	busy := map[string]bool{} // with order_per_subject, the subjects of the new messages so far
	held := 0
	for seq := range s.newMessages {
		if len(dst) == end || reply.Pending == 0 || held == DeliverMax {
			break
		}
		meta, _ := s.log.Meta(seq)
		reply.ConsumerSeq++
		reply.Pending--
		if chains := s.pending.chains; chains != nil {
			if busy[meta.Subject] || chains.busy(seq) {
				held++
				continue
			}
			busy[meta.Subject] = true
		}
		add(seq, 1, meta)
	}
	return dst
}

// previewSpan is the number of stream sequences in which AppendPreviews looks for new messages.
const previewSpan = 16 * ScanMax

// newMessages yields the first messages that were never delivered.
func (s *State) newMessages(yield func(seq uint64) bool) {
	for seq, more := s.skip.first(); more; seq, more = s.skip.seqs.Next(seq + 1) {
		if !yield(seq) {
			return
		}
	}

	for from := s.cursor; from-s.cursor < previewSpan; {
		seq, found := s.log.Next(s.policy.filters, from, previewSpan-int(from-s.cursor))
		if !found || !yield(seq) {
			return
		}
		from = seq + 1
	}
}

// firstQueued returns the turns of the first n redeliveries.
func (p *pendingSet) firstQueued(n int) (turns []hint) {
	p.nextQueued() // drops stale hints in bulk
	for len(turns) < min(n, p.queued) {
		top := p.redeliveries.top()
		p.redeliveries.pop()

		e := p.find(top.seq)
		current := e != nil && e.phase == queued && e.turn() == top
		repeated := len(turns) > 0 && turns[len(turns)-1] == top
		if current && !repeated {
			turns = append(turns, top)
		}
	}

	for _, turn := range turns {
		p.redeliveries.push(turn)
	}
	return turns
}
