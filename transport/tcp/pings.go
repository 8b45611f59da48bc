package tcp

import (
	"sync"

	"github.com/gobwas/ws"
)

// pingsMax bounds unanswered pings. Beyond it the oldest are dropped, as RFC 6455, 5.5.3 allows.
const pingsMax = 16

// pings queues WebSocket pings for another goroutine to answer. If the reader wrote the pongs, it could deadlock with a client that is
// blocked in a write.
type pings struct {
	mu        sync.Mutex
	waiting   [][]byte
	answering bool // a goroutine is draining the queue
}

// add queues a ping and reports whether the caller must start a goroutine to answer it.
func (p *pings) add(payload []byte) (begin bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.waiting) == pingsMax {
		p.waiting = append(p.waiting[:0], p.waiting[1:]...)
	}
	p.waiting = append(p.waiting, payload)
	begin = !p.answering
	p.answering = true
	return begin
}

// next returns the oldest ping. If there is none, it reports false and the answering goroutine must exit.
func (p *pings) next() ([]byte, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.waiting) == 0 {
		p.answering = false
		return nil, false
	}
	payload := p.waiting[0]
	p.waiting = append(p.waiting[:0], p.waiting[1:]...)
	return payload, true
}

// answerPings takes the write lock and answers the queued pings.
func (f *framed) answerPings() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.writePongs()
}

// writePongs answers the queued pings, unless the close frame has been sent; f.mu is held.
func (f *framed) writePongs() {
	for {
		payload, ok := f.pings.next()
		if !ok {
			return
		}
		if !f.ended {
			// The next write and the reader will see any failure.
			_ = f.writeFrame(ws.Header{Fin: true, OpCode: ws.OpPong}, payload)
		}
	}
}
