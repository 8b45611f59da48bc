package features

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"weir/model/jsapi"
	"weir/sim/internal/excuse"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/spec/oracle"
)

// modelConsumer is a pull consumer of the stream of a SingleClient.
type modelConsumer struct {
	name   string
	config map[string]any // as last requested
	model  *oracle.Consumer
	// fixed forbids further updates: an earlier one may still arrive.
	fixed bool
	// open are the deliveries that have no ack yet.
	open []handoff
	// askedAt is when the last fetch that was compared began.
	askedAt int64
}

// handoff is a delivery as the client saw it.
type handoff struct {
	oracle.Handoff
	reply string
}

// shutdown is the status of a request for messages that a server has ended because it shuts down.
const shutdown = 409

// modelConsumersMax bounds the consumers of a single client that are in use at a time.
const modelConsumersMax = 3

// consume executes a step that is about consumers.
func (s *SingleClient) consume(kind string, r *keyed.Rand) {
	if kind == plan.StepConsumer && (len(s.consumers) == 0 || len(s.consumers) < modelConsumersMax && r.Chance(500)) {
		s.createConsumer(r)
		return
	}
	if len(s.consumers) == 0 {
		s.proceed()
		return
	}
	c := keyed.Pick(r, s.consumers...)
	switch kind {
	case plan.StepConsumer:
		s.updateConsumer(c, r)
	case plan.StepFetch:
		s.fetch(c, r.Between(1, 6))
	default:
		s.acknowledge(c, r)
	}
}

// filters draws what a consumer wants.
func (s *SingleClient) filters(r *keyed.Rand, config map[string]any) {
	name := s.spec.Name
	delete(config, "filter_subject")
	delete(config, "filter_subjects")
	switch r.Below(4) {
	case 0:
		config["filter_subject"] = name + "." + keyed.Pick(r, "a", "b", "c", "*")
	case 1:
		config["filter_subjects"] = []string{name + ".a", name + "." + keyed.Pick(r, "b", "c")}
	}
}

func (s *SingleClient) createConsumer(r *keyed.Rand) {
	s.ids++
	c := &modelConsumer{name: fmt.Sprintf("c%d", s.ids)}
	c.config = map[string]any{
		"durable_name": c.name, "ack_policy": keyed.Pick(r, "explicit", "explicit", "all", "none"), "ack_wait": never,
		"deliver_policy": keyed.Pick(r, "all", "all", "all", "last", "new", "by_start_sequence", "last_per_subject"),
		"max_deliver":    -1, "max_ack_pending": r.Between(2, 12),
	}
	s.filters(r, c.config)
	switch c.config["deliver_policy"] {
	case "by_start_sequence":
		c.config["opt_start_seq"] = r.Between(1, int(s.model.Last)+1)
	case "last_per_subject":
		delete(c.config, "filter_subjects")
		c.config["filter_subject"] = s.spec.Name + "." + keyed.Pick(r, "a", "*")
	}
	if c.config["ack_policy"] == "none" {
		delete(c.config, "max_ack_pending")
	}
	if c.config["ack_policy"] == "none" && !s.plan.Undisturbed() {
		c.config["max_deliver"] = 1 // the model cannot foresee which deliveries a new leader would repeat
	}
	if c.config["ack_policy"] == "explicit" && !s.plan.Undisturbed() {
		// A new leader settles the credit of the former one, which the model cannot foresee. So few attempts rule credit out.
		c.config["max_deliver"] = 2
	}
	s.putConsumer(c, func(config *jsapi.ConsumerConfig, _ *singleClientAnswer) {
		c.model = s.model.AddConsumer(c.name, config)
		s.consumers = append(s.consumers, c)
	})
}

// updateConsumer changes what a consumer wants and how much may be pending.
func (s *SingleClient) updateConsumer(c *modelConsumer, r *keyed.Rand) {
	if c.fixed {
		s.proceed()
		return
	}
	c.config = maps.Clone(c.config)
	c.config["description"] = fmt.Sprintf("step %d", s.step)
	if c.config["deliver_policy"] != "last_per_subject" {
		s.filters(r, c.config)
	}
	if c.config["ack_policy"] != "none" {
		c.config["max_ack_pending"] = r.Between(2, 12)
	}
	s.putConsumer(c, func(config *jsapi.ConsumerConfig, a *singleClientAnswer) {
		if slices.Contains(s.consumers, c) {
			// The messages that a new leader has queued are due, so they end at once if the new filters do not select them.
			if int(a.AckPending) < len(c.model.Pending) && s.mayRepeat(c) {
				c.model.Repeat(0, len(c.model.Pending))
			}
			c.model.UpdateConfig(config)
			return
		}
		// The memory stream was reset by a restart, so the request has created the consumer.
		c.model, c.open = s.model.AddConsumer(c.name, config), nil
		s.consumers = append(s.consumers, c)
	})
}

// putConsumer asks for the consumer's configuration, and compares what the consumer says then.
func (s *SingleClient) putConsumer(c *modelConsumer, apply func(*jsapi.ConsumerConfig, *singleClientAnswer)) {
	body := map[string]any{"stream_name": s.spec.Name, "config": c.config}
	s.api("CONSUMER.DURABLE.CREATE."+s.spec.Name+"."+c.name, body, func(a *singleClientAnswer) {
		config := new(jsapi.ConsumerConfig)
		c.fixed = s.repeated
		switch {
		case a.Error != nil || json.Unmarshal(a.Config, config) != nil:
			s.wrong("solo-consumer", "step %d: %v was answered with %+v", s.step, c.config, a.Error)
		case differing(c.config, a.Config) != "":
			s.wrong("solo-consumer", "step %d: %v was answered with %s", s.step, c.config, a.Config)
		default:
			apply(config, a)
			s.compare(c, a)
		}
		s.proceed()
	})
}

func (s *SingleClient) consumerInfo(c *modelConsumer, done func()) {
	s.api("CONSUMER.INFO."+s.spec.Name+"."+c.name, nil, func(a *singleClientAnswer) {
		if slices.Contains(s.consumers, c) {
			s.compare(c, a)
		}
		done()
	})
}

// compare compares a consumer's info with the model.
func (s *SingleClient) compare(c *modelConsumer, a *singleClientAnswer) {
	m := c.model
	got := fmt.Sprintf("delivered %v, floor %v, ack pending %d, redelivered %d, pending %d, error %d", a.Delivered, a.AckFloor, a.AckPending, a.Redelivered, a.Pending, a.code())
	want := fmt.Sprintf("delivered %v, floor %v, ack pending %d, redelivered %d, pending %d, error %d", m.Delivered, m.Floor, len(m.Pending), m.NumRedelivered(), m.NumPending(), 0)
	if got != want {
		s.wrong("solo-consumer", "step %d: %s says %s, want %s; its configuration is %v", s.step, c.name, got, want, c.config)
	}
}

// forget gives up a consumer whose deliveries may have been lost on their way.
func (s *SingleClient) forget(c *modelConsumer) {
	s.consumers = slices.DeleteFunc(s.consumers, func(other *modelConsumer) bool { return other == c })
}

// fetch asks for messages without waiting, and compares those that come.
func (s *SingleClient) fetch(c *modelConsumer, count int) {
	var got []handoff
	began := s.client.Now()
	s.client.Pull(scenario.Pull{Consumer: s.spec.Name + "." + c.name, Inbox: "_S.s", Batch: count, Each: func(m *scenario.Answer) {
		if meta, ok := response.ParseDelivery(m.Reply); ok {
			got = append(got, handoff{oracle.Handoff{
				Seq: meta.StreamSeq, ConsumerSeq: meta.ConsumerSeq, Deliveries: meta.Count, Pending: meta.Pending,
			}, string(m.Reply)})
		}
	}}, func(last *scenario.Answer) {
		s.fetched(c, count, got, last, s.client.Now()-began)
		s.proceed()
	})
}

// fetched compares the deliveries of a request, whose last message is m; nil when there was none. A fault can lose messages
// between servers without a sign, and then the consumer is not compared any more.
func (s *SingleClient) fetched(c *modelConsumer, count int, got []handoff, m *scenario.Answer, took int64) {
	if m == nil || m.Status == response.NoResponders {
		s.forget(c)
		return
	}
	if s.restarted(); !slices.Contains(s.consumers, c) {
		return
	}
	if s.beginsAtAckFloor(c, got) {
		c.model.Repeat(0, len(c.model.Pending))
	}
	c.askedAt = s.client.Now() - took
	want, _ := c.model.Deliver(modelTime, count, 0)
	same := slices.EqualFunc(got, want, func(a handoff, b oracle.Handoff) bool { return a.Handoff == b })
	if same {
		c.open = append(c.open, got...)
		return
	}
	s.forget(c)

	disturbed := s.client.Disturbed()
	ended := m.Status == shutdown // the server has taken the request back, perhaps with a delivery that it could not send
	slowReads := disturbed || s.plan.Disk.WorkMeanMicros*1000*readsAhead >= recallDelay
	switch {
	case slowReads && mayRecall(s.plan, took) && c.config["ack_policy"] != "none" && onlyGaps(got, want):
		s.client.Excuse(excuse.DeliveryRecalled)
	case disturbed && (ended || s.plan.Machines() > 1):
		s.client.Excuse(excuse.FetchDiffers)
	default:
		s.wrong("solo-fetch", "step %d: %s delivered %+v, want %+v; its configuration is %v", s.step, c.name, got, want, c.config)
	}
}

// beginsAtAckFloor reports whether a fetch shows that a new leader repeats the pending messages of a consumer with the ack policy "all".
// The client cannot tell a failover from a step-down, which repeats nothing, so the model follows the first delivery and predicts the rest.
func (s *SingleClient) beginsAtAckFloor(c *modelConsumer, got []handoff) bool {
	return len(got) > 0 && len(c.model.Pending) > 0 && got[0].Seq == c.model.Pending[0].Seq && s.mayRepeat(c)
}

// mayRepeat reports whether a consumer has the ack policy "all", and may have got a new leader since its last fetch.
func (s *SingleClient) mayRepeat(c *modelConsumer) bool {
	if c.config["ack_policy"] != "all" {
		return false
	}
	if s.spec.Account != "" {
		return !s.plan.Undisturbed() // KeptLeader knows only the global account
	}
	return !s.client.KeptLeader(s.spec.Name, c.askedAt)
}

// recallDelay is how long a server lets a recorded delivery wait for its read, before it takes it back and makes it again.
const recallDelay = 500 * millisecond

// readsAhead is for how many times the mean latency of a healthy disk a read may wait behind other work.
const readsAhead = 50

// mayRecall reports whether a server can have recalled a delivery during a request that took so long.
func mayRecall(p *plan.Plan, took int64) bool {
	for node := range p.Machines() {
		if onItsClock := took + took*p.Drift(node)/1_000_000; onItsClock >= recallDelay {
			return true
		}
	}
	return false
}

// onlyGaps reports whether the deliveries are the wanted ones, except that they skip consumer sequences.
func onlyGaps(got []handoff, want []oracle.Handoff) bool {
	var skipped uint64
	return slices.EqualFunc(got, want, func(h handoff, wanted oracle.Handoff) bool {
		if h.ConsumerSeq < wanted.ConsumerSeq+skipped {
			return false
		}
		skipped = h.ConsumerSeq - wanted.ConsumerSeq
		wanted.ConsumerSeq = h.ConsumerSeq
		return h.Handoff == wanted
	})
}

// acknowledge confirms a delivery, with ack policy all every one before it too.
func (s *SingleClient) acknowledge(c *modelConsumer, r *keyed.Rand) {
	c.open = slices.DeleteFunc(c.open, func(h handoff) bool {
		return !slices.ContainsFunc(c.model.Pending, func(p oracle.Pending) bool { return p.Seq == h.Seq })
	})
	if len(c.open) == 0 {
		s.consumerInfo(c, s.proceed)
		return
	}
	h := keyed.Pick(r, c.open...)
	s.insist(scenario.Request{Subject: h.reply, Body: []byte("+ACK")}, func(m *scenario.Answer) bool {
		if !slices.Contains(s.consumers, c) {
			s.proceed() // the server has forgotten the consumer, so the ack has no responders
			return true
		}
		if m.Status != 0 {
			return false
		}
		c.model.Ack(h.Seq)
		s.consumerInfo(c, s.proceed)
		return true
	})
}
