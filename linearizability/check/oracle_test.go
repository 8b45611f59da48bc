package check_test

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"pgregory.net/rapid"

	"weir/linearizability/check"
	"weir/linearizability/history"
	"weir/linearizability/models"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/spec/oracle"
	_ "weir/spec/testseed"
)

// oracleClient records what the oracle answers. The simulator compares the server with the oracle, so the model must allow all of that.
type oracleClient struct {
	t       *rapid.T
	stream  *oracle.Stream
	now     int64
	records []history.Record
	writers map[uint64]uint64

	consumer  *oracle.Consumer
	via       *history.Consumer
	delivered []uint64
}

func pick[T any](t *rapid.T, values ...T) T { return rapid.SampledFrom(values).Draw(t, "choice") }

func (c *oracleClient) someSeq() uint64 {
	return c.stream.Last - rapid.Uint64Range(0, c.stream.Last).Draw(c.t, "sequence")
}

func (c *oracleClient) note(r history.Record, err *jsapi.Error) {
	r.ID, r.Outcome = uint64(len(c.records)+1), history.OK
	r.Call, r.Return = c.now-pick[int64](c.t, 0, 0, 5e8), c.now+pick[int64](c.t, 0, 0, 5e8)
	if err != nil {
		r.Outcome, r.Code, r.Seq = history.Rejected, int(err.ErrCode), 0
	}
	if r.Stored() {
		c.writers[r.Seq] = r.ID
	}
	c.records = append(c.records, r)
}

func (c *oracleClient) draft() (history.Record, oracle.Draft) {
	r, field := history.Record{Kind: history.Publish, Subject: pick(c.t, "a", "b", "c")}, "Plain: yes"
	switch form := pick(c.t, "plain", "rollup", "ttl", "subject", "id", "plain", "all"); {
	case c.stream.Config.AllowMsgCounter:
		field = "Nats-Incr: 2"
	case form == "rollup":
		r.Rollup, field = true, "Nats-Rollup: sub"
	case form == "all":
		r.RollupAll, field = true, "Nats-Rollup: all"
	case form == "ttl" && c.stream.Config.AllowMsgTTL:
		r.TTL, field = int64(time.Second), "Nats-TTL: 1s"
	case form == "subject":
		r.ExpectSubject = history.Expected{Set: true, Seq: pick(c.t, 0, c.someSeq())}
		field = fmt.Sprint("Nats-Expected-Last-Subject-Sequence: ", r.ExpectSubject.Seq)
	case form == "id":
		r.MsgID, field = "m", "Nats-Msg-Id: m"
	}
	return r, oracle.Draft{Subject: r.Subject, Header: "NATS/1.0\r\n" + field + "\r\n\r\n"}
}

func (c *oracleClient) publish() {
	r, d := c.draft()
	ack, refusal := c.stream.Publish(c.now, d.Subject, d.Header, "")
	r.Seq, r.Duplicate = ack.Seq, ack.Duplicate
	if total, err := strconv.ParseInt(ack.Total, 10, 64); err == nil {
		r.Counter = &history.Counter{Incr: 2, Total: total}
	}
	c.note(r, refusal)
}

func (c *oracleClient) publishBatch() {
	first, a := c.draft()
	second, b := c.draft()
	ack, err := c.stream.PublishBatch(c.now, []oracle.Draft{a, b})
	first.Seq, first.Batch = ack.Seq-1, &history.Member{ID: uint64(c.now), Seq: 1}
	second.Seq, second.Batch = ack.Seq, &history.Member{ID: uint64(c.now), Seq: 2, Commit: true}
	c.note(first, err)
	c.note(second, err)
}

func (c *oracleClient) get() {
	r := pick(c.t, get("a", 0), get("*", 0), missing(c.someSeq()+1))
	m := c.stream.Get(r.At)
	if r.Kind == history.GetLast {
		m = c.stream.LastBySubject(r.Subject)
	}
	if m != nil {
		r.Seq, r.Value = m.Seq, c.writers[m.Seq]
	}
	c.note(r, nil)
}

func (c *oracleClient) info() {
	c.note(info(c.stream.First, c.stream.Last, uint64(len(c.stream.Messages))), nil)
}

func (c *oracleClient) remove() {
	if seq := c.someSeq(); seq != 0 && pick(c.t, true, false) {
		c.note(history.Record{Kind: history.DeleteMsg, At: seq}, c.stream.Delete(seq))
		return
	}
	filter, keep := pick(c.t, "a", "", "*"), pick[uint64](c.t, 0, 1, 2)
	purged, err := c.stream.Purge(filter, 0, keep)
	c.note(history.Record{Kind: history.Purge, Subject: filter, Keep: keep, Messages: purged}, err)
}

func (c *oracleClient) update() {
	config, limits := *c.stream.Config, &history.Limits{MaxMsgs: pick(c.t, 0, 2, 3), MaxMsgsPerSubject: pick(c.t, 0, 1, 2)}
	config.MaxMsgs, config.MaxMsgsPerSubject = int64(limits.MaxMsgs), int64(limits.MaxMsgsPerSubject)
	c.stream.Update(&config)
	c.note(history.Record{Kind: history.Update, Limits: limits}, nil)
}

// consume works on a queue, and watches any other stream.
func (c *oracleClient) consume() {
	queue := c.stream.Config.Retention == jsapi.WorkQueueRetention
	if c.consumer == nil {
		config := &jsapi.ConsumerConfig{AckPolicy: jsapi.AckExplicit, AckWait: time.Hour, MaxDeliver: -1, MaxAckPending: 100}
		c.via = &history.Consumer{CreatedAfter: c.now, CreatedBy: c.now, Filter: pick(c.t, "*", "a"), LastPerSubject: pick(c.t, !queue, false)}
		config.FilterSubject = c.via.Filter
		if c.via.LastPerSubject {
			config.DeliverPolicy = jsapi.DeliverLastPerSubject
		}
		c.consumer, c.delivered = c.stream.AddConsumer("c", config), []uint64{0}
	}

	handoffs, _ := c.consumer.Deliver(c.now, pick(c.t, 1, 3), 0)
	for _, h := range handoffs {
		previous := c.delivered[len(c.delivered)-1]
		c.note(history.Record{Kind: history.Watch, Via: c.via, At: previous, Seq: h.Seq, Value: c.writers[h.Seq], Messages: h.Pending}, nil)
		c.delivered = append(c.delivered, h.Seq)
	}
	if queue && len(c.delivered) > 1 {
		seq := pick(c.t, c.delivered[1:]...)
		c.consumer.Ack(seq)
		c.note(ack(seq), nil)
	}
}

func drawOracleHistory(t *rapid.T) (*oracleClient, *check.Rules) {
	r := &check.Rules{
		MaxMsgs: pick(t, 0, 2, 3), MaxMsgsPerSubject: pick(t, 0, 1, 2), MaxAge: pick[int64](t, 0, 0, 0, 2e9), AcksRemove: pick(t, false, false, true),
		Discard: pick(t, models.DiscardOld, models.DiscardNew), Forgets: true, Remembers: 2e9, Complete: true,
	}
	config := &jsapi.StreamConfig{
		MaxMsgs: int64(r.MaxMsgs), MaxMsgsPerSubject: int64(r.MaxMsgsPerSubject), MaxAge: time.Duration(r.MaxAge), MaxMsgSize: -1,
		DuplicateWindow: time.Duration(r.Remembers), AllowRollup: true, AllowAtomic: true,
		AllowMsgTTL: pick(t, false, true), AllowMsgCounter: pick(t, false, false, false, true),
	}
	if r.Discard == models.DiscardNew {
		config.Discard = jsapi.DiscardNew
	}
	if r.AcksRemove {
		config.Retention = jsapi.WorkQueueRetention
	}

	c := &oracleClient{t: t, stream: oracle.New(config), now: 1e9, writers: map[uint64]uint64{}}
	c.stream.Version = rules.Latest
	steps := []func(){c.publish, c.publish, c.consume, c.get, c.info, c.publish, c.publishBatch, c.remove}
	if pick(t, false, true) {
		steps = append(steps, c.update)
	}
	r.Discard = pick(t, r.Discard, "")
	for range pick(t, 24, 12, 6) {
		c.now += 3e8
		c.stream.Clock = c.now
		c.stream.Tick(c.now)
		pick(t, steps...)()
	}
	return c, r
}

func TestTheModelAgreesWithTheOracle(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		for range 5 {
			c, r := drawOracleHistory(t)
			expect := func(want check.Verdict) {
				if result := check.Decide(c.records, nil, r, check.Options{}); result.Verdict != want {
					for _, op := range c.records {
						t.Log(op.Call/1e8, op.Return/1e8, models.Describe(&op))
					}
					t.Fatalf("%v with %+v: %v", result, r, details(result.Violations))
				}
			}
			c.now++
			c.info()
			expect(check.Linearizable)

			// If nothing leaves by itself and nothing overlaps, the oracle's count is the only one that the model allows.
			if r.MaxAge == 0 && !c.stream.Config.AllowMsgTTL && !r.AcksRemove && r.Discard != "" {
				r.Remembers = 0
				for i := range c.records {
					c.records[i].Call, c.records[i].Return = int64(i), int64(i)
					if c.records[i].Delivers() {
						c.records[i].Outcome = history.Unknown
					}
				}
				expect(check.Linearizable)
				c.records[len(c.records)-1].Messages ^= 1
				expect(check.Violated)
			}
		}
	})
}
