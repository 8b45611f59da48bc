package application

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/sim/question"
)

const (
	never = time.Duration(math.MaxInt64)

	// nats.go repeats a publish that finds no responders, without telling the application.
	hiddenRetries   = 2
	hiddenRetryWait = 250 * time.Millisecond
)

// group is an entry of the question's clients, with what they have experienced together.
type group struct {
	*question.Client
	index    int
	stream   *stream
	consumer *consumer // nil unless they are workers

	stall                                 time.Duration
	latencies                             []time.Duration // of the requests that succeeded
	errors, givenUp, duplicates, oldReads int
	// endedStalled says that the last request of a sender has failed, so nobody knows how long its stall would have lasted.
	endedStalled bool
	// stallCutOff says that a stall, of senders or of workers, might have gone on in a longer run.
	stallCutOff bool
}

// client is one connection of a group.
type client struct {
	scenario.LibraryClient
	r    *run
	g    *group
	name string
	// lastError is that of the last request, or "".
	lastError string
	// puller is nil unless the client is a worker that runs.
	puller puller
	// deadConnection says that its server has lost power, and that the client has not noticed yet.
	deadConnection bool
}

func (r *run) connect(g *group, n int) {
	c := &client{r: r, g: g, name: r.q.ConnectionName(g.index, n)}
	r.clients = append(r.clients, c)
	draws := r.World.Key().Rand("client "+g.Kind+g.Stream, uint64(g.index), uint64(n))
	server := r.firstServer(draws)
	if g.Server != question.Any {
		if found := r.resolve(r.streams[0], g.Server, nil, draws); len(found) > 0 {
			server = found[0]
		} else {
			r.note("%s found no %s, and connected to any server", c.name, g.Server)
		}
	}

	c.LibraryClient = r.ConnectLibrary(scenario.Library{Server: server, PingInterval: int64(g.PingInterval), Changed: func(connected bool) {
		c.lastError = ""
		c.deadConnection = false
		if !r.done {
			what := map[bool]string{true: "connects to", false: "loses its connection to"}[connected]
			r.tell(max(r.now(), 0), c.name, "%s server %d", what, c.Server()+1).Routine = true
		}
		if c.puller != nil {
			c.puller.connectionChanged(connected)
		}
	}})
	if g.consumer != nil {
		g.consumer.idleSince = g.Start
		w := &worker{client: c, draws: draws}
		g.consumer.workers = append(g.consumer.workers, w)
		r.at(g.Start, w.launch)
		return
	}

	// Without an offset, faults at round times would always meet the same step of a request.
	spread := min(g.Every, 100*time.Millisecond, r.q.Duration-g.Start)
	s := &sender{client: c, due: g.Start + time.Duration(draws.Below(int(spread))), waitingSince: never}
	estimate := r.q.SyncTime + 2*(r.q.Latency+r.q.ClientLatency)
	s.latencies = [2]time.Duration{estimate, estimate}
	r.sending++
	r.at(s.aim(), s.next)
}

// failed counts an error that the application sees. The timeline shows the first of a series.
func (c *client) failed(cause string) {
	c.g.errors++
	if cause != c.lastError {
		c.r.tell(c.r.now(), c.name, "gets an error: %s", cause).Routine = true
	}
	c.lastError = cause
}

// noteCall records a request that ends now.
func (c *client) noteCall(began time.Duration, what string, failed bool) {
	c.r.answer.Calls = append(c.r.answer.Calls, question.Call{Client: c.name, What: what, From: began, To: c.r.now(), Failed: failed})
}

// sender is a publisher, or a writer or reader of keys. It has one request at a time.
type sender struct {
	*client
	sent int
	// due is the regular time of its current request, and sentAt the actual one, which is earlier if the request is to meet a fault.
	due, sentAt time.Duration
	// waitingSince is when it sent the first request after its last success.
	waitingSince time.Duration
	// latencies are those of its last two successes. aimedAt is the time of the last fault for which it has timed a request.
	latencies [2]time.Duration
	aimedAt   time.Duration
	// extraBytes counts the payloads that it has sent beyond its regular requests.
	extraBytes int
}

// operation is a request, and what to do with its answer. take returns the error that the application sees, or "".
type operation struct {
	scenario.Request
	take func(*scenario.Answer) string
}

func (s *sender) next() {
	r, g := s.r, s.g
	s.waitingSince = min(s.waitingSince, r.now())
	key := s.sent % g.Keys
	s.sent++
	s.sentAt = r.now()
	if g.Writes() {
		s.attempt(s.publish(key), g.Retries)
	} else {
		s.attempt(s.get(key), g.Retries)
	}
}

func (s *sender) attempt(op operation, retries int) {
	r, g, began := s.r, s.g, s.r.now()
	r.calling++
	s.request(op, func(cause string) {
		r.calling--
		s.noteCall(began, fmt.Sprintf("%s %d: %s", g.Kind, s.sent, cmp.Or(cause, "done")), cause != "")
		if cause == "" {
			r.noteStall(g, s.name, s.waitingSince)
			g.latencies = append(g.latencies, r.now()-began)
			s.latencies = [2]time.Duration{s.latencies[1], r.now() - began}
			s.waitingSince, s.lastError = never, ""
			s.scheduleNext()
			return
		}

		s.failed(cause)
		switch {
		case retries == 0:
			g.givenUp++
			s.scheduleNext()
		case r.now()+g.RetryWait < r.q.Duration:
			r.after(g.RetryWait, func() { s.attempt(op, retries-1) })
		default:
			s.stop()
		}
	})
}

// scheduleNext keeps the pace, but does not make up for the requests that a stall has prevented.
func (s *sender) scheduleNext() {
	// Each fault after the last regular request gets one more request to meet. An early request that fails is an extra one too.
	failedEarly := s.waitingSince != never && s.sentAt < s.due
	if failedEarly || s.due >= s.r.q.Duration {
		s.extraBytes += s.g.Size
	}
	if failedEarly {
		s.due = s.sentAt // Otherwise the stall would include a longer pause than the client ever makes.
	}
	s.due = max(s.due+s.g.Every, s.r.now())
	at := s.aim()
	if at >= s.r.q.Duration || s.sent == s.g.Messages {
		s.stop()
		return
	}
	s.r.at(at, s.next)
}

func (s *sender) stop() {
	if s.sent < s.g.Messages {
		s.r.note("%s had no time for all its %d messages; raise duration", s.r.q.ClientName(s.g.index), s.g.Messages)
	}
	if s.waitingSince != never {
		s.g.endedStalled = true
		remedy := raiseDuration
		if s.sent == s.g.Messages && s.r.now()+s.g.RetryWait < s.r.q.Duration {
			remedy = "raise messages or retries" // It had time left, but nothing to send.
		}
		s.r.noteOpenStall(s.g, s.name, s.waitingSince, remedy)
		for _, g := range s.g.stream.consumers {
			s.r.noteStarved(g, remedy)
		}
	}
	s.r.sending--
}

// request makes one call of the client library. As in nats.go, a call whose connection is lost waits for its timeout, and one that is made
// without a connection is sent after the reconnect, even if it has timed out by then.
func (s *sender) request(op operation, done func(cause string)) {
	ended, silence := false, "timeout"
	end := func(cause string) {
		if !ended {
			ended = true
			done(cause)
		}
	}
	s.r.after(s.g.Timeout, func() { end(silence) })

	// The checker of answers waits for its own time, however impatient the application is.
	op.Wait = max(int64(s.g.Timeout), scenario.AnswerMax)
	var send func(retries int)
	send = func(retries int) {
		if ended {
			return
		}
		s.Once(op.Request, func(a *scenario.Answer) {
			switch {
			case a == nil && s.Connection() == 0:
				silence = "timeout of a request on the lost connection"
			case a == nil || ended:
			case a.Status == response.NoResponders && s.g.Writes() && retries > 0:
				s.r.after(hiddenRetryWait, func() { send(retries - 1) })
			default:
				end(op.take(a))
			}
		})
	}
	send(hiddenRetries)
}

func (s *sender) publish(key int) operation {
	r, st := s.r, s.g.stream
	m := &message{from: s.client, number: s.sent, key: key, sent: r.now(), due: s.waitingSince}
	body := fmt.Appendf(nil, "message %d ", len(r.messages))
	request := scenario.Request{Subject: st.Subject(key), Body: append(body, bytes.Repeat([]byte("."), s.g.Size-len(body))...)}
	if s.g.MsgID {
		request.Header = fmt.Appendf(nil, "NATS/1.0\r\nNats-Msg-Id: %d\r\n\r\n", len(r.messages))
	}
	r.messages = append(r.messages, m)
	for _, g := range st.consumers {
		g.consumer.wantedSince = min(g.consumer.wantedSince, r.now())
	}

	return operation{request, func(a *scenario.Answer) string {
		var ack response.Result
		if a.Status != 0 || json.Unmarshal(a.Payload, &ack) != nil {
			return statusText(a)
		}
		if ack.Error != nil {
			return ack.Error.Description
		}
		m.seq, m.acked = ack.Seq, r.now()
		if old := st.newest[key]; old == nil || m.seq > old.seq || m.sent > old.acked {
			st.newest[key] = m
		}
		return ""
	}}
}

func (s *sender) get(key int) operation {
	const notFound = 404
	st := s.g.stream
	newest := st.newest[key]
	return operation{scenario.Request{Subject: "$JS.API.DIRECT.GET." + st.StreamName() + "." + st.Subject(key)}, func(a *scenario.Answer) string {
		if a.Status != 0 && a.Status != notFound {
			return statusText(a)
		}
		if newest == nil {
			return ""
		}

		// A lost write leaves its sequence to a later one, so a lower sequence alone does not make a value old.
		seq, _ := strconv.ParseUint(response.LastField(a.Header, "Nats-Sequence"), 10, 64) // 0 if there is no value
		value := s.r.messageOf(a.Payload)
		older := value != nil && seq < newest.seq && value.sent < newest.acked
		if older || value == nil && !st.mayHaveExpired(newest, s.r.now()) {
			s.g.oldReads++
		}
		return ""
	}}
}

// statusText describes an answer that has only a status.
func statusText(a *scenario.Answer) string {
	line, _, _ := strings.Cut(strings.TrimPrefix(string(a.Header), "NATS/1.0 "), "\r\n")
	if line == "503" {
		return "no responders"
	}
	return line
}
