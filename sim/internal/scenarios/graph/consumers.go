package graph

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// consumersMax bounds the consumers that an owner has at a time.
const consumersMax = 3

// living returns the consumers that the owner has not deleted.
func (s *stream) living() []*consumer {
	return slices.DeleteFunc(slices.Clone(s.consumers), func(c *consumer) bool { return !c.current() })
}

func (o *owner) addConsumer(r *keyed.Rand, done func()) {
	s := o.stream
	if len(s.living()) >= consumersMax || o.doubtAt != 0 {
		done()
		return
	}
	o.graph.consumers++
	c := &consumer{
		period: requested(o.client.Now()), name: fmt.Sprint("c", o.graph.consumers), acked: map[*message]bool{}, withheld: map[uint64]string{},
	}
	o.putConsumer(c, o.drawConsumer(r, c.name), func() {
		if len(c.configs) > 0 {
			c.begun = o.client.Now()
			s.consumers = append(s.consumers, c)
		}
		done()
	})
}

// withConsumer calls f with one of the living consumers. Without one it adds one instead.
func (o *owner) withConsumer(r *keyed.Rand, done func(), f func(*consumer)) {
	if living := o.stream.living(); len(living) > 0 {
		f(keyed.Pick(r, living...))
		return
	}
	o.addConsumer(r, done)
}

func (o *owner) updateConsumer(r *keyed.Rand, done func()) {
	o.withConsumer(r, done, func(c *consumer) {
		d := &draft{owner: o, r: r, config: clone(c.config)}
		d.change(consumerFields(), append(drawFields(r, consumerFieldNames), keyed.Pick(r, "filter_subject", "max_deliver", "description")))
		o.putConsumer(c, d.config, done)
	})
}

// putConsumer creates or updates a consumer, and records the configuration if it is accepted.
func (o *owner) putConsumer(c *consumer, config object, done func()) {
	v := convert[consumerVersion](config)
	v.period = requested(o.client.Now())
	if len(c.configs) > 0 && c.configs[len(c.configs)-1].DeliverSubject != v.DeliverSubject {
		// A new deliver subject gets all pending messages at once, whatever their delays.
		maps.DeleteFunc(c.withheld, func(_ uint64, why string) bool { return why == longNak })
	}
	o.change("CONSUMER.DURABLE.CREATE."+o.name+"."+c.name, object{"stream_name": o.name, "config": config}, func(refusal *response.Error) {
		if refusal == nil {
			v.begun = o.client.Now()
			if len(c.configs) > 0 {
				c.configs[len(c.configs)-1].ended = v.begun
			}
			c.config = config
			c.configs = append(c.configs, v)
		} else if o.doubtAt != 0 && len(c.configs) > 0 {
			c.unknown = true // the reason may not have held for an earlier attempt
		}
		done()
	})
}

func (o *owner) deleteConsumer(r *keyed.Rand, done func()) {
	o.withConsumer(r, done, func(c *consumer) {
		c.mayEnd = o.client.Now()
		o.change("CONSUMER.DELETE."+o.name+"."+c.name, nil, func(*response.Error) { done() })
	})
}

// delivery is a message that a consumer has delivered.
type delivery struct {
	// message is nil for markers and schedules.
	message *message
	seq     uint64
	reply   string
}

func (o *owner) fetch(r *keyed.Rand, done func()) {
	if living := o.stream.living(); len(living) > 0 {
		o.fetchFrom(keyed.Pick(r, living...), r, done)
		return
	}
	o.publish(r, done)
}

// pushTime is how long an owner listens to a push consumer.
const pushTime = 100 * time.Millisecond

// fetchFrom takes some messages from a consumer and then answers them.
func (o *owner) fetchFrom(c *consumer, r *keyed.Rand, done func()) {
	c.asked = true
	var got []delivery
	listening := true
	receive := func(a *answer) {
		meta, ok := response.ParseDelivery(a.Reply)
		if !ok || !listening {
			return
		}
		d := delivery{seq: meta.StreamSeq, reply: string(a.Reply)}
		if id, err := strconv.Atoi(string(a.Payload)); err == nil {
			d.message = o.graph.messages[id]
		}
		o.checkNotWithheld(c, d.seq)
		got = append(slices.DeleteFunc(got, func(earlier delivery) bool { return earlier.seq == d.seq }), d)
	}
	answerAll := func() {
		listening = false
		var replies []func(func())
		for _, d := range got {
			replies = append(replies, func(done func()) { o.answer(c, d, r, done) })
		}
		scenario.Together(replies, done)
	}
	config := c.configs[len(c.configs)-1]
	if config.DeliverSubject == "" {
		pull := scenario.Pull{Consumer: o.name + "." + c.name, Inbox: "_G.g", Batch: r.Between(1, 5), Each: receive}
		if len(config.Groups) > 0 {
			pull.Members = fmt.Sprintf(`,"group":%q`, config.Groups[0])
		}
		o.client.Pull(pull, func(*answer) { answerAll() })
		return
	}
	o.client.WhenReady(func() {
		sid := fmt.Sprint(c.name, "-", o.client.Now())
		group, _ := c.config["deliver_group"].(string)
		o.client.QueueSubscribe(sid, config.DeliverSubject, group, receive)
		o.client.Flush(func() {
			o.client.At(o.client.Now()+int64(pushTime), func() {
				o.client.Unsubscribe(sid, 0)
				answerAll()
			})
		})
	})
}

// checkNotWithheld checks that a confirmed answer still counts, whatever has been changed, moved or restored since.
func (o *owner) checkNotWithheld(c *consumer, seq uint64) {
	s := o.stream
	if why := c.withheld[seq]; why != "" && !s.wasMirror() && !s.mayHaveForgotten(c) {
		o.graph.report(violated("delivered-again", "consumer %s of %s delivers sequence %d after %s was confirmed", c.name, o.name, seq, why))
	}
}

// defaultAckWait is the shortest ack wait of a consumer that does not wait briefly.
const defaultAckWait = 30 * time.Second

// longNak puts a message off for longer than any run, and than the steps of its clocks.
var longNak = fmt.Sprintf(`-NAK {"delay":%d}`, ages)

// answer acknowledges a delivery, refuses it, or lets it time out.
func (o *owner) answer(c *consumer, d delivery, r *keyed.Rand, done func()) {
	policy := c.configs[0].AckPolicy
	body := keyed.Pick(r, "+ACK", "+ACK", "+ACK", "+TERM", "-NAK", longNak, "")
	if body == "" || policy == "none" || body == longNak && !o.graph.uses(longNaks) {
		done()
		return
	}
	if body[0] == '+' {
		c.acked[d.message] = true
		if policy == "all" {
			c.ackedThrough = max(c.ackedThrough, d.seq)
		}
		if d.message == nil { // with headers_only there is no payload to tell which message it is
			c.ackedThrough = max(c.ackedThrough, d.seq)
		}
	}
	sentAt := o.client.Now()
	o.client.Once(request{Subject: d.reply, Body: []byte(body)}, func(a *answer) {
		// A push consumer may have passed its ack wait, and then repeats the delivery whatever delay comes too late.
		leapt := !o.graph.clocks.TooEarly(sentAt+int64(defaultAckWait), o.client.Now())
		late := c.config["deliver_subject"] != nil && (leapt || slices.ContainsFunc(c.configs, (*consumerVersion).waitsBriefly))
		if a != nil && a.Status == 0 && len(a.Payload) == 0 && (body[0] == '+' || body == longNak && !late) {
			c.withheld[d.seq] = body
		}
		done()
	})
}
