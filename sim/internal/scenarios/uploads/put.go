package uploads

import (
	"fmt"

	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// What nats.go does by default when a publish gets a no-responders status.
const (
	repeatAttempts = 2
	repeatWait     = second / 4
)

// patience is the timeout of a put. The thinnest route carries all objects of a run in less.
const patience = 60 * second

// put is one upload. It publishes its chunks without waiting, and succeeds if each is acknowledged.
type put struct {
	client             scenario.Client
	subject            string
	chunks, chunkBytes int
	// interval is the time that its source takes for a chunk.
	interval int64
	// oneBuffer makes a repeat carry the newest chunk, as in ObjectStore.Put. Otherwise the put is a series of calls to PublishAsync.
	oneBuffer bool

	connection  uint64
	sent, acked int
	// done is nil once it has been called.
	done func(failure string)
}

func drawPut(r *keyed.Rand, number int, client scenario.Client) *put {
	p := &put{client: client, subject: fmt.Sprint("parts.", number), chunks: r.Between(10, 36), chunkBytes: 32 << 10}
	if r.Chance(500) {
		p.subject, p.oneBuffer = fmt.Sprint("$O.uploads.C.", number), true
	}

	// A slow source has nothing under way when a server fails, and still has chunks to send when it is back.
	if r.Chance(300) {
		p.chunkBytes, p.interval = 100, second/int64(r.Between(3, 10))
	}
	return p
}

func (p *put) chunk(i int) []byte { return fmt.Appendf(nil, "chunk %-*d", p.chunkBytes, i) }

// start begins the put. done gets "" if it succeeds.
func (p *put) start(done func(failure string)) {
	p.done = done
	p.client.WhenReady(func() {
		p.connection = p.client.Connection()
		p.after(patience, func() { p.end("timeout") })
		p.sendNext()
	})
}

// after runs f later, unless the put has ended by then. Like nats.go it gives up when its connection is lost.
func (p *put) after(nanos int64, f func()) {
	p.client.At(p.client.Now()+nanos, func() {
		if p.client.Connection() != p.connection {
			p.end("disconnected")
		}
		if p.done != nil {
			f()
		}
	})
}

func (p *put) end(failure string) {
	if done := p.done; done != nil {
		p.done = nil
		done(failure)
	}
}

func (p *put) sendNext() {
	number, repeats := p.sent, 0
	inbox := fmt.Sprintf("_U.%s.%d", p.subject, number)
	p.sent++

	publish := func() {
		content := number
		if p.oneBuffer {
			content = p.sent - 1
		}
		p.client.Publish(scenario.Request{Subject: p.subject, Reply: inbox, Body: p.chunk(content)})
	}
	p.client.Subscribe(inbox, inbox, func(a *scenario.Answer) {
		switch {
		case a.Status == response.NoResponders && repeats < repeatAttempts:
			repeats++
			p.after(repeatWait, publish)
		case !successful(a):
			p.end(fmt.Sprintf("chunk %d got status %d, %q", number, a.Status, a.Payload))
		default:
			p.acked++
			if p.acked == p.chunks {
				p.end("")
			}
		}
	})
	publish()

	if p.sent < p.chunks {
		p.after(p.interval, p.sendNext)
	}
}
