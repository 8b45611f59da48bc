package integration

import (
	"testing"
	"time"
)

// pullWithHeartbeats lapses after ten seconds.
const pullWithHeartbeats = `{"batch":2,"expires":60000000000,"idle_heartbeat":5000000000}`

const pullWithExpiry = `{"batch":2,"expires":60000000000}`

const firstHeartbeat = "100 Idle Heartbeat Nats-Last-Consumer: 0 Nats-Last-Stream: 0"

// loseMajority kills the two other servers, and returns the function that brings the stream back.
func (f *failover) loseMajority() (end func()) {
	third := f.bystander()
	f.kill(third)
	f.kill(f.leader)
	f.run(15)
	return func() {
		f.finish()
		f.restart(third)
		f.restart(f.leader)
		f.run(25)
		f.finish()
	}
}

func TestPullsInAnOutage(t *testing.T) {
	const unserved = " Nats-Pending-Messages: 2 Nats-Pending-Bytes: 0"
	ended := []string{"409 Batch Completed" + unserved, "408 Request Timeout Nats-Pending-Messages: 0 Nats-Pending-Bytes: 0"}
	const singlePull = `{"batch":1,"expires":60000000000,"idle_heartbeat":5000000000}`
	const singleCompleted = "409 Batch Completed Nats-Pending-Messages: 1 Nats-Pending-Bytes: 0"
	for _, c := range []struct {
		name string
		// before and during are the bodies of pull requests. then is done when the outage has lasted.
		before, during string
		lasts          time.Duration
		then           func(f *failover)
		// wantDuring and wantAfter are what the client gets, and wantDelivered counts the messages that the consumer has delivered.
		wantDuring, wantAfter []string
		wantDelivered         int
	}{
		{name: "waiting", before: pullWithHeartbeats, lasts: 4 * time.Second, wantAfter: []string{firstHeartbeat, "a", "b"}, wantDelivered: 2},
		{name: "new", during: pullWithHeartbeats, lasts: 5 * time.Second, wantAfter: []string{firstHeartbeat, "a", "b"}, wantDelivered: 2},
		{
			name: "without heartbeats", before: pullWithExpiry, during: pullWithExpiry, lasts: 5 * time.Second,
			wantDuring: []string{"409 Leadership Change", "503"},
		},
		{
			name: "without an expiry", before: "2", during: "2", lasts: 19 * time.Second,
			wantDuring: []string{"503"}, wantAfter: []string{"a", "b"}, wantDelivered: 2,
		},
		{
			name: "no_wait", during: `{"no_wait":true,"expires":60000000000,"idle_heartbeat":5000000000}`, lasts: 5 * time.Second,
			wantDuring: []string{"503"},
		},
		{name: "waiting, lapsed", before: pullWithHeartbeats, lasts: 19 * time.Second, wantAfter: ended},
		{name: "just lapsed", before: `{"batch":2,"expires":60000000000,"idle_heartbeat":15000000000}`, lasts: 31 * time.Second},
		{
			name: "lapsed, with short heartbeats", before: `{"batch":2,"expires":60000000000,"idle_heartbeat":1000000000}`, lasts: 5 * time.Second,
			wantAfter: ended,
		},
		{name: "new, lapsed", during: pullWithHeartbeats, lasts: 19 * time.Second, wantAfter: ended},
		{
			name: "replaced", before: pullWithHeartbeats, lasts: 19 * time.Second, then: func(f *failover) { f.pull(pullWithHeartbeats) },
			wantAfter: []string{firstHeartbeat, "a", "b"}, wantDelivered: 2,
		},
		{
			name: "followed by a request for info", before: pullWithHeartbeats, lasts: 19 * time.Second,
			then:      func(f *failover) { f.pub("$JS.API.CONSUMER.INFO.S.W", "unheard", "") },
			wantAfter: ended,
		},
		{
			name: "single, followed by a request for info", before: singlePull, lasts: 19 * time.Second,
			then:      func(f *failover) { f.pub("$JS.API.CONSUMER.INFO.S.W", "unheard", "") },
			wantAfter: []string{singleCompleted},
		},
		{
			name: "single, followed by a request about another consumer", before: singlePull, lasts: 19 * time.Second,
			then:      func(f *failover) { f.pub("$JS.API.CONSUMER.INFO.S.other", "unheard", "") },
			wantAfter: []string{singleCompleted, ended[1]},
		},
		{name: "unsubscribed", before: pullWithHeartbeats, then: func(f *failover) { f.rigs[f.origin].send(failoverClient, "UNSUB 1\r\n") }},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFailover(t, 3, "")
			if c.before != "" {
				f.pull(c.before)
			}
			end := f.loseMajority()
			if c.during != "" {
				f.pull(c.during)
			}
			f.runFor(c.lasts)
			if c.then != nil {
				c.then(f)
			}
			f.expectReceived(c.wantDuring...)

			end()
			f.store("a", "b", "c")
			f.expectReceived(c.wantAfter...)
			if delivered := int(f.consumerInfo().Delivered.Consumer); delivered != c.wantDelivered {
				t.Errorf("the consumer has made %d deliveries, want %d", delivered, c.wantDelivered)
			}
		})
	}
}

func TestSuspendedPullForAMissingConsumerGetsNoResponders(t *testing.T) {
	f := newFailover(t, 3, "")
	end := f.loseMajority()
	f.pub("$JS.API.CONSUMER.MSG.NEXT.S.gone", "in.pull", pullWithHeartbeats)
	f.runFor(5 * time.Second)
	f.expectReceived()
	end()
	f.expectReceived("503")
}

func TestPullThatHasOnlyExpiredGetsItsCountInOneTimeout(t *testing.T) {
	f := newFailover(t, 3, "")
	f.pull(`{"batch":2,"expires":21000000000,"idle_heartbeat":10000000000}`)
	f.runFor(20 * time.Second)
	end := f.loseMajority()
	end()
	f.store("a")
	f.expectReceived(firstHeartbeat, firstHeartbeat, "408 Request Timeout Nats-Pending-Messages: 2 Nats-Pending-Bytes: 0")
	if delivered := f.consumerInfo().Delivered.Consumer; delivered != 0 {
		t.Errorf("the expired request has taken %d messages", delivered)
	}
}

// The next leader gets the request with a shorter interval of heartbeats, but the client goes on counting with its own.
func TestPullLapsesByItsOwnHeartbeatAfterAChangeOfLeader(t *testing.T) {
	const unserved = " Nats-Pending-Messages: 2 Nats-Pending-Bytes: 0"
	expired := []string{"408 Request Timeout" + unserved}
	lapsed := []string{"409 Batch Completed" + unserved, "408 Request Timeout Nats-Pending-Messages: 0 Nats-Pending-Bytes: 0"}
	for _, c := range []struct {
		name        string
		originLeads bool
		outage      time.Duration
		want        []string
	}{
		{name: "expired at another server", outage: 9 * time.Second, want: expired},
		{name: "expired at the client's server", originLeads: true, outage: 9 * time.Second, want: expired},
		{name: "lapsed at the client's server", originLeads: true, outage: 30 * time.Second, want: lapsed},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFailover(t, 3, "")
			f.pull(`{"batch":2,"expires":21000000000,"idle_heartbeat":10000000000}`)
			f.runFor(12 * time.Second)

			next := f.bystander()
			if c.originLeads {
				next = f.origin
			}
			f.expect(f.origin, "$JS.API.STREAM.LEADER.STEPDOWN.S", `{"placement":{"preferred":"n`+itoa(next+1)+`"}}`, `"success":true`)
			f.finish()
			f.expectReceived(firstHeartbeat, firstHeartbeat)

			end := f.loseMajority()
			f.runFor(c.outage)
			end()
			f.expectReceived(c.want...)
		})
	}
}

func TestPullsWithoutAnExpiryDoNotReplaceEachOther(t *testing.T) {
	f := newFailover(t, 3, "")
	f.pull("1")
	f.runFor(time.Second)
	f.pull("1")
	end := f.loseMajority()
	end()
	f.store("a", "b", "c")
	f.expectReceived("a", "b")
}

// The client's server passes requests on until it knows of the outage. Their client gives each up soon, but keeps its inbox.
func TestPullsThatAreRepeatedIntoASilentOutageTakeNoMessage(t *testing.T) {
	for _, c := range []struct {
		name     string
		requests int
		want     []string
	}{
		{name: "one request waits", requests: 1, want: []string{"a"}},
		{name: "the last of three requests waits", requests: 3, want: []string{"503", "503", "a"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFailover(t, 3, "")
			third := f.bystander()
			f.down[f.leader], f.down[third] = true, true
			for range c.requests {
				f.run(3)
				f.pull("1")
			}
			f.down[third] = false // for loseMajority to find it
			end := f.loseMajority()
			end()
			f.store("a", "b", "c")
			f.expectReceived(c.want...)
		})
	}
}
