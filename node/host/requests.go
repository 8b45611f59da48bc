package host

import (
	"crypto/rand"
	"strings"
	"sync"
	"time"

	"weir/node/event"
)

// requests tracks the pending NATS requests of the host itself.
type requests struct {
	mu      sync.Mutex
	waiting map[string]chan []byte // by reply subject
}

// request publishes r and returns a channel that buffers up to most responses. The caller must call end.
func (h *Host) request(r *event.Request, most int) (answers <-chan []byte, end func()) {
	q, arrived := &h.requests, make(chan []byte, most)
	q.mu.Lock()
	if q.waiting == nil {
		q.waiting = map[string]chan []byte{}
	}
	// The first response decides a callout, so a client that could guess the subject could turn others away.
	r.Reply = event.Replies + h.options.Node.Engine.ServerID + "." + rand.Text()
	q.waiting[r.Reply] = arrived
	q.mu.Unlock()
	h.step(event.Input{Kind: event.Ask, Request: r})
	return arrived, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		delete(q.waiting, r.Reply)
	}
}

// take delivers a response, or drops it if the buffer is full. It reports false if m is not a response.
func (q *requests) take(m *event.Claims) bool {
	if !strings.HasPrefix(m.Subject, event.Replies) {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	select {
	case q.waiting[m.Subject] <- m.Body: // never ready if the channel is nil
	default:
	}
	return true
}

// Request publishes a request and returns its first response, or nil if none comes in time.
func (h *Host) Request(r event.Request, within time.Duration) (answer []byte) {
	h.gather(&r, 1, within, func(first []byte) bool {
		answer = first
		return false
	})
	return answer
}

// gatherMax bounds the answers to one Gather.
const gatherMax = 1 << 16

// Gather publishes a request and calls take with each response, until take returns false or the time is up.
func (h *Host) Gather(r event.Request, within time.Duration, take func(answer []byte) (more bool)) {
	h.gather(&r, gatherMax, within, take)
}

// gather is Gather with a buffer for most responses.
func (h *Host) gather(r *event.Request, most int, within time.Duration, take func(answer []byte) (more bool)) {
	answers, end := h.request(r, most)
	defer end()
	late := time.NewTimer(within)
	defer late.Stop()
	for {
		select {
		case answer := <-answers:
			if !take(answer) {
				return
			}
		case <-late.C:
			return
		case <-h.quit:
			return
		}
	}
}
