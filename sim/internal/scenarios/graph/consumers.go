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

func (o *owner) addConsumer(r *keyed.Rand) {
	s := o.stream
	if len(s.living()) >= consumersMax || o.doubtAt != 0 {
		return
	}
	o.graph.consumers++
	c := &consumer{
		period: requested(o.client.Now()), name: fmt.Sprint("c", o.graph.consumers), acked: map[*message]bool{}, withheld: map[uint64]string{},
	}
	o.putConsumer(c, o.drawConsumer(r, c.name))
	if len(c.configs) > 0 {
		c.begun = o.client.Now()
		s.consumers = append(s.consumers, c)
	}
}

// pickOrAddConsumer returns one of the living consumers. If there is none, it adds one instead, and returns nil.
func (o *owner) pickOrAddConsumer(r *keyed.Rand) *consumer {
	if living := o.stream.living(); len(living) > 0 {
		return keyed.Pick(r, living...)
	}
	o.addConsumer(r)
	return nil
}

func (o *owner) updateConsumer(r *keyed.Rand) {
	c := o.pickOrAddConsumer(r)
	if c == nil {
		return
	}
	d := &draft{owner: o, r: r, config: clone(c.config)}
	d.change(consumerFields(), append(drawFields(r, consumerFieldNames), keyed.Pick(r, "filter_subject", "max_deliver", "description")))
	o.putConsumer(c, d.config)
}

// putConsumer creates or updates a consumer, and records the configuration if it is accepted.
func (o *owner) putConsumer(c *consumer, config object) {
	v := convert[consumerVersion](config)
	v.period = requested(o.client.Now())
	if len(c.configs) > 0 && c.configs[len(c.configs)-1].DeliverSubject != v.DeliverSubject {
		// A new deliver subject gets all pending messages at once, whatever their delays.
		maps.DeleteFunc(c.withheld, func(_ uint64, why string) bool { return why == longNak })
	}
	refusal := o.change("CONSUMER.DURABLE.CREATE."+o.name+"."+c.name, object{"stream_name": o.name, "config": config})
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
}

func (o *owner) deleteConsumer(r *keyed.Rand) {
	c := o.pickOrAddConsumer(r)
	if c == nil {
		return
	}
	c.mayEnd = o.client.Now()
	o.change("CONSUMER.DELETE."+o.name+"."+c.name, nil)
}

// delivery is a message that a consumer has delivered.
type delivery struct {
	// message is nil for markers and schedules.
	message *message
	seq     uint64
	reply   string
}

func (o *owner) fetch(r *keyed.Rand) {
	if living := o.stream.living(); len(living) > 0 {
		o.fetchFrom(keyed.Pick(r, living...), r)
		return
	}
	o.publish(r)
}

// pushTime is how long an owner listens to a push consumer.
const pushTime = 100 * time.Millisecond

// fetchFrom takes some messages from a consumer and then answers them.
func (o *owner) fetchFrom(c *consumer, r *keyed.Rand) {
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
	o.listen(c, r, receive)
	listening = false

	var replies []func()
	for _, d := range got {
		replies = append(replies, func() { o.answer(c, d, r) })
	}
	o.client.All(replies...)
}

// listen sends one pull request, or subscribes to a push consumer for pushTime.
func (o *owner) listen(c *consumer, r *keyed.Rand, receive func(*answer)) {
	config := c.configs[len(c.configs)-1]
	if config.DeliverSubject == "" {
		pull := scenario.Pull{Consumer: o.name + "." + c.name, Inbox: "_G.g", Batch: r.Between(1, 5), Each: receive}
		if len(config.Groups) > 0 {
			pull.Members = fmt.Sprintf(`,"group":%q`, config.Groups[0])
		}
		o.client.Fetch(pull)
		return
	}

	o.client.Await(o.client.WhenReady)
	sid := fmt.Sprint(c.name, "-", o.client.Now())
	group, _ := c.config["deliver_group"].(string)
	o.client.QueueSubscribe(sid, config.DeliverSubject, group, receive)
	o.client.Await(o.client.Flush)
	o.client.Sleep(pushTime)
	o.client.Unsubscribe(sid, 0)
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
func (o *owner) answer(c *consumer, d delivery, r *keyed.Rand) {
	policy := c.configs[0].AckPolicy
	body := keyed.Pick(r, "+ACK", "+ACK", "+ACK", "+TERM", "-NAK", longNak, "")
	if body == "" || policy == "none" || body == longNak && !o.graph.uses(longNaks) {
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
	a := o.client.Request(request{Subject: d.reply, Body: []byte(body)})

	// A push consumer may have passed its ack wait, and then repeats the delivery whatever delay comes too late.
	leapt := !o.graph.clocks.TooEarly(sentAt+int64(defaultAckWait), o.client.Now())
	late := c.config["deliver_subject"] != nil && (leapt || slices.ContainsFunc(c.configs, (*consumerVersion).waitsBriefly))
	if a != nil && a.Status == 0 && len(a.Payload) == 0 && (body[0] == '+' || body == longNak && !late) {
		c.withheld[d.seq] = body
	}
}
