package integration

import (
	"fmt"
	"strings"
	"testing"
)

// runBacklog is the number of messages that the workers of these tests wait for.
const runBacklog = 40

// withConsumer returns servers whose stream S has a consumer C. stream and consumer are JSON fields, as in an optionRow.
func withConsumer(t *testing.T, servers int, stream, consumer string) *lockstep {
	l := newLockstep(t, servers, strings.TrimSuffix(","+stream, ","))
	l.caller(l.leader).ask(createC, `{"stream_name":"S","config":{"name":"C",`+consumer+`}}`, `"created"`)
	return l
}

// pullBytes sends a request with a max_bytes that is never reached.
func (c *caller) pullBytes() { c.publish(nextC, c.inbox, `{"batch":100,`+mebibytePull+`}`) }

// deliveries returns how many deliveries have been received.
func (c *caller) deliveries() int { return len(ackSubjects.FindAllString(c.received(), -1)) }

// storeBacklog publishes runBacklog messages to the waiting workers, and returns as soon as the messages are stored.
func (l *lockstep) storeBacklog() {
	c := l.caller(l.leader)
	optionRow{messages: runBacklog}.send(c)
	c.await(fmt.Sprintf(`"seq":%d`, runBacklog))
}

func TestLeavingAnOrderedConsumerDuringASyncLosesNoRun(t *testing.T) {
	for _, row := range []struct {
		name, stream string
		servers      int
		shared       bool
	}{
		{name: "shared by two workers", servers: 3, shared: true},
		{name: "on an interest stream", servers: 1, stream: `"retention":"interest"`},
	} {
		t.Run(row.name, func(t *testing.T) {
			l := withConsumer(t, row.servers, row.stream, syncedOrdered)
			leaves, stays := l.caller(l.leader), l.caller(l.leader)
			leaves.pullBytes()
			if row.shared {
				stays.pullBytes()
			} else {
				leaves.pullBytes()
			}

			optionRow{messages: runBacklog}.send(l.caller(l.leader))
			l.await(func() bool { return awaitsSync(leaves.rig) })
			leaves.write([]byte("UNSUB 1\r\n"))
			stays.pullBytes()
			l.run(1)

			if lost := runBacklog - leaves.deliveries() - stays.deliveries(); lost != 1 {
				t.Errorf("%d messages are lost, want 1", lost)
			}
		})
	}
}

// Client libraries send their next request before the previous one has ended.
func TestOverlappingRequestsOfAnOrderedConsumerShareASync(t *testing.T) {
	for _, consumer := range []string{syncedOrdered, syncedOrdered + "," + onlyHeaders} {
		for distance := range 2 {
			l := withConsumer(t, 3, "", consumer)
			c := l.caller(l.leader + distance)
			c.pullBytes()
			c.pullBytes()
			l.storeBacklog()

			got := l.await(func() bool { return c.deliveries() == runBacklog })
			if got.syncs > 2 {
				t.Errorf("with %s, %d hops from the leader, the backlog takes %d syncs, want at most 2", consumer, distance, got.syncs)
			}
		}
	}
}
