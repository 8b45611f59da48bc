package conformance

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"weir/model/jsapi"
	"weir/model/rules"
	"weir/spec/oracle"
)

// newRetentionRun makes a stream whose consumers decide how long messages stay.
func newRetentionRun(t *rapid.T) *consumerRun {
	r := &streamRun{t: t, name: uniqueName("S"), now: 1}
	r.config = map[string]any{
		"name": r.name, "subjects": []string{r.name + ".>"}, "retention": oneOf(t, "retention", "interest", "workqueue"),
		"storage": oneOf(t, "storage", "memory", "file"), "discard": oneOf(t, "discard", "old", "new"),
		"max_msgs": oneOf(t, "max_msgs", -1, -1, 4), "allow_rollup_hdrs": true,
	}
	r.oracle = oracle.New(createStream(t, r.config))
	r.oracle.Version = rules.Latest
	return &consumerRun{streamRun: r}
}

// createForRetention creates a consumer, or updates its filter, and compares refusals.
func (r *consumerRun) createForRetention() {
	t, name := r.t, oneOf(r.t, "name", "c1", "c2", "c3")
	config := map[string]any{
		"durable_name": name, "ack_wait": int64(3600e9), "max_deliver": oneOf(t, "max_deliver", -1, 1, 2),
		"deliver_policy": oneOf(t, "deliver_policy", "all", "all", "all", "all", "new"),
		"ack_policy":     oneOf(t, "ack_policy", "explicit", "explicit", "explicit", "explicit", "explicit", "all", "none"),
	}
	if filter := oneOf(t, "filter", "", "a", "b", "*", "*.b", "a.>", "c"); filter != "" {
		config["filter_subject"] = r.name + "." + filter
	}
	existing := r.oracle.Consumer(name)
	if existing != nil {
		if config["filter_subject"] == nil &&
			differs("an update that removes the filter selects every message, and is refused if that gives one to two consumers") {
			return
		}
		if r.purged && differs("a purge does not move a consumer over messages that other filters select") {
			return
		}
		if len(existing.Pending) > 0 && differs("what a consumer has pending ends when its filters do not select it any more") {
			return
		}
		filter, _ := config["filter_subject"].(string)
		if r.bringsBack(existing, filter) && differs("the server looks for further messages behind a fetch, at times, and passes over what later filters select") {
			return
		}
		config["deliver_policy"], config["ack_policy"] = existing.Config.DeliverPolicy, existing.Config.AckPolicy
		config["max_deliver"] = existing.Config.MaxDeliver
	}
	var info jsapi.ConsumerInfo
	failed := call(t, "CONSUMER.DURABLE.CREATE."+r.name+"."+name, map[string]any{"stream_name": r.name, "config": config}, &info)
	wanted := &jsapi.ConsumerConfig{Durable: name}
	if existing != nil {
		wanted = existing.Config.Clone()
	}
	wanted.FilterSubject, _ = config["filter_subject"].(string)
	if err := wanted.AckPolicy.UnmarshalJSON(fmt.Appendf(nil, "%q", config["ack_policy"])); err != nil && existing == nil {
		t.Fatalf("%v", err)
	}
	if err := wanted.DeliverPolicy.UnmarshalJSON(fmt.Appendf(nil, "%q", config["deliver_policy"])); err != nil && existing == nil {
		t.Fatalf("%v", err)
	}
	refused := r.oracle.CheckConsumer(name, wanted)
	if wanted.AckPolicy == jsapi.AckNone && r.config["retention"] == "workqueue" {
		refused = jsapi.CodeConsumerPullRequiresAck.Err()
	}
	r.compare(fmt.Sprint("put ", config), text(failed, ""), text(refused, ""))
	switch {
	case failed != nil:
	case existing != nil:
		existing.UpdateConfig(info.Config)
	default:
		r.oracle.AddConsumer(name, info.Config)
	}
}

// bringsBack reports whether a new filter selects messages behind the consumer's position that its old filters do not.
func (r *consumerRun) bringsBack(c *oracle.Consumer, filter string) bool {
	selects := func(filter string, seq uint64) bool {
		if filter == "" {
			return true
		}
		next := r.oracle.NextBySubject(filter, seq)
		return next != nil && next.Seq == seq
	}
	for _, m := range r.oracle.Messages {
		if m.Seq > c.Delivered.Stream && selects(filter, m.Seq) && !selects(c.Config.FilterSubject, m.Seq) {
			return true
		}
	}
	return false
}

// settle tells the oracle that everything without acks has been sent: the client has it.
func (r *consumerRun) settle() {
	for _, c := range r.oracle.Consumers {
		if c.Config.AckPolicy == jsapi.AckNone {
			c.Ack(c.Delivered.Stream)
		}
	}
}

// checkMessages compares what the stream holds. The removal follows the acknowledgement on the reference server, and what
// consumers without acks got on both.
func (r *consumerRun) checkMessages() {
	want := fmt.Sprint(len(r.oracle.Messages), " first ", r.oracle.First, " last ", r.oracle.Last, r.oracle.PerSubject(""))
	var got string
	for range countAttempts {
		var info jsapi.StreamInfo
		mustCall(r.t, "STREAM.INFO."+r.name, map[string]any{"subjects_filter": ">"}, &info)
		s := info.State
		if got = fmt.Sprint(s.Msgs, " first ", s.FirstSeq, " last ", s.LastSeq, bySubject(s.Subjects)); got == want {
			return
		}
	}
	r.compare("messages", got, want)
}

// TestRetentionAgreesWithOracle compares which messages streams with interest and work queue retention keep.
func TestRetentionAgreesWithOracle(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := newRetentionRun(t)
		defer r.close()
		for range rapid.IntRange(5, 30).Draw(t, "steps") {
			r.now++
			switch oneOf(t, "step", "publish", "publish", "publish", "create", "create", "fetch", "fetch", "fetch", "ack", "ack", "ack", "delete", "purge", "drop") {
			case "publish":
				r.publishMsg(r.drawSubject(), nil, "x")
			case "create":
				r.createForRetention()
			case "fetch":
				r.fetch()
				r.settle()
			case "ack":
				r.ack()
			case "delete":
				r.deleteMsg()
			case "purge":
				r.purgeSubject(oneOf(t, "purge", "", r.name+".a"))
				r.purged = true
			case "drop":
				r.deleteConsumer()
			}
			r.checkMessages()
			r.checkConsumers()
		}
	})
}
