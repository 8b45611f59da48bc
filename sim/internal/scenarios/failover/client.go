package failover

import (
	"fmt"
	"time"

	"weir/sim/internal/excuse"
	"weir/sim/internal/response"
	"weir/sim/internal/sites"
)

// client is one connection of a round. Once that is lost, the client does nothing more.
type client struct {
	*round
	conn *sites.Client
	// name describes it in findings.
	name string
	// server is the server of the hub through which it reaches the stream, and api its prefix of the JetStream API.
	server int
	api    string
	// leafConnection is the number of the leaf node's connection to the hub, or 0 if the client is not behind it.
	leafConnection int
	// inboxes counts its subscriptions.
	inboxes int
}

func (r *round) connect(server int) *client {
	return &client{round: r, conn: r.Hub.Connect(server), name: "the client of " + r.Hub.World.Name(server), server: server, api: "$JS.API."}
}

func (r *round) connectAsPartner(server int) *client {
	name := "the importing client of " + r.Hub.World.Name(server)
	return &client{round: r, conn: r.Hub.ConnectAs(server, partner), name: name, server: server, api: importedAPI}
}

func (r *round) connectToLeaf() *client {
	c := &client{round: r, conn: r.Edge.Connect(0), api: "$JS.hub.API."}
	c.conn.API(c.api+"STREAM.INFO."+r.stream, "", nil) // the last round may have broken the link
	c.server = r.uplink().Hub
	c.leafConnection = r.uplink().Connections
	c.name = "the client of the leaf node at " + r.Hub.World.Name(c.server)
	return c
}

// gone reports whether the client has lost its connection, or its leaf node has.
func (c *client) gone() bool {
	leafLinkLost := c.leafConnection != 0 && (!c.uplink().Connected() || c.uplink().Connections != c.leafConnection)
	return leafLinkLost || c.conn.Interrupted()
}

// excused reports whether a message to the stream that the client has sent at a time may fail or be lost.
func (c *client) excused(sentAt time.Duration) bool { return c.ofStream.excuses(c.server, sentAt) }

// ackExcused reports whether an ack that the client has sent at a time may be lost. A server keeps the acks of its clients through a pause
// or a partition, even if it was the leader.
func (c *client) ackExcused(sentAt time.Duration) bool {
	return c.excused(sentAt) && (c.gone() || sentAt <= c.ofStream.servers[c.server].acksExcusedUntil)
}

// subscribe returns a new inbox. Its subscription stays, so that it sees whatever comes too late.
func (c *client) subscribe(each func(*sites.Message)) (inbox string) {
	c.inboxes++
	inbox = fmt.Sprintf("%spull.%d", c.conn.Inbox(), c.inboxes)
	c.conn.Subscribe(inbox, "", each)
	return inbox
}

// request is a publish, an ack or a read that is owed one answer.
type request struct {
	client  *client
	service *service
	// what describes it in findings.
	what   string
	sentAt time.Duration
	answer *sites.Message
	// rejected says that the answer is an error.
	rejected bool
	// repeated says that the answer has come a second time.
	repeated bool
	// varies says that the request is a read whose answer names its leader and its time, so that no two leaders answer alike.
	varies bool
}

// ask sends a request to a group. succeeded judges the answer, and reports whether it is no error.
func (c *client) ask(s *service, what, subject string, header, body []byte, succeeded func(*sites.Message) bool) *request {
	q := &request{client: c, service: s, what: what, sentAt: c.Now()}
	c.requests = append(c.requests, q)
	c.conn.RequestWithHeader(subject, header, body, func(m *sites.Message) {
		switch {
		case q.answer == nil:
			q.answer = m
			q.rejected = response.Status(m.Header) != 0 || !succeeded(m)
		case q.repeatsAfterRestart(m, succeeded):
			q.repeated = true
			c.trace.CountExcuse(excuse.AnswerRepeated)
		default:
			c.Fail("answered-twice", "%s has got %q for %s, after %q", c.name, m, what, q.answer)
		}
	})
	return q
}

// repeatsAfterRestart reports whether a message is the first repetition of the answer, and the client's server has restarted since the
// request. Only the earlier process knew that it had to drop the late answer of a former leader.
func (q *request) repeatsAfterRestart(m *sites.Message, succeeded func(*sites.Message) bool) bool {
	c := q.client
	restarted := c.Hub.StartedAt(c.server) > int64(q.sentAt)
	if !restarted || q.repeated {
		return false
	}
	// An answer that cannot equal the first must be right by itself.
	return m.String() == q.answer.String() || q.varies && succeeded(m)
}

// checkDeadline reports whether the request has ended, with an answer or without.
func (q *request) checkDeadline() (ended bool) {
	c := q.client
	switch {
	case q.answer != nil && !q.rejected:
		return true
	case q.answer == nil && !q.service.overdue(c.server, q.sentAt):
		return false
	case q.service.excuses(c.server, q.sentAt):
	case q.rejected:
		c.Fail(failed, "%s has got %q for %s, which it sent at %v", c.name, q.answer, q.what, q.sentAt)
	default:
		c.Fail(unanswered, "%s has no answer to %s, which it sent at %v, %v after the election", c.name, q.what, q.sentAt, answerBound)
	}
	return true
}

// ignore is the handler of an answer that is not judged.
func ignore(*sites.Message) {}
