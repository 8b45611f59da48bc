package stream

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/header"
	"weir/model/jsapi"
)

func schedulingConfig(change func(*jsapi.StreamConfig)) *jsapi.StreamConfig {
	config := plainConfig()
	config.AllowMsgSchedules, config.AllowRollup, config.AllowMsgTTL = true, true, true
	change(config)
	return config
}

// message returns the publish of an empty message. fields are pairs of a header's name and value.
func message(subject string, fields ...string) command.Command {
	c := command.Command{Kind: command.Publish, Subject: []byte("S." + subject)}
	for i := 0; i < len(fields); i += 2 {
		c.Header = header.Append(c.Header, fields[i], fields[i+1])
	}
	return c
}

func hourly(subject string, fields ...string) command.Command {
	return message(subject, append(fields, header.Schedule, "@every 1h", header.ScheduleTarget, "S.to")...)
}

func (r *ruleRun) publishAll(subjects string) {
	r.t.Helper()
	for subject := range strings.FieldsSeq(subjects) {
		r.do(message(subject))
	}
}

// pass lets time pass, and runs the timers.
func (r *ruleRun) pass(d time.Duration) {
	r.now += d
	for at := r.Deadline(); at != 0 && at <= int64(r.now); at = r.Deadline() {
		r.do(command.Command{Kind: command.Tick})
	}
}

// held returns the last tokens of the stored subjects, in order. It checks that a checkpoint has the same state.
func (r *ruleRun) held() string {
	r.reload()
	var subjects []string
	for seq, ok := r.index.Live().First(); ok; seq, ok = r.index.Live().Next(seq + 1) {
		subjects = append(subjects, strings.TrimPrefix(r.index.Subject(seq), "S."))
	}
	return strings.Join(subjects, " ")
}

// addReader creates the first consumer, which has the ID 1.
func (r *ruleRun) addReader(policy jsapi.AckPolicy) {
	config := jsapi.ConsumerConfig{Durable: "c", AckPolicy: policy, AckWait: time.Minute, MaxDeliver: -1, MaxAckPending: 100}
	r.do(command.PutConsumerArgs{Name: "c", Config: config.AppendJSON(nil)}.Command())
}

func (r *ruleRun) ackFirst() {
	r.do(command.Command{Kind: command.Deliver, Consumer: 1, Count: 1})
	r.do(command.Command{Kind: command.Ack, Consumer: 1, StreamSeq: 1, ConsumerSeq: 1, Deliveries: 1})
}

func (r *ruleRun) update(change func(*jsapi.StreamConfig)) {
	config := r.Config().Clone()
	change(config)
	r.do(command.PutStreamArgs{Version: r.ConfigVersion() + 1, Config: config.AppendJSON(nil)}.Command())
}

func withInterest(c *jsapi.StreamConfig) { c.Retention = jsapi.InterestRetention }
func asWorkQueue(c *jsapi.StreamConfig)  { c.Retention = jsapi.WorkQueueRetention }
func withDefaults(*jsapi.StreamConfig)   {}

func TestPendingSchedulesStayFromVersion17(t *testing.T) {
	withMaxAge := func(c *jsapi.StreamConfig) { c.MaxAge = time.Minute }
	withMaxMsgs := func(c *jsapi.StreamConfig) { c.MaxMsgs = 4 }
	firedByAnother := message("s", header.Scheduler, "S.other", header.ScheduleNext, header.ScheduleNextPurge)

	for _, c := range []struct {
		name          string
		config        func(*jsapi.StreamConfig)
		before, after string
		story         func(r *ruleRun)
	}{
		{"no interest", withInterest, "", "s", func(r *ruleRun) { r.do(hourly("s")) }},
		{"the last consumer is deleted", withInterest, "", "s", func(r *ruleRun) {
			r.addReader(jsapi.AckExplicit)
			r.do(hourly("s"))
			r.publishAll("a b c")
			r.do(command.DeleteConsumerArgs{Name: "c"}.Command())
		}},
		{"a change to interest", withDefaults, "", "s", func(r *ruleRun) {
			r.do(hourly("s"))
			r.publishAll("a")
			r.update(withInterest)
		}},
		{"a reader without acks", withInterest, "", "s", func(r *ruleRun) {
			r.addReader(jsapi.AckNone)
			r.do(hourly("s"))
			r.ackFirst()
		}},
		{"a source", asWorkQueue, "", "s", func(r *ruleRun) {
			r.addReader(jsapi.AckFlowControl)
			r.do(hourly("s"))
			r.publishAll("a")
			r.do(command.Command{Kind: command.AckCopied, Consumer: 1, StreamSeq: 2})
		}},
		{"max_age", withMaxAge, "", "s", func(r *ruleRun) {
			r.do(hourly("s"))
			r.publishAll("a")
			r.pass(time.Minute)
		}},
		{"max_msgs", withMaxMsgs, "b c d e", "s c d e", func(r *ruleRun) {
			r.do(hourly("s"))
			r.publishAll("a b c d e")
		}},
		{"max_bytes", func(c *jsapi.StreamConfig) { c.MaxBytes = 300 }, "b c d e f g h i j", "s f g h i j", func(r *ruleRun) {
			r.do(hourly("s"))
			r.publishAll("a b c d e f g h i j")
		}},
		{"a message that cannot stay beside them is refused", func(c *jsapi.StreamConfig) { c.MaxBytes = 300 }, "large", "s a", func(r *ruleRun) {
			r.do(hourly("s"))
			r.publishAll("a")
			large := message("large")
			large.Payload = make([]byte, 250)
			r.accepts(large)
		}},
		{"max_msgs_per_subject", func(c *jsapi.StreamConfig) { c.MaxMsgsPerSubject = 1 }, "s", "s s", func(r *ruleRun) {
			r.do(hourly("s"))
			r.do(firedByAnother)
			r.do(firedByAnother)
		}},
		{"a lowered limit leaves half to other messages", withDefaults, "u a b c", "s t u b c", func(r *ruleRun) {
			for _, subject := range []string{"s", "t", "u"} {
				r.do(hourly(subject))
			}
			r.publishAll("a b c")
			r.update(withMaxMsgs)
		}},
		{"a third schedule is refused, but not a replacement", withMaxMsgs, "t u s", "t s", func(r *ruleRun) {
			for _, subject := range []string{"s", "t", "u", "s"} {
				r.accepts(hourly(subject))
			}
		}},
		{"a replaced schedule makes room", withMaxMsgs, "b c d s", "b c d s", func(r *ruleRun) {
			r.do(hourly("s"))
			r.publishAll("a b c d")
			r.do(hourly("s"))
		}},

		{"a worker's ack cancels", asWorkQueue, "", "", func(r *ruleRun) {
			r.addReader(jsapi.AckExplicit)
			r.do(hourly("s"))
			r.ackFirst()
		}},
		{"its own TTL ends it", withMaxAge, "", "", func(r *ruleRun) {
			r.do(hourly("s", header.TTL, "5s"))
			r.pass(5 * time.Second)
		}},
		{"a message that nobody reads cancels", withInterest, "", "", func(r *ruleRun) {
			r.do(hourly("s"))
			r.publishAll("s")
		}},
		{"a cancelled schedule ages", withMaxAge, "s", "s", func(r *ruleRun) {
			r.do(hourly("s"))
			r.publishAll("a")
			r.pass(time.Minute)
			r.publishAll("s")
			r.pass(time.Second)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			acrossChange(t, 17, schedulingConfig(c.config), c.before, c.after, func(r *ruleRun) string {
				c.story(r)
				return r.held()
			})
		})
	}
}

func TestMirrorLimitsRemoveSchedules(t *testing.T) {
	config := mirroringConfig()
	config.MaxMsgs = 2
	acrossChange(t, 17, config, "a b", "a b", func(r *ruleRun) string {
		r.do(command.FollowArgs{Incarnation: 5}.Command())
		r.copyNext("S.s", "", header.Schedule, "@every 1h", header.ScheduleTarget, "S.to")
		r.copyNext("S.a", "")
		r.copyNext("S.b", "")
		return r.held()
	})
}

// The runs of schedules and of other messages are longer than a page of the index.
func TestLowerLimitPassesOverLongRunsOfSchedules(t *testing.T) {
	const run = 2500
	type count struct{ schedules, others uint64 }
	acrossChange(t, 17, schedulingConfig(withDefaults), count{run, run + 10}, count{2 * run, run + 5}, func(r *ruleRun) count {
		for i := range 2 * run {
			r.do(hourly(fmt.Sprint("s", i)))
			if (i+1)%run == 0 {
				r.publishAll(strings.Repeat("a ", run))
			}
		}
		r.update(func(c *jsapi.StreamConfig) { c.MaxMsgs = 2*run + 10 })
		schedules := uint64(r.index.Schedules.Len())
		return count{schedules, r.index.Len() - schedules}
	})
}

func TestSealedStreamKeepsAllFromVersion17(t *testing.T) {
	for _, c := range []struct {
		name          string
		config        func(*jsapi.StreamConfig)
		before, after string
		story         func(r *ruleRun)
	}{
		{"a TTL", withDefaults, "a a", "t a a", func(r *ruleRun) { r.pass(time.Minute) }},
		{"a limit", withDefaults, "t a", "t a a", func(r *ruleRun) { r.update(func(c *jsapi.StreamConfig) { c.MaxMsgsPerSubject = 1 }) }},
		{"a change to interest", withDefaults, "", "t a a", func(r *ruleRun) {
			r.do(command.DeleteConsumerArgs{Name: "c"}.Command())
			r.update(withInterest)
		}},
		{"the consumer is deleted", withInterest, "", "t a a", func(r *ruleRun) { r.do(command.DeleteConsumerArgs{Name: "c"}.Command()) }},
		{"an ack in an interest stream", withInterest, "a a", "a a", (*ruleRun).ackFirst},
		{"an ack in a work queue", asWorkQueue, "a a", "a a", (*ruleRun).ackFirst},
	} {
		t.Run(c.name, func(t *testing.T) {
			acrossChange(t, 17, schedulingConfig(c.config), c.before, c.after, func(r *ruleRun) string {
				r.addReader(jsapi.AckExplicit)
				r.do(message("t", header.TTL, "5s"))
				r.publishAll("a a")
				r.update(func(c *jsapi.StreamConfig) { c.Sealed, c.Discard = true, jsapi.DiscardNew })
				c.story(r)
				return r.held()
			})
		})
	}
}

func TestSealedStreamKeepsExpiredMessagesInARestoreFromVersion17(t *testing.T) {
	sealed := schedulingConfig(func(c *jsapi.StreamConfig) { c.Sealed = true })
	acrossChange(t, 17, sealed.ForRestore("token"), "", "t", func(r *ruleRun) string {
		r.copyNext("S.t", "", header.TTL, "5s")
		r.pass(time.Minute)
		r.reconfigure(sealed)
		r.pass(time.Minute)
		return r.held()
	})
}
