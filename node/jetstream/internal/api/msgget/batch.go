package msgget

import (
	"math"

	"weir/disk/msgstore"
	"weir/model/cost"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/stream"
	"weir/model/subject"
)

const (
	// windowMessages and windowBytes bound the messages of a batch that are read at a time. The last one may exceed the bytes.
	windowMessages = 64
	windowBytes    = 1 << 20
	// stepWork is the work of one step for a batch.
	stepWork = cost.Slice / 2
	// StepMessagesMax bounds the messages that a batch sends in one step.
	StepMessagesMax = int(stepWork / cost.Send)
)

// batch is a direct get that answers with several messages and a final status. Messages are read in windows; the next
// window is read when the one before was sent. A long one is sent in several steps, between which others are served.
type batch struct {
	get     *Get
	request *jsapi.MsgGetRequest
	// bytesLeft is the remaining byte budget. The message that exhausts it is still sent.
	bytesLeft int
	// countLeft is how many messages may still be sent.
	countLeft int
	// pending is the number of messages that were left to send before the next one.
	pending uint64
	// lastSeq is the sequence of the message sent last.
	lastSeq uint64
	// upTo is reported at the end of the last messages of many subjects (multi.go); 0 for other batches.
	upTo uint64
	// broken says that the batch has ended with an error.
	broken bool
	next   uint64
	// grown is the stream's last sequence at the beginning: pending is counted again when it moved.
	grown uint64

	window   []slot
	at       int  // of the next message of the window to be sent
	complete bool // the window is the last one
	waiting  int
	reading  bool // a window is being asked for; its completion must not start the next one by itself
}

// slot is one message of a window.
type slot struct {
	known stream.Meta
	msg   msgstore.Msg
	// deleted says that the message was removed before it was read, err that it is stored and cannot be read.
	deleted bool
	err     error
}

func (g *Get) newBatch(r *jsapi.MsgGetRequest) *batch {
	b := &batch{get: g, request: r, bytesLeft: r.MaxBytes, countLeft: r.Batch}
	if b.bytesLeft <= 0 || b.bytesLeft > g.BytesMax {
		b.bytesLeft = g.BytesMax
	}
	if b.countLeft <= 0 {
		b.countLeft = math.MaxInt
	}
	return b
}

// directBatch answers a batch of consecutive messages, of one filter or of all subjects.
func (g *Get) directBatch(s Stream, r *jsapi.MsgGetRequest) {
	b := g.newBatch(r)
	if !g.admitPatterns(b.pattern()) {
		return
	}
	b.next = r.Seq
	if r.StartTime != nil {
		b.next = s.SeqAtTime(int64(*r.StartTime))
	}
	if r.NextFor != "" && !subject.Valid(r.NextFor) {
		g.status(jsapi.StatusMessageNotFound)
		return
	}
	if !b.guarded(func() { b.pending, b.grown = s.CountFrom(b.pattern(), b.next), s.State().LastSeq }) {
		return
	}
	b.run(s)
}

// guarded runs a part of the batch that only reads. It reports whether the batch can go on: after a panic it has ended.
func (b *batch) guarded(read func()) bool {
	if b.get.guarded(read) {
		return true
	}
	b.broken = true
	b.get.status(statusDefect)
	return false
}

func (b *batch) pattern() string {
	if b.request.NextFor == "" {
		return ">"
	}
	return b.request.NextFor
}

// run continues the batch until it ends, has to wait for storage, or has done enough for one step.
func (b *batch) run(s Stream) {
	for spent := cost.Work(0); ; {
		for ; b.at < len(b.window); b.at++ {
			if spent >= stepWork {
				b.yield(spent)
				return
			}
			at := &b.window[b.at]
			spent += cost.Send + cost.Of(len(at.msg.Header)+len(at.msg.Payload), cost.CopyByte)
			if b.send(at) {
				b.charge(spent)
				b.end(s)
				return
			}
		}
		if !b.complete && (b.abandoned() || !b.guarded(func() { b.fill(s) })) {
			return
		}
		if b.complete || len(b.window) == 0 {
			b.charge(spent)
			b.end(s)
			return
		}
		b.read()
		if b.waiting > 0 {
			b.charge(spent)
			return
		}
	}
}

func (b *batch) charge(work cost.Work) { b.get.Node.Charge(b.get.Entry.Account, work) }

// abandoned ends the batch if the reply subject has lost its subscribers, and reports whether it did.
func (b *batch) abandoned() bool {
	if !b.get.sentAny || b.get.Node.HasInterest(b.get.Entry.Account, b.get.ReplyTo) {
		return false
	}
	b.get.leave()
	return true
}

// yield charges the work so far, and continues the batch in a later step.
func (b *batch) yield(spent cost.Work) {
	b.charge(spent)
	b.get.later(func(s Stream) {
		if !b.abandoned() {
			b.run(s)
		}
	})
}

// read asks for the messages of the window.
func (b *batch) read() {
	b.reading, b.waiting = true, len(b.window)
	for i := range b.window {
		at := &b.window[i]
		b.get.Node.Fetch(b.get.Entry.Group, at.known.Seq, func(m *msgstore.Msg, err error) {
			if m != nil && err == nil {
				at.msg = *m
			}
			at.deleted = m == nil
			at.err = err
			b.fetched()
		})
	}
	b.reading = false
}

// fetched records a completed read. The last asynchronous read of a window resumes the batch.
func (b *batch) fetched() {
	b.waiting--
	if b.waiting > 0 || b.reading {
		return
	}
	b.get.inTurn(b.run)
}

// fill finds the messages of the next window.
func (b *batch) fill(s Stream) {
	b.window, b.at = b.window[:0], 0
	limit, bytes := min(windowMessages, b.countLeft), 0
	for len(b.window) < limit && bytes < min(b.bytesLeft, windowBytes) {
		known, ok := b.find(s)
		if !ok {
			return
		}
		b.window = append(b.window, slot{known: known})
		bytes += len(known.Subject) + known.Size
	}
}

// find returns the next message of the batch.
func (b *batch) find(s Stream) (stream.Meta, bool) {
	known, ok := s.NextBySubject(b.pattern(), b.next)
	if ok {
		b.next = known.Seq + 1
	}
	return known, ok
}

// send sends a message that was read, and reports whether the batch ends with it.
func (b *batch) send(at *slot) bool {
	switch {
	case at.err != nil:
		b.get.status(statusUnreadable)
		b.broken = true
		return true
	case at.deleted:
		return false
	}
	if refusal := b.get.Source.Hidden(at.known.Subject); refusal != "" {
		b.get.deny(refusal)
		b.broken = true
		return true
	}
	b.sendOne(at)
	return b.bytesLeft <= 0 || b.countLeft <= 0
}

func (b *batch) sendOne(at *slot) {
	g := b.get
	if !b.request.NoHeaders || b.upTo > 0 {
		if b.pending > 0 {
			b.pending--
		}
		hdr := AppendOrigin(g.takeHeader(), at.msg.Header, b.get.Entry.Name, &at.known)
		hdr = header.AppendUintField(hdr, header.NumPending, b.pending)
		hdr = header.AppendUintField(hdr, header.LastSequence, b.lastSeq)
		g.reply(hdr, at.msg.Payload)
	} else {
		g.Node.Reply(g.Entry.Account, g.ReplyTo, nil, at.msg.Payload)
	}
	g.sentAny = true
	b.lastSeq = at.known.Seq
	b.countLeft--
	b.bytesLeft -= len(at.known.Subject) + len(at.msg.Header) + len(at.msg.Payload)
}

// end sends the final status.
func (b *batch) end(s Stream) {
	if b.broken {
		return
	}
	if !b.get.sentAny {
		b.get.status(jsapi.StatusMessageNotFound)
		return
	}
	if b.upTo == 0 && s.State().LastSeq > b.grown {
		b.pending = s.CountFrom(b.pattern(), b.lastSeq+1)
	}
	hdr := appendStatus(b.get.takeHeader(), jsapi.StatusEndOfBatch)
	hdr = header.AppendUintField(hdr, header.NumPending, b.pending)
	hdr = header.AppendUintField(hdr, header.LastSequence, b.lastSeq)
	if b.upTo > 0 {
		hdr = header.AppendUintField(hdr, header.UpToSequence, b.upTo)
	}
	b.get.reply(hdr, nil)
	b.get.leave()
}
