package oracle_test

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/rules"
)

// TestFinishedJobsAgreeWithOracle is TestMachineAgreesWithOracle for work queues whose copy lags behind their workers.
func TestFinishedJobsAgreeWithOracle(t *testing.T) { rapid.Check(sampled(t), short(startLaggingCopy)) }

func startLaggingCopy(t *rapid.T) *machineRun {
	r := newMachineRun(t, &jsapi.StreamConfig{
		Name: "S", Subjects: []string{"S.>"}, Retention: jsapi.WorkQueueRetention, AllowRollup: true, AllowAtomic: true, AllowMsgTTL: true,
		MaxMsgs: oneOf[int64](t, "max_msgs", -1, -1, 9), FirstSeq: oneOf[uint64](t, "first_seq", 0, 65530),
	})
	r.extended = oneOf(t, "extended", false, true)
	r.raiseTo(oneOf(t, "version", rules.Latest, rules.Latest, rules.Latest, rules.Version(rules.FinishedJobsStayFinished-1)))
	r.putConsumerConfig(command.Upsert, &jsapi.ConsumerConfig{
		Name: "copy", Durable: "copy", Sourcing: true, AckPolicy: jsapi.AckFlowControl, DeliverSubject: "to.copy",
	})
	if r.oracle.Consumer("copy") == nil {
		t.Fatal("the queue has no copy")
	}

	r.steps = r.allSteps()
	r.steps["finish"], r.steps["replace worker"] = r.finishJobs, r.replaceWorker
	r.steps["raise"] = func() { r.flush(); r.raiseTo(rules.Latest) }
	r.often = append(slices.Repeat([]string{"finish", "finish", "replace worker", "publish"}, 6), "reset", "reset", "ack copied", "ack copied", "raise")
	r.replaceWorker()
	for range 8 {
		r.publishMessage(r.drawSubject(), "", "")
	}
	return r
}

// finishJobs lets each worker fetch some jobs, and acknowledge most of them.
func (r *machineRun) finishJobs() {
	for _, c := range r.oracle.Consumers {
		if c.Config.Sourcing {
			continue
		}
		before := len(r.handoffs)
		r.deliverTo(c, 4, 0)
		for _, d := range r.handoffs[before:] {
			r.answer(d, oneOf(r.t, "kind", "ack", "ack", "term", "progress"), 0)
		}
	}
}

// replaceWorker creates the consumer of a worker again, or gives it other filters.
func (r *machineRun) replaceWorker() {
	name := oneOf(r.t, "name", "c1", "c1", "c2")
	if oneOf(r.t, "delete", true, true, false) && r.oracle.DeleteConsumer(name) {
		delete(r.ids, name)
		r.handoffs = slices.DeleteFunc(r.handoffs, func(d delivered) bool { return d.name == name })
		r.do(command.DeleteConsumerArgs{Name: name}.Command(), fmt.Sprint("delete consumer ", name), "")
	}
	config := &jsapi.ConsumerConfig{
		Name: name, Durable: name, AckPolicy: jsapi.AckExplicit, FilterSubject: oneOf(r.t, "filter", "", "S.*", "S.*.*", "S.a", "S.b"),
	}
	if r.extended {
		r.drawExtensions(config)
	}
	r.putConsumerConfig(command.Upsert, config)
}
