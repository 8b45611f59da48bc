package forward

import (
	"testing"
	"time"

	"weir/node/jetstream/internal/api"
)

func TestFateOfASuspendedPull(t *testing.T) {
	const second = int64(time.Second)
	// Each request was last heard of at the time 0.
	for _, c := range []struct {
		name                 string
		pull                 suspendedPull
		now                  int64
		inOutage, onceServed fate
	}{
		{name: "waiting", pull: suspendedPull{heartbeat: 5 * time.Second, expiresAt: 30 * second}, now: 9 * second,
			inOutage: fateWait, onceServed: fateResume},
		{name: "expired", pull: suspendedPull{heartbeat: 5 * time.Second, expiresAt: 9 * second}, now: 9 * second,
			inOutage: fateWait, onceServed: fateTimeOut},
		{name: "about to lapse at its client", pull: suspendedPull{heartbeat: 5 * time.Second}, now: 10*second - 1,
			inOutage: fateWait, onceServed: fateWait},
		{name: "expired and just lapsed", pull: suspendedPull{heartbeat: 5 * time.Second, expiresAt: second}, now: 14 * second,
			inOutage: fateWait, onceServed: fateWait},
		{name: "expired and lapsed", pull: suspendedPull{heartbeat: 5 * time.Second, expiresAt: second}, now: 15 * second,
			inOutage: fateWait, onceServed: fateEndLapsed},
		{name: "just lapsed, short heartbeats", pull: suspendedPull{heartbeat: time.Second}, now: 3 * second,
			inOutage: fateWait, onceServed: fateWait},
		{name: "just lapsed, long heartbeats", pull: suspendedPull{heartbeat: 30 * time.Second}, now: 70 * second,
			inOutage: fateWait, onceServed: fateWait},
		{name: "lapsed, long heartbeats", pull: suspendedPull{heartbeat: 30 * time.Second}, now: 71 * second,
			inOutage: fateWait, onceServed: fateEndLapsed},
		{name: "replaced", pull: suspendedPull{heartbeat: 5 * time.Second, workerPulledAt: 10 * second}, now: 10 * second,
			inOutage: fateDrop, onceServed: fateDrop},
		{name: "followed before it lapsed", pull: suspendedPull{heartbeat: 5 * time.Second, workerPulledAt: 9 * second}, now: 15 * second,
			inOutage: fateWait, onceServed: fateEndLapsed},
		{name: "single, info after it lapsed", pull: suspendedPull{heartbeat: 5 * time.Second, single: true, workerInfoAt: 10 * second},
			now: 15 * second, inOutage: fateWait, onceServed: fateComplete},
		{name: "single, info before it lapsed", pull: suspendedPull{heartbeat: 5 * time.Second, single: true, workerInfoAt: 9 * second},
			now: 15 * second, inOutage: fateWait, onceServed: fateEndLapsed},
		{name: "indirect", pull: suspendedPull{heartbeat: 5 * time.Second, indirect: true}, now: 9 * second,
			inOutage: fateWait, onceServed: fateResume},
		{name: "indirect and lapsed", pull: suspendedPull{heartbeat: 5 * time.Second, indirect: true}, now: 10 * second,
			inOutage: fateDrop, onceServed: fateDrop},
		{name: "unsubscribed", pull: suspendedPull{heartbeat: 5 * time.Second, unsubscribed: true}, now: second,
			inOutage: fateDrop, onceServed: fateDrop},
		{name: "reconnected", pull: suspendedPull{heartbeat: 5 * time.Second, disconnected: true}, now: second,
			inOutage: fateDrop, onceServed: fateDrop},
		{name: "endless, followed by another", pull: suspendedPull{workerPulledAt: 3000 * second}, now: 3600 * second,
			inOutage: fateWait, onceServed: fateResume},
		{name: "endless, repeated in the outage", pull: suspendedPull{askedAt: second, workerPulledAt: 2 * second}, now: 9 * second,
			inOutage: fateWait, onceServed: fateRefuse},
		{name: "endless, concurrent in the outage", pull: suspendedPull{askedAt: second, workerPulledAt: second + 1000}, now: 9 * second,
			inOutage: fateWait, onceServed: fateResume},
		{name: "endless, reconnected", pull: suspendedPull{disconnected: true}, now: second,
			inOutage: fateWait, onceServed: fateResume},
		{name: "endless, unsubscribed", pull: suspendedPull{unsubscribed: true}, now: second,
			inOutage: fateDrop, onceServed: fateDrop},
	} {
		m := Message{times: api.PullTimes{Heartbeat: c.pull.heartbeat}}
		m.heard(0)
		c.pull.lapsesAt = m.times.LapsesAt
		if got := c.pull.fate(c.now, false); got != c.inOutage {
			t.Errorf("%s: in the outage the request %s, want: %s", c.name, got, c.inOutage)
		}
		if got := c.pull.fate(c.now, true); got != c.onceServed {
			t.Errorf("%s: after the outage the request %s, want: %s", c.name, got, c.onceServed)
		}
	}
}
