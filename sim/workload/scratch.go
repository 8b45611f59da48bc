package workload

import (
	"fmt"

	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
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
	c.load.tasks.Go(s.story)
}

func (s *scratch) story() {
	for s.life = 1; s.life <= 2; s.life++ {
		s.create()
		s.move()
		s.publish()
		s.info()
		s.listAll()
		s.remove()
	}
	s.client.finished()
}

// abandon ends the operation early. It never returns.
func (s *scratch) abandon() {
	s.client.finished()
	s.client.load.tasks.GiveUp()
}

// ask sends a request to the API. The scratch ends if the outcome is unknown.
func (s *scratch) ask(endpoint, body string) *response.Result {
	return s.askThrough(s.client, "$JS.API."+endpoint, body)
}

// askThrough is like ask for any subject, over the connection of any client, and so through any server.
func (s *scratch) askThrough(other *client, subject, body string) *response.Result {
	var a response.Result
	answered := other.forTasks().Request(scenario.Request{Subject: subject, Body: []byte(body)}).Decode(&a)
	if !answered || a.Error != nil && !a.Error.Definite() {
		s.abandon()
	}
	if a.Error != nil && other != s.client && other.disturbed {
		s.abandon() // a fault has kept the change from the other client's server
	}
	return &a
}

// check reports a wrong answer and ends the scratch, unless ok.
func (s *scratch) check(ok bool, what string, a *response.Result) {
	if !ok {
		s.client.load.wrong("incarnation", "%s, life %d, %d messages sent: %s answered seq %d, state %+v, error %+v",
			s.name, s.life, s.sent, what, a.Seq, a.State, a.Error)
		s.abandon()
	}
}

func (s *scratch) create() {
	s.sent = 0
	a := s.ask("STREAM.CREATE."+s.name, s.config(s.name+".>"))
	if a.Error != nil && a.Error.ErrCode == response.NoPeers {
		s.abandon() // there are not enough servers at the moment
	}
	s.check(a.Error == nil && a.DidCreate && a.State.Messages == 0 && a.State.Last == 0, "create", a)
}

// config is the configuration of the stream with a subject.
func (s *scratch) config(subject string) string {
	replicas := max(s.client.load.plan.Streams[0].Replicas, 1)
	return fmt.Sprintf(`{"name":%q,"subjects":[%q],"storage":"file","allow_direct":true,"num_replicas":%d}`, s.name, subject, replicas)
}

// move changes the stream's subject. Once confirmed, the change must be in effect on every server.
func (s *scratch) move() {
	s.subject = s.name + "-MOVED.x"
	a := s.ask("STREAM.UPDATE."+s.name, s.config(s.subject))
	s.check(a.Error == nil, "update", a)
}

func (s *scratch) publish() {
	l := s.client.load
	for s.sent < s.count {
		// A change confirmed to one client must be visible to all.
		through := l.clients[(s.client.index+1+s.sent)%l.plan.Clients]
		a := s.askThrough(through, s.subject, fmt.Sprintf("%d of life %d", s.sent, s.life))
		s.sent++
		s.check(a.Error == nil && a.Seq == uint64(s.sent), "publish", a)
	}
}

func (s *scratch) info() {
	a := s.ask("STREAM.INFO."+s.name, "")
	s.check(a.Error == nil && a.State.Messages == uint64(s.sent) && a.State.Last == uint64(s.sent), "info", a)
}

// listAll adds a consumer, and expects it and the stream in the listings.
func (s *scratch) listAll() {
	config := fmt.Sprintf(`{"stream_name":%q,"config":{"durable_name":"c%d","ack_policy":"explicit"}}`, s.name, s.life)
	a := s.ask(fmt.Sprintf("CONSUMER.CREATE.%s.c%d", s.name, s.life), config)
	s.check(a.Error == nil, "consumer create", a)

	s.list("CONSUMER."+s.listing()+"."+s.name, "", 1)
	s.listStreams(1)
}

// listing returns the form of listings that the current incarnation uses.
func (s *scratch) listing() string { return [...]string{"LIST", "NAMES"}[s.life%2] }

func (s *scratch) listStreams(total int) {
	s.list("STREAM."+s.listing(), fmt.Sprintf(`{"subject":%q}`, s.subject), total)
}

func (s *scratch) list(call, body string, total int) {
	a := s.ask(call, body)
	s.check(a.Error == nil && a.Total == total, fmt.Sprintf("%s (total %d, want %d)", call, a.Total, total), a)
}

func (s *scratch) remove() {
	a := s.ask("STREAM.DELETE."+s.name, "")
	s.check(a.Error == nil && a.Success, "delete", a)
	s.client.load.world.Invariants.StreamDeleted(s.name)

	a = s.ask("STREAM.INFO."+s.name, "")
	s.check(a.Error != nil && a.Error.ErrCode == streamNotFound, "info after delete", a)
	s.listStreams(0)
}

// streamNotFound is the error code of a stream that does not exist.
const streamNotFound = 10059
