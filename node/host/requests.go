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
	waiting map[string]func(response []byte) // by reply subject
}

// ask publishes r and calls deliver with each response, until end is called. deliver runs under requests.mu and must not block.
func (h *Host) ask(r *event.Request, deliver func(response []byte)) (end func()) {
	q := &h.requests
	q.mu.Lock()
	if q.waiting == nil {
		q.waiting = map[string]func([]byte){}
	}
	// The first response decides a callout, so a client that could guess the subject could turn others away.
	r.Reply = event.Replies + h.options.Node.Engine.ServerID + "." + rand.Text()
	q.waiting[r.Reply] = deliver
	q.mu.Unlock()
	h.step(event.Input{Kind: event.Ask, Request: r})
	return func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		delete(q.waiting, r.Reply)
	}
}

// take delivers a response, or drops it if nobody waits. It reports false if m is not a response.
func (q *requests) take(m *event.Claims) bool {
	if !strings.HasPrefix(m.Subject, event.Replies) {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if deliver := q.waiting[m.Subject]; deliver != nil {
		deliver(m.Body)
	}
	return true
}

// request publishes r and returns a channel for its first response. The caller must call end.
func (h *Host) request(r *event.Request) (answer <-chan []byte, end func()) {
	first := make(chan []byte, 1)
	return first, h.ask(r, func(response []byte) {
		select {
		case first <- response:
		default:
		}
	})
}

// Request publishes a request and returns its first response, or nil if none comes in time.
func (h *Host) Request(r event.Request, within time.Duration) (answer []byte) {
	h.Gather(r, within, func(first []byte) bool {
		answer = first
		return false
	})
	return answer
}

// gatherMax bounds the answers to one Gather that wait to be taken.
const gatherMax = 1 << 16

// Gather publishes a request and calls take with each response, until take returns false or the time is up.
func (h *Host) Gather(r event.Request, within time.Duration, take func(answer []byte) (more bool)) {
	var queued [][]byte // guarded by h.requests.mu
	arrived := make(chan struct{}, 1)
	end := h.ask(&r, func(response []byte) {
		if len(queued) < gatherMax {
			queued = append(queued, response)
		}
		select {
		case arrived <- struct{}{}:
		default:
		}
	})
	defer end()
	late := time.NewTimer(within)
	defer late.Stop()
	for {
		select {
		case <-arrived:
		case <-late.C:
			return
		case <-h.quit:
			return
		}
		h.requests.mu.Lock()
		answers := queued
		queued = nil
		h.requests.mu.Unlock()
		for _, answer := range answers {
			if !take(answer) {
				return
			}
		}
	}
}
