package features

import (
	"encoding/json"
	"slices"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// A reader that starts over hides what was wrong with its consumer. So some ordered consumers are only read now and then, and stay behind
// while messages are removed and leaders change. In the end each has to count exactly what is left for it. None that was deleted is back,
// none that the log has is gone, and those that the readers have abandoned end by themselves.

// abandonedWithin is how long abandoned consumers may stay. Each new leader starts their inactive threshold again.
const abandonedWithin = 60 * second

// idleConsumer is an ordered pull consumer that never becomes inactive.
type idleConsumer struct {
	name string
	selection
	// created, deleted and replicated are set by confirmations. deleting is set by the request.
	created, replicated, deleting, deleted bool
	// skipsOld is set for the deliver policy new.
	skipsOld bool
}

func (c *idleConsumer) path() string { return readersStream + "." + c.name }

func (s *readers) addIdle(client scenario.Client, r *keyed.Rand) {
	c := &idleConsumer{name: s.newName(), selection: selection{filtered: r.Chance(300), newest: r.Chance(500)}}
	s.idle = append(s.idle, c)
	config := c.config(0)
	config["inactive_threshold"] = 1000 * time.Hour

	// The clients of these two could not start over, so a cluster has to put them into its log.
	needsLog := false
	switch r.Below(6) {
	case 0:
		delete(config, "num_replicas")
		needsLog = true
	case 1:
		delete(config, "opt_start_seq")
		config["deliver_policy"], c.skipsOld = "new", true
		needsLog = !slices.ContainsFunc(s.plan.Faults, func(f plan.Fault) bool { return f.Kind == plan.FaultNoSpace })
	}

	client.Once(apiRequest("CONSUMER.CREATE."+c.path(), object{"stream_name": readersStream, "config": config}), func(a *scenario.Answer) {
		_, c.created = succeeded(a)
		c.replicated = c.created && needsLog
	})
}

// touchIdle deletes an idle consumer, hands it over to the log, or reads a little.
func (s *readers) touchIdle(client scenario.Client, r *keyed.Rand) {
	if len(s.idle) == 0 {
		return
	}
	c := s.idle[max(len(s.idle)-1-r.Exp(2), 0)] // the young ones are about to be recorded
	if !c.created || c.deleting {
		return
	}

	switch r.Below(5) {
	case 0:
		c.deleting = true
		client.Once(apiRequest("CONSUMER.DELETE."+c.path(), nil), func(a *scenario.Answer) { _, c.deleted = succeeded(a) })
	case 1:
		client.Once(apiRequest("CONSUMER.PAUSE."+c.path(), nil), func(a *scenario.Answer) {
			_, ok := succeeded(a)
			c.replicated = c.replicated || ok
		})
	default:
		client.Pull(scenario.Pull{Consumer: c.path(), Inbox: "_R.i", Batch: 1, Each: func(m *scenario.Answer) {
			if d, ok := response.ParseDelivery(m.Reply); ok {
				s.note(d.StreamSeq, m.Payload)
			}
		}}, func(*scenario.Answer) {})
	}
}

// listedConsumer is an element of the answer to CONSUMER.LIST.
type listedConsumer struct {
	Name      string           `json:"name"`
	Delivered response.SeqPair `json:"delivered"`
	Pending   int              `json:"num_pending"`
}

func (s *readers) listConsumers(done func([]listedConsumer)) {
	s.client.Ask(apiRequest("CONSUMER.LIST."+readersStream, nil), func(a *scenario.Answer) {
		var list struct {
			Consumers []listedConsumer `json:"consumers"`
		}
		if refused(a) || json.Unmarshal(a.Payload, &list) != nil {
			s.retry(func() { s.listConsumers(done) })
			return
		}
		done(list.Consumers)
	})
}

// auditIdle compares the idle consumers with the messages that have just been read.
func (s *readers) auditIdle(stored []storedKey) {
	// The list need not show what is confirmed after it was asked for.
	confirmed := make([]idleConsumer, len(s.idle))
	for i, c := range s.idle {
		confirmed[i] = *c
	}

	s.listConsumers(func(listed []listedConsumer) {
		s.call(apiRequest("STREAM.INFO."+readersStream, nil), 0, func(info *reply) {
			// A publish or purge that had no answer may have taken effect since.
			unchanged := len(stored) > 0 && info.State.Messages == uint64(len(stored)) && info.State.Last == stored[len(stored)-1].seq
			if !unchanged {
				s.retry(func() { s.readStored(s.auditIdle) })
				return
			}

			for _, c := range confirmed {
				s.judgeIdle(c, listed, stored)
			}
			s.awaitNoConsumers(s.client.Now() + abandonedWithin)
		})
	})
}

func (s *readers) judgeIdle(c idleConsumer, listed []listedConsumer, stored []storedKey) {
	at := slices.IndexFunc(listed, func(l listedConsumer) bool { return l.Name == c.name })
	if at < 0 {
		// A single server ends its memory consumers when it restarts.
		s.expect(!c.replicated || c.deleting || scenario.SingleServer(s.plan), "reader-vanished",
			"consumer %s had to be in the log, and is gone", c.name)
		return
	}
	info := listed[at]
	s.expect(!c.deleted, "reader-revived", "consumer %s was deleted, and is listed", c.name)

	least, most := 0, 0
	for _, m := range stored {
		if m.seq <= info.Delivered.Stream || !c.matches(m.subject) {
			continue
		}
		most++
		if m.newest || !c.newest || c.skipsOld {
			least++
		}
	}
	s.expect(least <= info.Pending && info.Pending <= most, "reader-miscounted", "consumer %s counts %d messages after sequence %d, not %d to %d",
		c.name, info.Pending, info.Delivered.Stream, least, most)
}

// awaitNoConsumers deletes the idle consumers, and waits for the others to end.
func (s *readers) awaitNoConsumers(deadline int64) {
	s.listConsumers(func(listed []listedConsumer) {
		for _, c := range s.idle {
			if slices.ContainsFunc(listed, func(l listedConsumer) bool { return l.Name == c.name }) {
				s.client.Once(apiRequest("CONSUMER.DELETE."+c.path(), nil), func(*scenario.Answer) {})
			}
		}

		s.call(apiRequest("STREAM.INFO."+readersStream, nil), 0, func(info *reply) {
			none := len(listed) == 0 && info.State.Consumers == 0
			if !none && s.client.Now() < deadline {
				s.poll(func() { s.awaitNoConsumers(deadline) })
				return
			}
			s.expect(none, "reader-left-behind", "the stream counts %d consumers long after its last reader, and lists %v", info.State.Consumers, listed)
			s.finished = true
		})
	})
}
