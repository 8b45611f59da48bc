package oracle_test

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/stream"
	"weir/model/stream/query"
	"weir/spec/gate"
)

// setFlag changes a flag for the duration of a test.
func setFlag(t *testing.T, name string, value any) {
	set := func(value string) {
		if err := flag.Set(name, value); err != nil {
			t.Fatal(err)
		}
	}
	before := flag.Lookup(name).Value.String()
	t.Cleanup(func() { set(before) })
	set(fmt.Sprint(value))
}

// random returns a source for choices that are too many to draw one by one.
func (r *machineRun) random() *rand.Rand {
	return rand.New(rand.NewPCG(rapid.Uint64().Draw(r.t, "seed"), r.index))
}

// TestLargeStreamsAgreeWithOracle uses thousands of messages and subjects and hundreds of pending acks, so that searches take several
// steps and removals work in bulk.
func TestLargeStreamsAgreeWithOracle(t *testing.T) {
	gate.Only(t, "builds a large state")

	setFlag(t, "rapid.checks", share(500))
	rapid.Check(t, func(t *rapid.T) {
		r := newMachineRun(t, &jsapi.StreamConfig{Name: "S", Subjects: []string{"S.>"}, DuplicateWindow: 5 * time.Second})
		random := r.random()
		r.flood(2100, pick(random, 5, 300, 5000, 5000), pick(random, true, false))
		r.addConsumer("c1", "S.>", pick(random, jsapi.DeliverAll, jsapi.DeliverLastPerSubject))
		for range 20 {
			pick(random, r.churn, r.churn, r.searchInSteps, r.searchInSteps, r.read, r.tick, r.purge, r.publishExpecting, r.putConsumer, r.reload)()
			r.flush()
		}
	})
}

// TestSweepsAgreeWithOracle deletes a consumer that orphans more messages than one entry removes. The oracle removes them at once.
func TestSweepsAgreeWithOracle(t *testing.T) {
	gate.Only(t, "tries many random cases")

	setFlag(t, "rapid.checks", share(2000))
	rapid.Check(t, func(t *rapid.T) {
		r := newMachineRun(t, &jsapi.StreamConfig{Name: "S", Subjects: []string{"S.>"}, Retention: jsapi.InterestRetention})
		r.addConsumer("c1", oneOf(t, "wide", "S.*.*", "S.>"), jsapi.DeliverAll)
		r.addConsumer("c2", oneOf(t, "narrow", "S.*.b", "S.a.>"), jsapi.DeliverAll)
		r.flood(stream.SweepMax+500, oneOf(t, "keys", 1_000_000, 5), false)
		r.addConsumer("c3", "S.*.c", jsapi.DeliverNew) // with many subjects its view is built in steps
		r.flush()
		r.oracle.DeleteConsumer("c1")
		r.apply(command.DeleteConsumerArgs{Name: "c1"}.Command())
		for r.machine.Deadline() != 0 {
			r.checkpoint()
			r.recover()
			r.apply(command.Command{Kind: command.Tick})
		}
		r.compareState()
	})
}

func (r *machineRun) addConsumer(name, filter string, policy jsapi.DeliverPolicy) {
	r.putConsumerConfig(command.Upsert, &jsapi.ConsumerConfig{
		Name: name, Durable: name, FilterSubject: filter, DeliverPolicy: policy, AckPolicy: jsapi.AckExplicit, AckWait: 5 * time.Second,
	})
}

// flood publishes many messages to random keys.
func (r *machineRun) flood(count, keys int, withIDs bool) {
	random, traced := r.random(), len(r.trace)
	for i := range count {
		header := ""
		if withIDs {
			header = fmt.Sprintf("NATS/1.0\r\nNats-Msg-Id: %d\r\n\r\n", i)
		}
		r.publishMessage(fmt.Sprintf("S.%d.%s", random.IntN(keys), pick(random, "a", "b", "c")), header, "")
	}
	r.trace = append(r.trace[:traced], fmt.Sprintf("%d messages to %d keys", count, keys))
	r.flush()
}

// churn delivers many messages and answers each of them several times.
func (r *machineRun) churn() {
	c, random := r.oracle.Consumer("c1"), r.random()
	r.handoffs = nil
	r.deliverTo(c, 200, 0)
	traced, kinds := len(r.trace), pick(random, []string{"ack"}, []string{"nak", "progress"}, []string{"nak", "nak", "ack"})
	for range 4 * len(r.handoffs) {
		r.answer(pick(random, r.handoffs...), pick(random, kinds...), pick(random, 0, time.Second))
	}
	r.trace = append(r.trace[:traced], fmt.Sprint("many of ", kinds))
}

// publishExpecting publishes a message that expects the last sequence of a filter, often correctly.
func (r *machineRun) publishExpecting() {
	filter, seq := oneOf(r.t, "expected filter", "S.*.b", "S.*.none", "S.*"), uint64(0)
	if last := r.oracle.LastBySubject(filter); last != nil && oneOf(r.t, "correct", true, false) {
		seq = last.Seq
	}
	const name = "Nats-Expected-Last-Subject-Sequence"
	r.publishMessage(r.drawSubject(), fmt.Sprintf("NATS/1.0\r\n%s: %d\r\n%[1]s-Subject: %[3]s\r\n\r\n", name, seq, filter), "")
}

func (r *machineRun) reload() {
	r.flush()
	r.checkpoint()
	r.restart()
}

// searchInSteps runs one of the reads that take several steps, and changes the stream between them.
func (r *machineRun) searchInSteps() {
	r.flush()
	m, random := r.machine, r.random()
	// No message has the token yet, so that a search has to look everywhere.
	token, budget := fmt.Sprint("t", r.index), 1+len(r.oracle.Messages)/4
	filter, seq := pick(random, "S.*."+token, "S.*."+token, r.drawFilter()), pick(random, 0, r.drawSeq("bound"))
	publish := func() { r.publishMessage("S."+pick(random, "0", "z")+"."+token, "", "") }
	if r.config.Mirror != nil {
		publish = r.copy
	}
	run := func(step func() bool) {
		for n := 0; !step(); n++ {
			if n < 5 {
				pick(random, publish, publish, publish, publish, publish, r.delete, r.delete, r.purge)()
				r.flush()
			}
		}
	}
	switch random.IntN(5) {
	case 0, 1:
		first, newest := query.FirstOf(filter, seq), query.NewestOf(filter)
		run(func() bool { return !slices.Contains([]bool{m.Search(first, 1), m.Search(newest, 1)}, false) })
		var want [2]uint64
		if found := r.oracle.NextBySubject(filter, seq); found != nil {
			want[0] = found.Seq
		}
		if found := r.oracle.LastBySubject(filter); found != nil {
			want[1] = found.Seq
		}
		r.compare("first and newest of "+filter, fmt.Sprint([]uint64{first.Result(), newest.Result()}), fmt.Sprint(want))
	case 2:
		patterns := append([]string{filter}, pick(random, nil, []string{"S.*.a", "*.a", "*.b", "S.*.b", "*.*.c"})...)
		s := query.NewLastSearch(patterns, seq, 10_000)
		run(func() bool { return m.SearchLast(s, budget+1) })
		r.compare(fmt.Sprint("last of each of ", patterns), fmt.Sprint(s.Result()), fmt.Sprint(r.oracle.LastOfEach(patterns, seq), true))
	case 3:
		census, counts := m.BeginCensus(filter, 0, 10_000), r.oracle.PerSubject(filter)
		run(func() bool { return census.Step(budget + 1) })
		var want []stream.SubjectCount
		for _, name := range slices.Sorted(maps.Keys(counts)) {
			want = append(want, stream.SubjectCount{Subject: name, Msgs: counts[name]})
		}
		r.compare("census of "+filter, fmt.Sprint(census.Page), fmt.Sprint(want))
	case 4:
		fill, release := m.Preparer().PrepareFilters([]string{filter})
		defer release()
		run(func() bool { return fill(budget + 1) })
		r.addConsumer("c3", filter, jsapi.DeliverAll)
		r.flush()
	}
}
