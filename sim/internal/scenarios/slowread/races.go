package slowread

import (
	"fmt"
	"time"

	"weir/sim/internal/sites"
	"weir/sim/world"
)

// A worker can change its mind while its message is being read. These races are for a single server: between servers, a delivery may
// cross an ack, or be lost with its subscription.

// raceReadTime is how long a read takes in a race. The worker acts when a third of it has passed.
const raceReadTime = 90 * time.Millisecond

// ackDuringRead acknowledges a message late, while it is read for its redelivery. It must not come after the confirmation.
func (r *run) ackDuringRead() {
	const stream = "LATE"
	next := r.storeOne(stream, time.Second)
	first := r.pullOne(next)
	if first == "" {
		r.Fail(sites.NoProgress, "%s has not delivered its message", stream)
		return
	}
	r.evict(stream)

	confirmed := false
	r.client.Subscribe("late", "", func(m *sites.Message) {
		if confirmed && m.Reply != "" {
			r.Fail("consumer-redelivered", "%s arrived after the confirmation of its ack", m.Reply)
		}
	})
	r.client.PublishRequest(next, "late", nil)
	r.Sleep(raceReadTime / 3)
	r.client.RequestAsync(first, nil, func(*sites.Message) { confirmed = true })
	r.Sleep(time.Second)
}

// leaveDuringRead unsubscribes while a message is read. It has reached nobody, so the next worker need not wait for its ack wait to end.
func (r *run) leaveDuringRead() {
	const stream = "LEFT"
	next := r.storeOne(stream, time.Hour)
	r.evict(stream)

	unsubscribe := r.client.Subscribe("left", "", func(*sites.Message) {
		r.Fail("scenario-idle", "the message of %s has come from memory, so the run shows nothing", stream)
	})
	r.client.PublishRequest(next, "left", nil)
	r.Sleep(raceReadTime / 3)
	unsubscribe()
	r.Sleep(time.Second)

	if r.pullOne(next) == "" {
		r.Fail("consumer-lost", "%s holds back a message that has reached nobody", stream)
	}
}

// pullOne returns the ack subject of the next delivery, or "" if none comes.
func (r *run) pullOne(next string) (ack string) {
	unsubscribe := r.client.Subscribe("one", "", func(m *sites.Message) { ack = m.Reply })
	defer unsubscribe()
	r.client.PublishRequest(next, "one", nil)
	r.Await(5*time.Second, func() bool { return ack != "" })
	return ack
}

// storeOne creates a stream with one message and a consumer of it, and returns the subject of pull requests.
func (r *run) storeOne(stream string, ackWait time.Duration) string {
	const consumer = `{"stream_name":%q,"config":{"durable_name":"c","filter_subject":"%[1]s.job","ack_policy":"explicit","ack_wait":%d}}`
	r.client.API("$JS.API.STREAM.CREATE."+stream, fmt.Sprintf(`{"name":%q,"subjects":["%[1]s.*"]}`, stream), nil)
	r.client.API("$JS.API.CONSUMER.CREATE."+stream+".c", fmt.Sprintf(consumer, stream, ackWait), nil)
	r.client.Publish(stream+".job", make([]byte, 2000))
	return "$JS.API.CONSUMER.MSG.NEXT." + stream + ".c"
}

// evict pushes that message out of memory, and makes the reads of the next second slow.
func (r *run) evict(stream string) {
	for range 8 {
		r.client.Publish(stream+".filler", make([]byte, 2000))
		r.Sleep(time.Second)
	}
	r.Hub.SlowDisk(0, world.Slowdown{From: int64(r.Now()), Until: int64(r.Now() + time.Second), Calls: world.StoreReads, Delay: raceReadTime})
}
