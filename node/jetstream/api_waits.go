package jetstream

import (
	"weir/node/internal/limits"
	"weir/node/jetstream/internal/api"
	"weir/spec/assert"
)

// An API request can wait for more than its command or its read. The creation of a stream waits for the stream's first leader, a step-down
// for the successor, and a long request for its next turn. Only this server can answer such a request, so it counts these waits, and does
// not stop while there are any.

// ServesRequests reports whether an API request is waiting for another server, for a change of leader, or for its turn.
func (s *Service) ServesRequests() bool { return s.apiWaits > 0 }

func (b *apiBackend) BeginWait() (end func()) {
	b.apiWaits++
	return b.endWait
}

// endWait is called after the callback of a wait, which has answered the request or begun its next wait.
func (b *apiBackend) endWait() {
	assert.True(b.apiWaits > 0, "a wait of an API request ends once")
	b.apiWaits--
	b.forwarder.RequestResumed()
}

// await is step.Awaits.Add for an API request.
func (b *apiBackend) await(deadline int64, met func() bool, done func(met bool)) {
	b.apiWaits++
	b.awaits.Add(deadline, met, func(met bool) {
		done(met)
		b.endWait()
	})
}

func (b *apiBackend) Query(q *api.Query, done func([]byte)) {
	if q.Topic == api.QueryDeleted {
		// A deletion needs only some of its answers, so the query to a silent server outlasts the request. It uses BeginWait instead.
		b.forwarder.Query(q, done)
		return
	}

	b.apiWaits++
	b.forwarder.Query(q, func(answer []byte) {
		done(answer)
		b.endWait()
	})
}

func (b *apiBackend) Later(account string, bytes int, then func()) bool {
	queued := b.accounts.Defer(account, bytes, func() {
		then()
		b.endWait()
	})
	if !queued {
		b.step.Reached(limits.RequestQueue, account)
		return false
	}
	b.apiWaits++
	return true
}
