package linkqueues

import "testing"

// TestOnlyADroppedValueMayComeLate has a sensor publish an older value, the latest value and two more messages on one topic. A stream at
// the hub gets the latest value last.
func TestOnlyADroppedValueMayComeLate(t *testing.T) {
	const older, latest, last = 0, 1, 3
	for name, c := range map[string]struct { // order-free: independent cases
		change  func(r *run, site *place, sent []*message)
		allowed bool
	}{
		"the queue has dropped the value":   {change: func(*run, *place, []*message) {}, allowed: true},
		"no drop is reported":               {change: func(_ *run, site *place, _ []*message) { site.droppedSince = 0 }},
		"the queue is below its bound":      {change: func(r *run, _ *place, _ []*message) { r.maxQueued = 3 }},
		"the late message is not retained":  {change: func(_ *run, _ *place, sent []*message) { sent[latest].retain = false }},
		"the stream has no older value":     {change: func(_ *run, _ *place, sent []*message) { sent[older].retain = false }},
		"the older value has another topic": {change: func(_ *run, _ *place, sent []*message) { sent[older].topic = "other" }},
		"the stream has got a newer value":  {change: func(_ *run, _ *place, sent []*message) { sent[last].retain = true }},
	} {
		hub, site := &place{}, &place{droppedSince: 1}
		site.uplink = &link{hub: hub, leaf: site}
		r := &run{maxQueued: 2, round: &round{}}
		s := &sensor{device: &device{run: r, place: site}}
		for i := range last + 1 {
			r.record(&message{sensor: s, round: r.round, topic: readings, retain: i <= latest, acked: 1})
		}
		sent := r.messages
		c.change(r, site, sent)

		other := r.overtakerOf(&receiver{place: hub, kind: plainStream}, sent[latest], []*message{sent[older], sent[last]})
		if allowed := other == nil; allowed != c.allowed {
			t.Errorf("%s: the order is allowed: %t, want %t", name, allowed, c.allowed)
		}
	}
}
