package drains

import (
	"fmt"
	"time"

	"weir/linearizability/consumers"
	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/sites"
	"weir/sim/world"
)

// In these stories, a worker drains while its delivery is delayed. By the time the delivery turns out to have reached nobody, the job has
// gone to a second worker, because the ack wait has ended or the consumer was reset. To release the first delivery then would undo the
// second, and the job would come twice with the same delivery count.

// delay is how long the first delivery is held up. It is too short for an election, or for the end of a route.
const delay = 450 * time.Millisecond

// lateJob is a stream with one job, and its consumer W.
type lateJob struct {
	*sites.Pair
	stream   string
	leader   int
	atLeader *sites.Client
}

func newLateJob(pair *sites.Pair, stream string, ackWait time.Duration) *lateJob {
	const consumer = `{"stream_name":%q,"config":{"durable_name":"W","filter_subject":"%[1]s.job","ack_policy":"explicit","ack_wait":%d}}`
	admin, replicas := pair.Hub.Connect(0), min(pair.Hub.Machines(), 3)
	admin.API("$JS.API.STREAM.CREATE."+stream, fmt.Sprintf(`{"name":%q,"subjects":["%[1]s.*"],"num_replicas":%d}`, stream, replicas), nil)
	admin.API("$JS.API.CONSUMER.CREATE."+stream+".W", fmt.Sprintf(consumer, stream, ackWait), nil)

	leader, _ := pair.Hub.Invariants.StreamLeader(stream)
	leader = max(leader, 0)
	return &lateJob{Pair: pair, stream: stream, leader: leader, atLeader: pair.Hub.Connect(leader)}
}

func (j *lateJob) publish(token string) {
	j.atLeader.Request(j.stream+"."+token, make([]byte, 2000), time.Second)
}

// pull starts a worker that fetches one job at a time.
func (j *lateJob) pull(client *sites.Client, worker string, each func(*sites.Message)) (drain func()) {
	inbox := worker + "." + j.stream
	fetch := func() { client.PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+j.stream+".W", inbox, nil) }
	drain = client.Subscribe(inbox, "", func(m *sites.Message) {
		each(m)
		fetch()
	})
	fetch()
	return drain
}

// delayOnRoute cuts off the server of the first worker, so that it gives the delivery back late.
func (j *lateJob) delayOnRoute() {
	follower := (j.leader + 1) % j.Hub.Machines()
	drain := j.pull(j.Hub.Connect(follower), "first", func(*sites.Message) {})
	j.Sleep(10 * tick)

	j.Hub.Inject(plan.Fault{Kind: plan.FaultPartition, On: plan.ShapeBoth, Hold: true, Nodes: 1 << follower, DurMillis: delay.Milliseconds()})
	drain()
	j.publish("job")
	j.Sleep(10 * tick)
}

// delayOnDisk lets the first worker drain while the job is being read. The server must have a small cache.
func (j *lateJob) delayOnDisk() {
	j.publish("job")
	for range 8 {
		j.publish("filler")
		j.Sleep(time.Second) // Only blocks that have been written leave the cache.
	}

	j.Hub.SlowDisk(j.leader, world.Slowdown{From: int64(j.Now()), Until: int64(j.Now() + delay), Calls: world.StoreReads, Delay: delay})
	drain := j.pull(j.atLeader, "first", func(*sites.Message) {
		j.Fail("scenario-idle", "the job of %s has come from memory, so the run shows nothing", j.stream)
	})
	j.Sleep(10 * tick)
	drain()
}

func (j *lateJob) reset() { j.atLeader.API("$JS.API.CONSUMER.RESET."+j.stream+".W", "", nil) }

// checkSecondWorker takes the job as often as it comes, and never acknowledges it.
func (j *lateJob) checkSecondWorker() {
	seen := consumers.History{Name: j.stream}
	drain := j.pull(j.atLeader, "second", func(m *sites.Message) {
		if d, isJob := response.ParseDelivery([]byte(m.Reply)); isJob {
			seen.Deliveries = append(seen.Deliveries, d.Seen(0, int64(j.Now())))
		}
	})
	j.Sleep(3 * delay)
	drain()

	if len(seen.Deliveries) == 0 {
		j.Fail(stranded, "the job of %s has not reached the second worker", j.stream)
	}
	j.CheckConsumer(&seen)
}
