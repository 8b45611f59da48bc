// Package totals checks work that passes from one stream to others. Competing workers take orders from an input stream, write each order to
// three output streams with the header Weir-Once, and then acknowledge it. Two promises are at stake:
//
//   - Each order counts exactly once in each output, although workers pause and die, their consumer is reset or created anew, and streams
//     are created anew or restored.
//   - A restore point holds its streams at one moment. So after any point is restored, the workers complete every output without a reset.
//
// worker.go has the workers, output.go the outputs and what their answers may say, and points.go the backups and restores.
package totals

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"weir/model/consumer"
	"weir/model/stream"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
)

// Row is the scenario.
var Row = scenario.Row{
	Name: "totals", PerMille: 150,
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	Draw:     draw,
	Start:    start,
}

// The parameters of a run. All but workers are 0 or 1.
const (
	workers   = "workers"
	workQueue = "work_queue" // an ack removes an order from the input
	together  = "together"   // one increment names all orders of a fetch, and the two shipments of an order are an atomic batch
)

func draw(d *scenario.Draw) {
	d.Script = d.Spread(d.Rand.Between(6, 14))
	d.Values[workers] = int64(d.Rand.Between(2, 4))
	d.Values[workQueue] = int64(d.Rand.Below(2))
	d.Values[together] = int64(d.Rand.Below(2))
	if d.Rand.Chance(300) {
		d.Plan.Node.Scale = plan.ScaleHighest // A stream then remembers only eight inputs of each reader.
	}
}

const (
	input   = "TOTALS_IN"
	durable = "add"
	ackWait = 400 * time.Millisecond
)

// The error codes that the clients expect.
const (
	consumerNotFound  = 10014
	messageNotFound   = 10037
	streamNotFound    = 10059
	wrongLastSequence = 10071
	partlyDone        = 20002
	tooOld            = 20003

	// The codes in this range are about Weir-Once.
	onceErrorsFrom, onceErrorsTo = 20001, 20006
)

// story is the operator, who also publishes the orders. Orders are numbered from 0, and no number is used twice.
type story struct {
	*scenario.Env
	client *client
	crew   crew
	// outputs has the three that follow it.
	outputs                []*output
	bucket, counter, queue *output
	// remembered is how many inputs of each reader a stream must remember.
	remembered int

	// published counts the orders. The outputs must count those of two lists: inInput has the order of each sequence of the input, and
	// retired has the orders that were finished before the input was last replaced.
	published        int
	inInput, retired []int

	points []*point
	// stragglers says that a request without a clear answer may still take effect. calm says that no request can be that late any more.
	stragglers, calm bool
	finished         bool
}

func start(e *scenario.Env) scenario.Running {
	s := &story{
		Env:     e,
		bucket:  newOutput(bucket, `"max_msgs_per_subject":1`, ""),
		counter: newOutput(counter, `"allow_msg_counter":true`, ""),
		queue:   newOutput(queue, `"retention":"workqueue","allow_atomic":true`, "pick", "bill"),
	}
	s.outputs = []*output{s.bucket, s.counter, s.queue}
	s.client = s.connect()
	s.remembered, _ = stream.OnceBounds(consumer.Scale(e.Plan.Node.Scale))
	e.Go(s.run)
	return scenario.Running{Done: s.done}
}

func (s *story) done() bool { return s.finished || s.client.Rotten() }

// action is what the operator does in a step.
type action struct {
	do func(*story, *keyed.Rand)
	// replaces is set if it deletes a stream.
	replaces bool
}

// actions repeats an action to make it likely.
var actions = []action{
	{do: (*story).backUp}, {do: (*story).backUp}, {do: (*story).backUp},
	{do: (*story).replay}, {do: (*story).replay},
	{do: (*story).recreateInput, replaces: true},
	{do: (*story).restoreInput, replaces: true},
	{do: (*story).restoreOutput, replaces: true},
	{do: (*story).restoreLatest, replaces: true},
}

func (s *story) run() {
	s.createInput()
	for _, o := range s.outputs {
		s.client.ensure(scenario.API("STREAM.CREATE."+o.name, `{"name":%q,"subjects":["%[1]s.>"],"num_replicas":%d,%s}`,
			o.name, s.Plan.SafeReplicas(), o.options))
	}
	s.ensureConsumer()
	for n := range s.Values[workers] {
		w := &worker{story: s, client: s.connect(), number: n, rand: s.client.Key().Rand("totals worker", uint64(n))}
		s.Go(w.run)
	}

	var postponed []func()
	for r := range s.PacedSteps() {
		s.publish(r.Below(5))
		a := keyed.Pick(r, actions...)
		if a.replaces && s.stragglers {
			// It would wait for the end of the faults, and so would the remaining steps.
			postponed = append(postponed, func() {
				a.do(s, r)
				s.publish(r.Between(1, 4))
			})
			continue
		}
		a.do(s, r)
	}

	s.awaitCalm()
	for _, step := range postponed {
		step()
	}
	s.completeAndCheck("at the end")
	s.restoreEveryPoint()
	s.finished = true
}

func (s *story) createInput() {
	retention := "limits"
	if s.Values[workQueue] != 0 {
		retention = "workqueue"
	}
	s.client.ensure(scenario.API("STREAM.CREATE."+input, `{"name":%q,"subjects":["%[1]s.>"],"num_replicas":%d,"retention":%q}`,
		input, s.Plan.SafeReplicas(), retention))
}

func (s *story) ensureConsumer() {
	s.client.ensure(scenario.API("CONSUMER.CREATE."+input+"."+durable,
		`{"stream_name":%q,"config":{"durable_name":%q,"ack_policy":"explicit","ack_wait":%d}}`, input, durable, ackWait))
}

// publish stores further orders. Their condition lets each be stored only once, whatever the clocks do to a duplicate window.
func (s *story) publish(count int) {
	for range count {
		order := s.published
		s.client.ensure(scenario.Request{
			Subject: input + ".order", Body: fmt.Append(nil, order),
			Header: scenario.Header(fmt.Sprint("Nats-Expected-Last-Sequence: ", len(s.inInput))),
		}, wrongLastSequence)
		s.published++
		s.inInput = append(s.inInput, order)
	}
}

// replay makes all orders of the input come again, by a reset or with a new consumer of the same name.
func (s *story) replay(r *keyed.Rand) {
	s.crew.replays++
	defer func() { s.crew.replays++ }()

	if r.Chance(500) {
		reset := s.client.Request(scenario.API("CONSUMER.RESET."+input+"."+durable, `{"seq":1}`))
		if reset.Succeeded() {
			return
		}
	}
	s.client.ensure(scenario.API("CONSUMER.DELETE."+input+"."+durable, ""), consumerNotFound)
	s.ensureConsumer()
}

// recreateInput gives new orders the sequences of earlier ones.
func (s *story) recreateInput(*keyed.Rand) {
	s.retireInput("before the input is created anew")
	s.withoutWorkers(func() {
		s.delete(input)
		s.createInput()
		s.ensureConsumer()
		s.inInput = nil
	})
}

// retireInput finishes the orders of the input, which is about to be replaced.
func (s *story) retireInput(when string) {
	s.completeAndCheck(when)
	s.retired = slices.Concat(s.retired, s.inInput)
	for _, p := range s.points {
		p.inputReplaced = true
	}
}

// withoutWorkers replaces streams while nothing else is under way. A late ack could otherwise finish another order with the same sequence,
// and a late compare-and-set could meet another total with the same revision.
func (s *story) withoutWorkers(replace func()) {
	s.crew.stop(s)
	s.outwaitStragglers()
	replace()
	s.crew.resume()
}

func (s *story) delete(name string) {
	s.client.ensure(scenario.API("STREAM.DELETE."+name, ""), streamNotFound)
	s.outwaitStragglers() // or an earlier attempt could delete the next stream of that name
}

func (s *story) outwaitStragglers() {
	if s.stragglers {
		s.awaitCalm()
	}
}

// awaitCalm waits until the faults have ended, and every request that they have delayed has arrived.
func (s *story) awaitCalm() {
	if !s.calm {
		s.client.AwaitSteady()
		s.Sleep(time.Duration(scenario.AnswerMax))
		s.calm, s.stragglers = true, false
	}
}

// completeAndCheck waits until the workers have finished the input, and compares each output with the orders.
func (s *story) completeAndCheck(when string) {
	for {
		info := scenario.Query[struct {
			Error      *struct{}
			Pending    uint64 `json:"num_pending"`
			AckPending uint64 `json:"num_ack_pending"`
		}](s.client, scenario.API("CONSUMER.INFO."+input+"."+durable, ""), consumerNotFound)

		if info.Error != nil {
			s.ensureConsumer() // A deletion has come late.
		} else if info.Pending+info.AckPending == 0 {
			break
		}
		s.Sleep(ackWait / 2)
	}

	due := slices.Concat(s.retired, s.inInput)
	for _, o := range s.outputs {
		for _, label := range o.labels {
			s.compare(o, label, due, when)
		}
	}
}

// compare demands that an output counts each due order once under a label, and no other order.
func (s *story) compare(o *output, label string, due []int, when string) {
	where := fmt.Sprintf("%s, %s", when, cmp.Or(label, "the total"))
	for order, count := range o.count(s.client, label, s.published) {
		switch isDue := slices.Contains(due, order); {
		case count > 1:
			s.fail("input-counted-twice", "%s of %s counts order %d %d times", where, o.name, order, count)
		case count == 1 && !isDue:
			s.fail("input-unknown", "%s of %s counts order %d, which the input does not have", where, o.name, order)
		case count == 0 && isDue && !o.hasRefused(order, label):
			s.fail("input-not-counted", "%s of %s lacks order %d, which is acknowledged", where, o.name, order)
		}
	}
}

// fail reports a finding, and ends the scenario and the calling task.
func (s *story) fail(class, format string, args ...any) {
	if !s.done() {
		s.Wrong(class, format, args...)
	}
	s.finished = true
	s.GiveUp()
}
