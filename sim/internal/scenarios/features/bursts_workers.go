package features

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"strings"

	"weir/model/header"
	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// Most rules of delivery need a consumer with a backlog and several waiting requests, and a change that arrives while a delivery is being
// committed. The bursts of this file therefore aim all their requests at one consumer. The oracle judges its state, the server's audit finds
// requests that wait without a reason, and the client checks each request against its limits.

// workers is the part of the client that uses the consumer.
type workers struct {
	*bursts
	// wanted is the configuration that was last asked for, or nil before a new consumer. generation counts the consumers.
	wanted     object
	generation int
	// boundedPerMille is the share of the requests with max_bytes.
	boundedPerMille int
	// last is the newest delivery.
	last response.Delivery
	// pin is the newest pin id. subscriptions counts the inboxes.
	pin           string
	subscriptions int
}

// drawWorkers is drawActions for the kind burstWorkers.
func (b *bursts) drawWorkers(r *keyed.Rand) {
	w := &workers{bursts: b}
	exists := func() bool { return len(b.consumers) > 0 }
	pulls := func() bool { return exists() && w.wanted["deliver_subject"] == nil }
	pushes := func() bool { return exists() && !pulls() }
	optional := func(weight int) int { return weight * keyed.Pick(r, 0, 1, 1, 3) }

	b.actions = []burstAction{
		{perform: b.write, weight: 20, repeats: 12},
		{perform: w.put, weight: 20, repeats: 1, ready: func() bool { return !exists() }},
		{perform: w.pull, weight: 25, repeats: 4, ready: pulls},
		{perform: w.pullAndLeave, weight: optional(6), repeats: 3, ready: pulls},
		{perform: w.removeNext, weight: optional(5), repeats: 1, ready: pulls},
		{perform: w.resubscribe, weight: 10, repeats: 1, ready: pushes},
		{perform: w.answerLate, weight: optional(10), repeats: 6, ready: func() bool { return len(b.open) > 0 }},
		{perform: w.update, weight: optional(6), repeats: 2, ready: exists},
		{perform: w.replace, weight: 2, repeats: 1, ready: exists},
		{perform: w.reset, weight: optional(2), repeats: 1, ready: exists},
		{perform: b.pause, weight: optional(1), repeats: 1, ready: exists},
		{perform: b.deleteMessage, weight: optional(4), repeats: 3},
		{perform: b.purge, weight: optional(2), repeats: 1},
		{perform: w.stepDown, weight: optional(1), repeats: 1, ready: func() bool { return b.spec.Replicas > 1 && !b.client.Steady() }},
		{perform: b.changeLimits, weight: optional(1), repeats: 1},
	}
}

func (w *workers) name() string { return fmt.Sprint("w", w.generation) }

// path is the consumer as the subjects of the API name it.
func (w *workers) path() string { return w.spec.Name + "." + w.name() }

// drawConsumer draws the settings that no update can change, and some of the others.
func (w *workers) drawConsumer(r *keyed.Rand) {
	c := object{"durable_name": w.name(), "ack_policy": "explicit", "ack_wait": w.fewSteps(r), "filter_subjects": w.subjects}
	if w.config["retention"] != "workqueue" {
		c["ack_policy"] = keyed.Pick(r, "explicit", "explicit", "explicit", "all", "none")
		c["deliver_policy"] = keyed.Pick(r, "all", "all", "last_per_subject")
	}
	c["headers_only"] = r.Chance(300)
	c["replay_policy"] = keyed.Pick(r, "original", "instant", "instant", "instant", "instant", "instant")
	switch kind := r.Below(10); {
	case kind < 2:
		c["deliver_subject"] = w.inbox + "push"
		c["idle_heartbeat"], c["flow_control"] = millis(1000), r.Chance(500)
		c["rate_limit_bps"] = keyed.Pick[int64](r, 0, 0, 4_000, 1<<30, math.MaxInt64)
		if r.Chance(300) && w.config["retention"] != "workqueue" {
			c["ack_policy"], c["ack_wait"], c["max_ack_pending"] = "flow_control", 0, 3
		}
	case kind < 7 && c["ack_policy"] == "none": // like an ordered consumer
		delete(c, "durable_name")
		c["name"], c["mem_storage"], c["num_replicas"], c["max_deliver"] = w.name(), true, 1, keyed.Pick(r, -1, 1)
	default:
		c["max_waiting"] = keyed.Pick(r, 0, 0, 3)
	}

	w.wanted = c
	w.boundedPerMille = keyed.Pick(r, 0, 300, 900)
	for range r.Below(6) * r.Below(3) {
		w.changeSetting(r)
	}
}

// changeSetting changes one setting, because an update of several takes only the most thorough of their paths.
func (w *workers) changeSetting(r *keyed.Rand) {
	c := w.wanted
	pushes := c["deliver_subject"] != nil
	switch what := r.Below(12); {
	case what < 2 && pushes:
		w.unsubscribe() // a consumer with a subscriber cannot be redirected
		c["deliver_subject"], c["deliver_group"] = w.inbox+keyed.Pick(r, "push", "other"), keyed.Pick(r, "", "", "group")
	case what < 2:
		c["priority_policy"], c["priority_groups"] = keyed.Pick(r, "overflow", "prioritized", "pinned_client"), []string{"g"}
		delete(c, "priority_timeout")
		if c["priority_policy"] == "pinned_client" {
			c["priority_timeout"] = w.fewSteps(r)
		}
	case what < 4 || c["ack_policy"] == "none" || c["ack_policy"] == "flow_control":
		c["filter_subjects"] = w.subjects[r.Below(len(w.subjects)):]
	case what < 6:
		c["ack_wait"] = keyed.Pick(r, w.fewSteps(r), w.fewSteps(r), millis(100))
	case what < 8:
		c["max_deliver"] = keyed.Pick(r, -1, 1, 1, 2, 3)
	case what < 9 || c["ack_policy"] != "explicit":
		c["max_ack_pending"] = keyed.Pick(r, 1000, 4, 12)
	default:
		options := drawSwitches(r, c)
		if r.Chance(600) {
			options["weir.dead_letter_subject"] = w.subjects[0] + ".dead"
		}
		c["metadata"] = options
	}
}

// put asks for the wanted configuration.
func (w *workers) put(r *keyed.Rand) {
	if w.wanted == nil {
		w.drawConsumer(r)
	}
	name, config := w.name(), w.wanted
	w.api("CONSUMER.CREATE."+w.path(), object{"stream_name": w.spec.Name, "config": config}, func(json.RawMessage) {
		if name == w.name() {
			w.consumers[name] = config
		}
	})
}

func (w *workers) update(r *keyed.Rand) {
	w.wanted = maps.Clone(w.consumers[w.name()])
	if len(w.open) > 0 {
		w.answerLate(r) // the message may be waiting for its dead letter when the update is applied
	}
	w.changeSetting(r)
	w.put(r)
}

// replace deletes the consumer with whatever is under way, and creates another one.
func (w *workers) replace(r *keyed.Rand) {
	w.deleteConsumer(r)
	w.unsubscribe()
	w.generation++
	w.wanted = nil
	w.put(r)
}

func (w *workers) reset(r *keyed.Rand) {
	w.api("CONSUMER.RESET."+w.path(), object{"seq": keyed.Pick(r, 0, w.recentSeq(r))}, nil)
}

func (w *workers) stepDown(*keyed.Rand) { w.api("STREAM.LEADER.STEPDOWN."+w.spec.Name, nil, nil) }

// drawPull draws a request, whose Each checks its limits.
func (w *workers) drawPull(r *keyed.Rand) scenario.Pull {
	p := scenario.Pull{Consumer: w.path(), Inbox: w.inbox, Batch: r.LogBetween(1, 12), ExpiresNanos: millis(r.LogBetween(10, 2000))}
	if r.Chance(w.boundedPerMille) {
		p.MaxBytes = r.LogBetween(100, 1500)
	}
	switch w.wanted["priority_policy"] {
	case "overflow":
		p.Members = fmt.Sprintf(`,"group":"g","min_pending":%d,"min_ack_pending":%d`, keyed.Pick(r, 0, 2, 8), keyed.Pick(r, 0, 0, 4))
	case "prioritized":
		p.Members = fmt.Sprintf(`,"group":"g","priority":%d`, r.Below(3))
	case "pinned_client":
		p.Members = fmt.Sprintf(`,"group":"g","id":%q`, keyed.Pick(r, "", w.pin, w.pin))
	}

	// Such a consumer cannot take back a message that has overtaken the measured ones, and prefers too many bytes to a loss.
	exact := w.wanted["ack_policy"] != "none" || w.wanted["headers_only"] == false
	messages, size := 0, 0
	p.Each = func(a *scenario.Answer) {
		messages++
		size += len(a.Subject) + len(a.Reply) + len(a.Payload)
		if pin := response.Field(a.Header, header.PinID); pin != "" {
			w.pin = pin // the server adds it after it has measured the message
		} else {
			size += len(a.Header)
		}
		if messages > p.Batch || exact && p.MaxBytes > 0 && size > p.MaxBytes {
			w.client.Wrong("pull-limits", "%s sent %d messages with %d bytes for the request %s", p.Consumer, messages, size, p.Request("").Body)
		}
		w.work(r, a)
	}
	return p
}

// work answers a delivery at once, or leaves it to answerLate.
func (w *workers) work(r *keyed.Rand, a *scenario.Answer) {
	w.open = append(w.open, string(a.Reply))
	w.last, _ = response.ParseDelivery(a.Reply)
	if r.Chance(400) {
		w.client.Respond(a, keyed.Pick(r, "+ACK", "+ACK", "-NAK", "+TERM"))
	}
}

// answerLate answers a delivery that may have been answered, repeated or undone since.
func (w *workers) answerLate(r *keyed.Rand) {
	to := w.open[max(len(w.open)-r.LogBetween(1, 20), 0)]
	if tokens := strings.Split(to, "."); r.Chance(150) { // with a stream or consumer sequence that the delivery did not have
		tokens[r.Between(5, 6)] = keyed.Pick(r, "0", "1", "999999")
		to = strings.Join(tokens, ".")
	}
	for range r.Between(1, 2) {
		body := keyed.Pick(r, "+ACK", "-NAK", "-NAK", `-NAK {"delay":200000000}`, "+TERM", "+WPI")
		w.client.Publish(scenario.Request{Subject: to, Body: []byte(body)})
	}
}

// pull sends a request. A worker that gets all its messages often asks again at once, which earns the consumer credit.
func (w *workers) pull(r *keyed.Rand) {
	w.client.Pull(w.drawPull(r), func(last *scenario.Answer) {
		satisfied := last != nil && last.Status == 0
		if satisfied && !w.client.Steady() && r.Chance(700) {
			keyed.Pick(r, w.pull, w.pull, w.pull, w.removeNext)(r)
		}
	})
}

// removeNext removes messages that the leader is about to measure, or to deliver on credit.
func (w *workers) removeNext(r *keyed.Rand) {
	next := int(w.last.StreamSeq) + r.Between(1, 3)
	if r.Chance(600) {
		w.api("STREAM.MSG.DELETE."+w.spec.Name, object{"seq": next, "no_erase": true}, nil)
	} else {
		w.api("STREAM.PURGE."+w.spec.Name, object{"filter": keyed.Pick(r, "", w.subject(r))}, nil)
	}
	w.pull(r)
}

// pullAndLeave sends a request, and unsubscribes without regard to its end.
func (w *workers) pullAndLeave(r *keyed.Rand) {
	p := w.drawPull(r)
	p.Members += keyed.Pick(r, "", `,"no_wait":true`)
	switch r.Below(4) {
	case 0:
		p.ExpiresNanos = 0
	case 1:
		p.Members += fmt.Sprintf(`,"idle_heartbeat":%d`, p.ExpiresNanos/3)
	case 2:
		p.ExpiresNanos = math.MaxInt64
	}

	inbox := fmt.Sprint(w.inbox, "brief", w.subscriptions)
	sid := w.subscribe(r, inbox, "", p.Each)
	w.client.Publish(p.Request(inbox))
	if r.Chance(300) {
		w.client.Unsubscribe(sid, r.Between(1, 2))
	}
	w.client.At(w.client.Now()+millis(r.LogBetween(1, 500)), func() { w.client.Unsubscribe(sid, 0) })
}

// resubscribe replaces the subscriber of a push consumer.
func (w *workers) resubscribe(r *keyed.Rand) {
	w.unsubscribe()
	group, _ := w.wanted["deliver_group"].(string)
	w.pushSID = w.subscribe(r, w.wanted["deliver_subject"].(string), group, func(a *scenario.Answer) { w.work(r, a) })
	w.client.Unsubscribe(w.pushSID, r.Between(1, 40)) // redeliveries would never end
}

func (b *bursts) unsubscribe() { b.client.Unsubscribe(b.pushSID, 0) }

// subscribe passes deliveries to each, and answers flow control. It has no effect without a connection.
func (w *workers) subscribe(r *keyed.Rand, subject, group string, each func(*scenario.Answer)) (sid string) {
	w.subscriptions++
	sid = fmt.Sprint("worker", w.subscriptions)
	if w.client.Connection() == 0 {
		return sid
	}
	w.client.QueueSubscribe(sid, subject, group, func(a *scenario.Answer) {
		switch {
		case a.Status == 0:
			each(a)
		case bytes.HasPrefix(a.Reply, []byte("$JS.FC.")):
			position := fmt.Appendf(nil, "NATS/1.0\r\n%s: %d\r\n%s: %d\r\n\r\n", header.LastConsumer, w.last.ConsumerSeq, header.LastStream, w.last.StreamSeq)
			w.client.Publish(scenario.Request{Subject: string(a.Reply), Header: keyed.Pick(r, position, position, nil)})
		}
	})
	return sid
}
