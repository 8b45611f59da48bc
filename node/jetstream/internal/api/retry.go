package api

import (
	"bytes"
	"fmt"

	"weir/disk/msgstore"
	"weir/model/command"
	"weir/model/consumer"
	"weir/model/cost"
	"weir/model/effect"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/stream"
)

// retry is a jsapi.RetryRequest that is being served. State machines have no payloads, so the leader reads the dead letters and proposes
// their messages. It proposes only after the last read, so that the retries keep their order, and the whole request can still be forwarded.
//
// The requester's server has checked the right to publish to the subjects that the request names. A dead letter is retried only under
// that subject, and only if its own header names the same one.
type retry struct {
	*call
	entry   *meta.Stream
	letters []jsapi.DeadLetterRef
	// commands and refusals have an element for each dead letter that has been read. Exactly one of the two is nil until it is proposed.
	commands []*command.Command
	refusals []*jsapi.Error
	// readBytes is the size of the commands' messages.
	readBytes int
}

// retryDeadLetters answers STREAM.MSG.DELETE with a jsapi.RetryRequest.
func (c *call) retryDeadLetters(letters []jsapi.DeadLetterRef) {
	if c.limited {
		c.refuse(retryRefused("the request has come through an import or a leaf connection that does not show the right to publish to the " +
			"original subjects; publish the messages instead"))
		return
	}
	if len(letters) > jsapi.RetriesMax {
		c.refuse(retryRefused(fmt.Sprintf("a request can name at most %d dead letters", jsapi.RetriesMax)))
		return
	}

	c.inTurn(func() {
		c.withStream(func(entry *meta.Stream, _ Stream) { (&retry{call: c, entry: entry, letters: letters}).readNext() })
	})
}

func retryRefused(reason string) *jsapi.Error { return jsapi.CodeStreamStoreFailed.With(reason) }

// readNext reads the next dead letter, or proposes the retries if there is none.
func (r *retry) readNext() {
	if len(r.commands) == len(r.letters) {
		r.proposeAll()
		return
	}
	get := r.get(r.entry)
	s, err := get.Source.Stream(r.entry)
	if err != nil {
		r.refuse(err)
		return
	}

	wanted := r.letters[len(r.commands)]
	add := func(retry *command.Command, refusal *jsapi.Error) {
		r.commands, r.refusals = append(r.commands, retry), append(r.refusals, refusal)
		r.readNext()
	}
	switch known, exists := s.Get(wanted.Seq); {
	case !exists || known.Time != int64(wanted.Time):
		add(nil, jsapi.CodeNoMessageFound.Err())
	case r.readBytes > 0 && r.readBytes+known.Size > jsapi.RetryBytesMax:
		add(nil, retryRefused(fmt.Sprintf("the dead letters of one request can have at most %d bytes", jsapi.RetryBytesMax)))
	default:
		r.readBytes += known.Size
		r.backend.Charge(r.account, cost.Of(known.Size, cost.EncodeByte))
		get.One(s, &jsapi.MsgGetRequest{Seq: wanted.Seq}, func(known stream.Meta, m msgstore.Msg, err *jsapi.Error) {
			if err != nil {
				add(nil, err)
				return
			}
			add(r.commandFor(wanted, known, &m))
		})
	}
}

// commandFor returns the command that retries a dead letter, or the reason why the stream must not do that.
func (r *retry) commandFor(wanted jsapi.DeadLetterRef, known stream.Meta, m *msgstore.Msg) (*command.Command, *jsapi.Error) {
	s, held := r.backend.Stream(r.entry.Group)
	if !held {
		return nil, r.orGone(r.entry, jsapi.CodeStreamOffline.Err())
	}
	var consumers []*jsapi.ConsumerConfig
	for _, state := range s.Consumers() {
		consumers = append(consumers, state.Config())
	}
	r.backend.Charge(r.account, cost.Of(len(consumers), cost.Visit))

	// One answer for all of these tells a requester who may not read the message nothing about it.
	isLetter := bytes.Equal(header.Get(m.Header, header.DeadLetterSubject), wanted.Subject) && !consumer.LetterWasMoved(m.Header)
	if !isLetter || !consumer.StoresRetry(s.Config(), consumers, known.Subject, string(wanted.Subject)) {
		return nil, retryRefused("the message is no dead letter of this stream for that subject")
	}
	return &command.Command{
		Kind: command.RetryDeadLetter, StreamSeq: known.Seq, Due: int64(wanted.Time), Subject: wanted.Subject,
		Header: consumer.RetryHeader(m.Header, r.entry.Name, known.Seq, known.Time), Payload: bytes.Clone(m.Payload),
	}, nil
}

// proposeAll proposes the retries, and responds once all have their results.
func (r *retry) proposeAll() {
	if r.forwarded(r.entry.Group) {
		return
	}

	open := 1 // for this call, since a result may come at once
	done := func() {
		if open--; open == 0 {
			r.respond(jsapi.RetryResponse{Response: r.response(), Refusals: r.refusals})
		}
	}
	for i, retry := range r.commands {
		if retry == nil {
			continue
		}
		open++
		r.backend.Propose(r.entry.Group, retry, func(result *effect.Effect) {
			r.refusals[i] = result.Err
			done()
		})
	}
	r.commands = nil
	done()
}
