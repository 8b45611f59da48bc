package integration

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"weir/spec/gate"
	"weir/spec/ident"
)

// TestChainedStreamsStoreEachMessageOnce draws streams that capture the deliveries of push consumers, their own included, and spreads them
// over a cluster. A stream must hold what was published to it, except trace-only messages, plus one copy of each other stream that feeds it.
func TestChainedStreamsStoreEachMessageOnce(t *testing.T) {
	const streams = 4
	for seed := range gate.Sample(t, 12) {
		random, c := rand.New(rand.NewPCG(seed, 0)), newCluster(t, 3)
		ask := func(call string, stream int, body string) string {
			got := c.request(random.IntN(3), fmt.Sprintf("$JS.API.%s.S%d", call, stream), body)
			if !strings.Contains(got, `"created"`) {
				t.Fatalf("seed %d: %s: %s", seed, call, got)
			}
			return got
		}
		var feeds [streams]string
		var want [streams]int
		for i := range streams {
			// The limit ends a loop, if there is one.
			config := fmt.Sprintf(`{"name":"S%d","num_replicas":%d,"max_msgs":99,"discard":"new","subjects":["s%[1]d"`, i, 1+random.IntN(3))
			ask("STREAM.CREATE", i, config+"]}")
			ask("CONSUMER.CREATE", i, fmt.Sprintf(`{"stream_name":"S%d","config":{"ack_policy":"none","deliver_subject":"d%[1]d"}}`, i))
			target := i + random.IntN(streams-i)
			feeds[target] += fmt.Sprintf(`,"d%d"`, i)
			ask("STREAM.UPDATE", i, config+feeds[i]+"]}")
			for range 3 {
				only := random.IntN(4) == 0
				hdr := fmt.Sprintf("NATS/1.0\r\nNats-Trace-Dest: _INBOX.q.1\r\nNats-Trace-Only: %t\r\n\r\n", only)
				c.exchange(random.IntN(3), func(r *rig, id ident.Conn) {
					r.send(id, fmt.Sprintf("HPUB s%d %d %[2]d\r\n%s\r\n", i, len(hdr), hdr))
				})
				if !only {
					want[i]++
				}
			}
			if target != i {
				want[target] += want[i]
			}
		}
		c.run(5)
		for i := range streams {
			if got := ask("STREAM.INFO", i, ""); !strings.Contains(got, fmt.Sprintf(`"messages":%d,`, want[i])) {
				t.Fatalf("seed %d: want %d messages: %s", seed, want[i], got)
			}
		}
	}
}

// TestReportedReplicasFollowRandomScaling scales a stream at random. At every tick, no more replicas may be shown as current than have a
// vote, and a consumer may not show more replicas than it asked for.
func TestReportedReplicasFollowRandomScaling(t *testing.T) {
	for seed := range gate.Sample(t, 6) {
		random, c := rand.New(rand.NewPCG(seed, 0)), newCluster(t, 5)
		own := 1 + random.IntN(3)
		c.create("S", own)
		c.request(0, "$JS.API.CONSUMER.CREATE.S.c", fmt.Sprintf(`{"stream_name":"S","config":{"durable_name":"c","num_replicas":%d}}`, own))
		for tick := range 40 {
			if random.IntN(6) == 0 {
				c.request(random.IntN(5), "$JS.API.STREAM.UPDATE.S", fmt.Sprintf(`{"name":"S","num_replicas":%d}`, own+random.IntN(6-own)))
			}
			if got := c.request(random.IntN(5), "$JS.API.STREAM.INFO.S", ""); strings.Count(got, `"current":true`) >= max(c.voters(16), 1) {
				t.Fatalf("seed %d, tick %d: %d replicas vote: %s", seed, tick, c.voters(16), got)
			}
			if got := c.request(random.IntN(5), "$JS.API.CONSUMER.INFO.S.c", ""); strings.Count(got, `"current":`) != own-1 {
				t.Fatalf("seed %d, tick %d: the consumer asked for %d replicas: %s", seed, tick, own, got)
			}
			c.run(1)
		}
	}
}

// voters counts the members of a group that have a vote according to its leader.
func (c *cluster) voters(group ident.Group) (voters int) {
	for _, r := range c.rigs {
		if own := r.replica(group); own != nil && own.IsLeader() {
			for _, m := range own.Members() {
				if !m.Learner {
					voters++
				}
			}
		}
	}
	return voters
}
