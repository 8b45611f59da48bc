package host

import (
	"runtime"
	"slices"
	"time"

	"weir/node/engine"
	"weir/node/event"
	"weir/node/monitor"
	"weir/node/monitor/collector"
)

// snapshotSlice is how long the collection of a snapshot holds the lock at a time.
const snapshotSlice = 500 * time.Microsecond

// Snapshot collects monitoring data in slices, between which the engine runs.
func (h *Host) Snapshot(want monitor.Want) (s monitor.Snapshot) {
	h.View(func(e *engine.Engine, now event.Time) {
		want.Pacer = &pacer{host: h, since: time.Now()}
		s = e.Snapshot(now, want)
	})
	if j := s.JetStream; j != nil && j.Failure == "" && want.Streams {
		// The engine learns of this only with its next append.
		if err := h.checkDirectory(); err != nil {
			j.Failure = err.Error() + "; put it back, or restart the server to begin with an empty one"
		}
	}
	return s
}

// pacer implements monitor.Pacer for the holder of Host.mu.
type pacer struct {
	host  *Host
	since time.Time // when the lock was taken
}

// Yield implements monitor.Pacer.
func (p *pacer) Yield() bool {
	if time.Since(p.since) < snapshotSlice {
		return false
	}
	p.Aside(runtime.Gosched) // or this goroutine would have the lock again before a waiting one has woken
	return true
}

// Aside implements monitor.Pacer.
func (p *pacer) Aside(work func()) {
	p.host.mu.Unlock()
	defer func() { // also after a panic, from which monitoring recovers
		p.host.mu.Lock()
		p.host.routers.flushStats()
		p.since = time.Now()
	}()
	work()
}

// QueriesMax and queryBytesMax bound the monitoring requests of one account that wait, in number and size. A single one may be larger.
const (
	QueriesMax    = 4096
	queryBytesMax = 4 << 20
)

// queries holds the waiting monitoring requests by account. An account is in it while a goroutine answers them. Host.mu guards it.
type queries map[string]*queryLine

type queryLine struct {
	waiting []collector.Query
	bytes   int
}

func queryBytes(q *collector.Query) int { return len(q.Body) + len(q.Reply) + len(q.Account) }

// takeQuery queues a monitoring request, or reports false. The engine calls it.
func (h *Host) takeQuery(q collector.Query) bool {
	line := h.queries[q.ReplyAccount]
	if line == nil {
		line = &queryLine{}
		h.queries[q.ReplyAccount] = line
		go h.answerQueries(q.ReplyAccount)
	}
	if n := len(line.waiting); n >= QueriesMax || n > 0 && line.bytes+queryBytes(&q) > queryBytesMax {
		return false
	}
	q.Body = slices.Clone(q.Body)
	line.waiting, line.bytes = append(line.waiting, q), line.bytes+queryBytes(&q)
	return true
}

// answerQueries answers the requests of an account in order, until none is left. The account pays for the time as if the engine had spent
// it, so that a flood of requests cannot take a processor from the others.
func (h *Host) answerQueries(account string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for line := h.queries[account]; len(line.waiting) > 0 && !h.phase().Draining(); {
		h.awaitTurn(account)
		q := line.waiting[0]
		line.waiting[0] = collector.Query{}
		line.waiting, line.bytes = line.waiting[1:], line.bytes-queryBytes(&q)
		h.mu.Unlock()
		begin := time.Now()
		h.answerQuery(&q)
		took := time.Since(begin)
		h.mu.Lock()
		if h.node.Engine().Shared() {
			h.turns.shares.ChargeAdmitted(account, (*clock)(h).Now().Mono, int64(took))
		}
	}
	delete(h.queries, account)
}

func (h *Host) answerQuery(q *collector.Query) {
	reply, meant := monitor.Ask(q.Question, h.options.Monitor)
	if reply.Fault != "" {
		h.options.Log.Error(reply.Fault)
	}
	if meant {
		h.answer(q.ReplyAccount, q.Reply, h.sign(reply.Fields(&q.Question)))
	}
}

// sign returns a JSON object with a description of this server and the fields.
func (h *Host) sign(fields []byte) []byte {
	var server []byte
	h.View(func(e *engine.Engine, _ event.Time) { server = e.View().ServerInfo() })
	return monitor.Signed(server, fields)
}

// answer publishes a message in an account; "" stands for the system account.
func (h *Host) answer(account, to string, body []byte) {
	h.step(event.Input{Kind: event.Answer, Request: &event.Request{Account: account, Subject: to, Body: body}})
}

// Answer publishes an answer in the system account.
func (h *Host) Answer(to string, body []byte) { h.answer("", to, body) }

// AnswerSigned publishes a JSON object with a description of this server and one more field.
func (h *Host) AnswerSigned(to, name string, value []byte) {
	h.Answer(to, h.sign(append([]byte(`"`+name+`":`), value...)))
}
