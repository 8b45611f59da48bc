package failover

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
	"weir/sim/internal/sites"
)

// publish is one message of a publisher.
type publish struct {
	client *client
	// number is its index in round.publishes, with which its payload begins.
	number  int
	payload []byte
	sentAt  time.Duration
	// ackedSeq is the sequence in its PubAck, and storedSeq where the stream has it at the end. Either may be 0.
	ackedSeq, storedSeq uint64
	// refused says that its answer has promised that it is not stored.
	refused bool
}

func (p *publish) String() string { return fmt.Sprintf("publish %d of %s", p.number, p.client.name) }

// publisher sends bursts of messages without waiting for their PubAcks.
type publisher struct {
	*client
	nextAt time.Duration
	// awaited are its requests that have no answer yet.
	awaited []*request
}

// pipelineDepth is the number of unanswered publishes at which a publisher waits.
const pipelineDepth = 24

func (p *publisher) act() {
	if p.gone() || p.Now() < p.nextAt {
		return
	}
	p.nextAt = p.Now() + p.millis(5, 60)
	p.awaited = slices.DeleteFunc(p.awaited, func(q *request) bool { return q.answer != nil })
	if len(p.awaited) >= pipelineDepth {
		return
	}

	for range p.rand.Between(1, 4) {
		if q := p.publish(p.drawSubject(), p.rand.Chance(700)); q != nil {
			p.awaited = append(p.awaited, q)
		}
	}
}

// drawSubject gives each consumer its share of the messages. The rest are for no consumer.
func (p *publisher) drawSubject() string {
	c := keyed.Pick(p.rand, p.consumers...)
	if p.rand.Chance(c.supplyPerMille) {
		return p.subject(c.name)
	}
	return p.subject("unread")
}

// publish sends a message, with a Nats-Msg-Id or without. It returns the request if the message has a reply subject.
func (c *client) publish(subject string, withReply bool) *request {
	p := &publish{client: c, number: len(c.publishes), sentAt: c.Now()}
	p.payload = fmt.Appendf(nil, "%d %s", p.number, strings.Repeat("x", c.rand.Below(100)))
	c.publishes = append(c.publishes, p)

	var header []byte
	if c.rand.Chance(300) {
		header = fmt.Appendf(nil, "NATS/1.0\r\nNats-Msg-Id: %d\r\n\r\n", p.number)
	}
	if !withReply {
		c.conn.PublishWithHeader(subject, header, p.payload)
		return nil
	}
	return c.ask(c.ofStream, fmt.Sprint("publish ", p.number), subject, header, p.payload, p.takeAck)
}

// takeAck records a PubAck, and reports whether it is no error.
func (p *publish) takeAck(m *sites.Message) bool {
	var ack struct {
		response.Result
		Duplicate bool `json:"duplicate"`
	}
	if json.Unmarshal(m.Payload, &ack) != nil || ack.Error != nil {
		p.refused = ack.Error.NotStored()
		return false
	}

	r := p.client.round
	if ack.Duplicate {
		r.Fail("stored-twice", "%v is answered as a duplicate, so only its Nats-Msg-Id has kept it from being stored twice", p)
	}
	p.ackedSeq = ack.Seq
	if r.newestStored == nil || ack.Seq > r.newestStored.ackedSeq {
		r.newestStored = p
	}
	return true
}

// judgeStream reads the whole stream, and compares it with what the clients have sent and were told.
func (r *round) judgeStream(inspector *client) {
	newestOf := map[*client]*publish{}
	for _, m := range inspector.readStream() {
		d, _ := response.ParseDelivery([]byte(m.Reply))
		p := r.publishOf(m.Payload)
		if p == nil {
			if m.Subject != r.subject(restarted) && m.Subject != r.subject(filler) {
				r.Fail("invented", "%s holds %q at %d, which nobody has published", r.stream, m.Payload, d.StreamSeq)
			}
			continue
		}

		switch earlier := newestOf[p.client]; {
		case p.storedSeq != 0:
			r.Fail("stored-twice", "%v is stored at %d and at %d", p, p.storedSeq, d.StreamSeq)
		case earlier != nil && earlier.number > p.number:
			r.Fail("publish-overtaken", "%v is stored at %d, behind publish %d at %d", p, d.StreamSeq, earlier.number, earlier.storedSeq)
		}
		p.storedSeq = d.StreamSeq
		newestOf[p.client] = p
		r.judgeJob(m.Subject, d.StreamSeq)
	}

	for _, p := range r.publishes {
		switch {
		case r.Failed():
		case p.ackedSeq != 0 && p.ackedSeq != p.storedSeq:
			r.Fail("acknowledged-lost", "%v was acknowledged with sequence %d, and is stored at %d", p, p.ackedSeq, p.storedSeq)
		case p.refused && p.storedSeq != 0:
			r.Fail("pipeline-refused-stored", "%v was refused as not stored, and is stored at %d", p, p.storedSeq)
		case p.storedSeq == 0 && !p.client.excused(p.sentAt):
			r.Fail(publishLost, "%v, sent at %v, is not stored", p, p.sentAt)
		}
	}
}

// publishOf returns the publish that has a payload, or nil.
func (r *round) publishOf(payload []byte) *publish {
	var number uint
	if _, err := fmt.Sscan(string(payload), &number); err != nil || number >= uint(len(r.publishes)) {
		return nil
	}
	if p := r.publishes[number]; bytes.Equal(p.payload, payload) {
		return p
	}
	return nil
}

// readStream returns all messages of the stream, in order.
func (c *client) readStream() (messages []*sites.Message) {
	var info struct {
		Pending int `json:"num_pending"`
	}
	config := fmt.Sprintf(`{"stream_name":%q,"config":{"durable_name":"all","ack_policy":"none"}}`, c.stream)
	c.conn.API(c.api+"CONSUMER.CREATE."+c.stream+".all", config, &info)

	inbox := c.subscribe(func(m *sites.Message) {
		if m.Reply != "" {
			messages = append(messages, m)
		}
	})
	c.conn.PublishRequest(c.api+"CONSUMER.MSG.NEXT."+c.stream+".all", inbox, fmt.Append(nil, info.Pending))
	c.Expect("the content of the stream", func() bool { return len(messages) >= info.Pending })
	return messages
}
