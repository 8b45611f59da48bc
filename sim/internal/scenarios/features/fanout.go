package features

import (
	"fmt"
	"slices"
	"strconv"

	"weir/node/broker/subs"
	"weir/sim/internal/scenario"
)

// FanoutRow publishes to more subscriptions than a server serves in one step. They are all on one connection, which so shows the order of
// the slices. Whatever the faults, a message that arrives at all reaches each plain subscription once, and each queue group at most once,
// before the next message of its publisher begins.
var FanoutRow = scenario.Row{
	Name: "fanout", PerMille: 15,
	Draw: func(d *scenario.Draw) {
		d.AtMillis = int64(d.Rand.Below(int(d.Plan.HealMillis) + 1))
		d.Values["plain"] = int64(d.Rand.Between(subs.FanoutMax-100, subs.FanoutMax+1000))
		d.Values["members"] = int64(d.Rand.LogBetween(2, subs.GroupsMax/2))
		d.Values["groups"] = int64(d.Rand.LogBetween(1, 100))
	},
	Start: startFanout,
}

const (
	crowdSubject = "crowd.all"
	// crowdEnd has one subscription. Its message shows that the last one on crowdSubject is complete.
	crowdEnd      = "crowd.end"
	crowdMessages = 2
)

// fanout is the listener and its publisher. The payload of a message is its number, from 1.
type fanout struct {
	script
	publisher scenario.Client
	// current is the message that is arriving. plain and groups have the last one of each subscription and of each queue group.
	current       int
	plain, groups []int
	failed        bool
}

func startFanout(e *scenario.Env) scenario.Running {
	f := &fanout{script: script{client: e.Connect("")}, publisher: e.Connect("")}
	f.plain = make([]int, max(e.Values["plain"], 0))
	f.groups = make([]int, max(e.Values["groups"], 1))

	e.At(e.AtMillis*millisecond, func() {
		f.client.WhenReady(func() { f.subscribe(int(e.Values["members"])) })
	})
	return scenario.Running{Done: f.Done}
}

func (f *fanout) subscribe(members int) {
	f.client.Subscribe("end", crowdEnd, func(*scenario.Answer) { f.begin(crowdMessages + 1) })

	// A message can overtake part of the interest on its way to another server. In this order none is meant for the groups alone.
	for i := range f.plain {
		f.client.Subscribe(fmt.Sprint("p", i), crowdSubject, func(a *scenario.Answer) { f.receive(a, &f.plain[i]) })
	}
	for i := range members {
		group := i % len(f.groups)
		f.client.QueueSubscribe(fmt.Sprint("q", i), crowdSubject, fmt.Sprint("g", group), func(a *scenario.Answer) {
			f.receive(a, &f.groups[group])
		})
	}

	f.client.Flush(func() {
		// The pause lets the interest reach the publisher's server.
		f.client.Later(func() { f.publisher.WhenReady(f.publish) })
	})
}

func (f *fanout) publish() {
	for number := 1; number <= crowdMessages; number++ {
		f.publisher.Publish(scenario.Request{Subject: crowdSubject, Body: fmt.Append(nil, number)})
	}
	f.publisher.Publish(scenario.Request{Subject: crowdEnd})
	f.publisher.Flush(func() { f.client.Later(func() { f.finished = true }) })
}

// receive takes a delivery to the subscription or group whose last message is given.
func (f *fanout) receive(a *scenario.Answer, last *int) {
	number, _ := strconv.Atoi(string(a.Payload)) // 0 is out of order
	switch {
	case number < f.current || number <= *last:
		f.wrong("a receiver that had message %d gets %d, after %d has begun", *last, number, f.current)
	case number > f.current:
		f.begin(number)
	}
	*last = number
}

// begin takes the first delivery of a message.
func (f *fanout) begin(number int) {
	if i := slices.IndexFunc(f.plain, func(last int) bool { return last != f.current }); i >= 0 {
		f.wrong("message %d begins, and subscription %d of %d has not had %d", number, i, len(f.plain), f.current)
	}
	f.current = number
}

// wrong reports only the first finding, since each subscription would repeat it.
func (f *fanout) wrong(format string, args ...any) {
	if !f.failed {
		f.failed = true
		f.client.Wrong("fanout", format, args...)
	}
}
