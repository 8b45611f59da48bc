package thinroutes

import (
	"fmt"
	"slices"
	"time"

	"weir/sim/internal/network"
	"weir/sim/internal/scenario"
)

// loads are the ways to fill a route. Consecutive seeds take one each.
var loads = []struct {
	start func(*run)
	// compacts is set if the leader keeps so little of its log that a follower needs a snapshot.
	compacts bool
}{
	{start: (*run).appends},
	{start: (*run).forwardedPublishes},
	{start: (*run).coreFlood},
	{start: (*run).readers},
	{start: (*run).readersOnSlowingRoutes},
	{start: (*run).appendsBesideSilence},
	{start: (*run).catchUp},
	{start: (*run).interruptedSnapshot, compacts: true},
}

// fill stores the load, while the routes are still fast.
func (r *run) fill(done func()) {
	scenario.InTurn(slices.Repeat([]func(func()){r.request(loaded, r.payload)}, r.messages), done)
}

// readers fetches a backlog through both followers.
func (r *run) readers() {
	scenario.InTurn([]func(func()){r.consumer(r.follower), r.consumer(r.outsider), r.fill, r.rest}, func() {
		r.narrow(1<<20 + 2*len(r.payload))
		r.fetch()
	})
}

// readersOnSlowingRoutes fetches while the send windows are still those of fast routes.
func (r *run) readersOnSlowingRoutes() {
	scenario.InTurn([]func(func()){r.consumer(r.follower), r.consumer(r.outsider), r.fill}, func() {
		r.when(r.replicated, func() {
			r.narrow(loadBytes)
			r.fetch()
		})
	})
}

// consumer returns a step that creates the consumer for the client of a server.
func (r *run) consumer(server int) func(done func()) {
	config := fmt.Appendf(nil, `{"stream_name":%q,"config":{"durable_name":"c%d","ack_policy":"explicit","ack_wait":%d}}`, loaded, server, time.Hour)
	return r.request(fmt.Sprintf("$JS.API.CONSUMER.DURABLE.CREATE.%s.c%d", loaded, server), config)
}

func (r *run) fetch() {
	received := 0
	for _, server := range []int{r.follower, r.outsider} {
		inbox := fmt.Sprint("fetched.", server)
		pull := scenario.Pull{Consumer: fmt.Sprintf("%s.c%d", loaded, server), Batch: r.messages, ExpiresNanos: int64(time.Minute)}
		r.count(server, inbox, &received, func() { r.clients[server].Publish(pull.Request(inbox)) })
	}
	r.await("readers", 1, func() bool { return received == 2*r.messages })
}

// count subscribes the client of a server, and counts the messages that are neither a status nor an error.
func (r *run) count(server int, subject string, n *int, subscribed func()) {
	client := r.clients[server]
	client.WhenReady(func() {
		client.Subscribe("load", subject, func(a *scenario.Answer) {
			if succeeded(a) {
				*n++
			}
		})
		client.Flush(subscribed)
	})
}

// burst publishes the whole load at once.
func (r *run) burst(server int, subject, reply string) {
	client := r.clients[server]
	client.WhenReady(func() {
		for range r.messages {
			client.Publish(scenario.Request{Subject: subject, Reply: reply, Body: r.payload})
		}
	})
}

// coreFlood fills both directions of the leader's routes with core messages.
func (r *run) coreFlood() {
	received := 0
	for server := range servers {
		r.count(server, "flood", &received, func() {})
	}

	r.rest(func() {
		r.narrow(loadBytes * 5 / 4)
		for server := range servers {
			r.burst(server, "flood", "")
		}
		r.await("core messages", 1, func() bool { return received == servers*servers*r.messages })
	})
}

func (r *run) publishAt(server, crossings int) {
	acks := 0
	r.count(server, "acks", &acks, func() { r.burst(server, loaded, "acks") })
	r.await("publishes", crossings, func() bool { return acks == r.messages })
}

func (r *run) appends() {
	r.narrow(0)
	r.publishAt(r.leader, 1)
}

// appendsBesideSilence publishes while the routes of a minority carry nothing, and stay open.
func (r *run) appendsBesideSilence() {
	r.appends()
	r.silenceOutsider()
}

func (r *run) silenceOutsider() {
	for _, other := range []int{r.leader, r.follower} {
		r.World.Route(other, r.outsider).Reshape(network.Shape{Silent: true})
		r.World.Route(r.outsider, other).Reshape(network.Shape{Silent: true})
	}
}

func (r *run) forwardedPublishes() {
	r.narrow(0)
	r.publishAt(r.outsider, 2)
}

// fallBehind stores the load without the outsider, which then returns over thin routes.
func (r *run) fallBehind(returned func()) {
	r.silenceOutsider()
	r.World.BreakRoutes(r.outsider)
	scenario.InTurn([]func(func()){r.rest, r.fill, r.rest}, func() {
		r.narrow(0)
		returned()
	})
}

// replicated reports whether both followers have applied what the leader has committed.
func (r *run) replicated() bool {
	leader := r.World.Invariants.Replica(r.leader, loaded)
	if leader == nil {
		return false
	}

	commit := leader.Commit()
	return !slices.ContainsFunc([]int{r.follower, r.outsider}, func(server int) bool {
		replica := r.World.Invariants.Replica(server, loaded)
		return replica == nil || replica.Applied().Index < commit
	})
}

func (r *run) catchUp() {
	r.fallBehind(func() { r.await("catching up", 1, r.replicated) })
}

// interruptedSnapshot breaks the route when most of a snapshot has crossed it.
func (r *run) interruptedSnapshot() {
	mostlyAcross := func() bool { return r.World.Route(r.leader, r.outsider).Carried() > loadBytes*3/4 }
	r.fallBehind(func() {
		r.when(mostlyAcross, func() { r.World.BreakRoutes(r.outsider) })
		r.await("a snapshot", 2, r.replicated)
	})
}
