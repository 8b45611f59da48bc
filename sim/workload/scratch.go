package workload

import (
	"encoding/json"
	"fmt"

	"weir/sim/internal/plan"
	"weir/sim/internal/response"
)

// scratch runs two incarnations of a private stream under one name. The client can predict every answer, and nothing of the first
// incarnation may be visible in the second. An unanswered request could take effect at any later time, so after one the client abandons the
// name.
type scratch struct {
	client  *client
	name    string
	subject string // that messages are published on
	count   int
	life    int
	sent    int
}

func (c *client) scratch(op *plan.Op) {
	c.load.tokens++
	s := &scratch{client: c, name: fmt.Sprintf("SCRATCH%d", c.load.tokens), count: op.N}
	s.create()
}

// ask sends a request and passes the answer to next. The scratch ends if the outcome is unknown.
func (s *scratch) ask(subject, body string, next func(*response.Result)) {
	s.askThrough(s.client, subject, body, next)
}

// askThrough is ask over the connection of another client, and so through another server.
func (s *scratch) askThrough(other *client, subject, body string, next func(*response.Result)) {
	c := s.client
	other.whenReady(func() {
		other.request(request{subject: subject, body: []byte(body)}, func(m *message) {
			var a response.Result
			if m == nil || m.status != 0 || json.Unmarshal(m.payload, &a) != nil || a.Error != nil && !a.Error.Definite() {
				c.finished()
				return
			}
			if a.Error != nil && other != c && other.disturbed {
				c.finished() // a fault has kept the change from the other client's server
				return
			}
			next(&a)
		})
	})
}

// check notes a wrong answer; it reports whether the answer is right.
func (s *scratch) check(ok bool, what string, a *response.Result) bool {
	if ok {
		return true
	}
	l := s.client.load
	l.Wrong = append(l.Wrong, Wrong{Class: "incarnation", At: l.world.Now(), Detail: fmt.Sprintf("%s, life %d, %d messages sent: %s answered seq %d, state %+v, error %+v",
		s.name, s.life, s.sent, what, a.Seq, a.State, a.Error)})
	s.client.finished()
	return false
}

func (s *scratch) create() {
	s.life, s.sent, s.subject = s.life+1, 0, s.name+".x"
	s.ask("$JS.API.STREAM.CREATE."+s.name, s.config(s.name+".>"), func(a *response.Result) {
		if a.Error != nil && a.Error.ErrCode == response.NoPeers {
			s.client.finished() // there are not enough servers at the moment
			return
		}
		if !s.check(a.Error == nil && a.DidCreate && a.State.Messages == 0 && a.State.Last == 0, "create", a) {
			return
		}
		s.move()
	})
}

// config is the configuration of the stream with a subject.
func (s *scratch) config(subject string) string {
	replicas := max(s.client.load.plan.Streams[0].Replicas, 1)
	return fmt.Sprintf(`{"name":%q,"subjects":[%q],"storage":"file","allow_direct":true,"num_replicas":%d}`, s.name, subject, replicas)
}

// move changes the stream's subject. Once confirmed, the change must be in effect on every server.
func (s *scratch) move() {
	s.subject = s.name + "-MOVED.x"
	s.ask("$JS.API.STREAM.UPDATE."+s.name, s.config(s.subject), func(a *response.Result) {
		if s.check(a.Error == nil, "update", a) {
			s.publish()
		}
	})
}

func (s *scratch) publish() {
	if s.sent == s.count {
		s.info()
		return
	}
	// A change confirmed to one client must be visible to all.
	l := s.client.load
	through := l.clients[(s.client.index+1+s.sent)%l.plan.Clients]
	s.askThrough(through, s.subject, fmt.Sprintf("%d of life %d", s.sent, s.life), func(a *response.Result) {
		s.sent++
		if s.check(a.Error == nil && a.Seq == uint64(s.sent), "publish", a) {
			s.publish()
		}
	})
}

func (s *scratch) info() {
	s.ask("$JS.API.STREAM.INFO."+s.name, "", func(a *response.Result) {
		if s.check(a.Error == nil && a.State.Messages == uint64(s.sent) && a.State.Last == uint64(s.sent), "info", a) {
			s.listAll()
		}
	})
}

// listAll adds a consumer, and expects it and the stream in the listings.
func (s *scratch) listAll() {
	config := fmt.Sprintf(`{"stream_name":%q,"config":{"durable_name":"c%d","ack_policy":"explicit"}}`, s.name, s.life)
	s.ask(fmt.Sprintf("$JS.API.CONSUMER.CREATE.%s.c%d", s.name, s.life), config, func(a *response.Result) {
		if s.check(a.Error == nil, "consumer create", a) {
			s.list("CONSUMER."+s.listing()+"."+s.name, "", 1, func() { s.listStreams(1, s.remove) })
		}
	})
}

// listing returns the form of listings that the current incarnation uses.
func (s *scratch) listing() string { return [...]string{"LIST", "NAMES"}[s.life%2] }

func (s *scratch) listStreams(total int, next func()) {
	s.list("STREAM."+s.listing(), fmt.Sprintf(`{"subject":%q}`, s.subject), total, next)
}

func (s *scratch) list(call, body string, total int, next func()) {
	s.ask("$JS.API."+call, body, func(a *response.Result) {
		if s.check(a.Error == nil && a.Total == total, fmt.Sprintf("%s (total %d, want %d)", call, a.Total, total), a) {
			next()
		}
	})
}

func (s *scratch) remove() {
	s.ask("$JS.API.STREAM.DELETE."+s.name, "", func(a *response.Result) {
		if !s.check(a.Error == nil && a.Success, "delete", a) {
			return
		}
		s.client.load.world.Invariants.StreamDeleted(s.name)
		s.ask("$JS.API.STREAM.INFO."+s.name, "", func(a *response.Result) {
			if !s.check(a.Error != nil && a.Error.ErrCode == streamNotFound, "info after delete", a) {
				return
			}
			if s.life == 1 {
				s.listStreams(0, s.create)
			} else {
				s.listStreams(0, s.client.finished)
			}
		})
	})
}

// streamNotFound is the error code of a stream that does not exist.
const streamNotFound = 10059
