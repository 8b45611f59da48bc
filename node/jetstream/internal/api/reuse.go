package api

import (
	"weir/node/jetstream/internal/api/msgget"
	"weir/spec/assert"
)

// Key-value stores read with direct gets, so a direct get of a cached message allocates nothing. It reuses the call of an earlier one, with
// the buffer for its subjects and with its msgget.Get.
//
// The API owns a spare call. From Handle on, the request owns it, also while the request waits at a barrier or for the disk. The call comes
// back only when msgget reports that it has sent a single answer, because no callback is outstanding then. Every other end of a request,
// such as a refusal, a batch or forwarding, leaves the call to the garbage collector. So whatever outlasts the answer must copy call.subject,
// call.reply and call.tail.

// spareTextBytes is the largest buffer for subjects that a spare call keeps.
const spareTextBytes = 1 << 10

// call returns the state for a new request. args refers to r.Subject.
func (a *API) call(e *endpoint, args arguments, r *Request) *call {
	var c *call
	if e.words == directGetWords {
		c = a.spareCalls.Take()
	}
	if c == nil {
		c = &call{text: make([]byte, 0, len(r.Subject)+len(r.Reply))}
	}
	assert.True(c.api == nil, "a spare call belongs to no request")

	c.api, c.backend, c.endpoint = a, &a.backend, e
	c.account, c.sender, c.confirmation, c.bytes = r.Account, r.Sender, r.Confirmation, r.bytes()
	c.text = append(append(c.text, r.Subject...), r.Reply...)
	c.subject, c.reply = c.text[:len(r.Subject)], c.text[len(r.Subject):]
	c.tail = c.subject[len(c.subject)-len(args.tail):]
	c.stream, c.consumer = a.streamName(r.Account, args.stream), string(args.consumer)
	return c
}

// streamName returns a name as a string. It allocates only if the account has no such stream.
func (a *API) streamName(account string, name []byte) string {
	if catalog := a.backend.Catalog(); catalog != nil {
		return catalog.Intern(account, name)
	}
	return string(name)
}

// Answered implements msgget.Source.
func (s *source) Answered() {
	c := s.c
	a, text, get := c.api, c.text, c.reading
	if cap(text) > spareTextBytes {
		return
	}

	// If something has kept a subject by mistake, it fails at once, and does not reach the client of a later request.
	clear(text)
	*c = call{}
	c.text, c.reading = text[:0], get
	a.spareCalls.Put(c)
}

// getter returns the call's msgget.Get.
func (c *call) getter() *msgget.Get {
	if c.reading == nil {
		c.reading = msgget.New(&c.api.gets, &c.source)
	}
	return c.reading
}
