package integration

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"weir/transport/mqttwire"
)

// clientGroup is some clients of one kind in a mixed load. It has streams of its own, so it shares only the servers with other groups.
// Counts that are left out are 1.
type clientGroup struct {
	name string
	does clientKind

	clients     int
	connections int // by default one for each client; they are spread over the servers
	streams     int
	replicas    int
	config      string        // further fields of the streams' configuration
	account     int           // index of the account
	ownAccounts bool          // each client has an account and a stream of its own, counting from account
	roundTrip   time.Duration // to the server; by default two hops

	// A client begins its next operation when the last one has ended, after a pause and a random time whose mean is think. With every, it
	// does not wait for the end, and begins operations at random intervals of that mean.
	pause, think, every time.Duration
}

// clientKind is what the clients of a group do.
type clientKind interface {
	// prepare creates what the clients need besides their streams, and returns the function that starts them.
	prepare(g *runningGroup) (start func())
}

// runningGroup is a clientGroup on a timeline.
type runningGroup struct {
	clientGroup
	tl     *timeline
	prefix string // of the names of its streams
	chance *rand.Rand
	conns  []*timedClient
	// meters has the group's own meter, and then those of other clients that belong to it, such as subscribers.
	meters []*waitMeter
}

// connect opens the group's connections and creates its streams.
func (c clientGroup) connect(tl *timeline, prefix string) *runningGroup {
	c.clients = cmp.Or(c.clients, 1)
	c.streams = cmp.Or(c.streams, 1)
	c.roundTrip = cmp.Or(c.roundTrip, 2*hopTime)
	if c.ownAccounts {
		c.streams = c.clients
	}

	g := &runningGroup{clientGroup: c, tl: tl, prefix: prefix, chance: tl.newChance()}
	g.addMeter(c.name)
	for i := range cmp.Or(c.connections, c.clients) {
		g.conns = append(g.conns, g.newClient(i))
	}
	for i := range c.streams {
		g.createStream(g.conn(i), g.stream(i))
	}
	return g
}

func (g *runningGroup) server(i int) *timedServer { return g.tl.servers[i%len(g.tl.servers)] }
func (g *runningGroup) conn(i int) *timedClient   { return g.conns[i%len(g.conns)] }
func (g *runningGroup) stream(i int) string       { return fmt.Sprint(g.prefix, "_", i%g.streams) }

func (g *runningGroup) newClient(i int) *timedClient {
	account := g.account
	if g.ownAccounts {
		account += i
	}
	return g.server(i).connectClient(mixedAccount(account), g.roundTrip)
}

func (g *runningGroup) createStream(c *timedClient, name string) {
	const config = `{"name":"%s","subjects":["%[1]s.>"],"allow_direct":true,"num_replicas":%d%s}`
	c.call("$JS.API.STREAM.CREATE."+name, fmt.Sprintf(config, name, cmp.Or(g.replicas, 1), g.config))
}

func (g *runningGroup) addMeter(name string) *waitMeter {
	m := &waitMeter{name: name, tl: g.tl}
	g.meters = append(g.meters, m)
	return m
}

// randomTime draws from an exponential distribution.
func (g *runningGroup) randomTime(mean time.Duration) time.Duration {
	return time.Duration(g.chance.ExpFloat64() * float64(mean))
}

func (g *runningGroup) afterPause(run func()) { g.tl.after(g.pause+g.randomTime(g.think), run) }

// staggered returns a function that starts the clients at random moments of one sync.
func (g *runningGroup) staggered(start func(client int)) func() {
	return func() {
		for client := range g.clients {
			g.tl.after(time.Duration(g.chance.Int64N(int64(g.tl.syncTime))), func() { start(client) })
		}
	}
}

// repeating returns a function that starts the clients, each of which repeats an operation and measures it.
func (g *runningGroup) repeating(operation func(client int, done func())) (start func()) {
	var repeat func(client int)
	repeat = func(client int) {
		again := func() { repeat(client) }
		ended := g.meters[0].begin()
		if g.every > 0 {
			operation(client, ended)
			g.tl.after(g.randomTime(g.every), again)
			return
		}
		operation(client, func() {
			ended()
			g.afterPause(again)
		})
	}
	return g.staggered(repeat)
}

// afterCalls returns a function whose nth call calls done.
func afterCalls(n int, done func()) func() {
	return func() {
		n--
		if n == 0 {
			done()
		}
	}
}

// trackedPayloads connects the sender of a message with its receivers.
type trackedPayloads map[string]func()

// add returns a new payload, for which each receiver will call received.
func (t trackedPayloads) add(received func()) string {
	payload := fmt.Sprint(len(t))
	t[payload] = received
	return payload
}

// publishing clients send a batch of messages, and wait for all PubAcks. By default, that is one message of 128 bytes.
type publishing struct{ batch, bytes int }

func (p publishing) prepare(g *runningGroup) func() {
	batch, body := cmp.Or(p.batch, 1), strings.Repeat("x", cmp.Or(p.bytes, 128))
	return g.repeating(func(client int, done func()) {
		stored := afterCalls(batch, done)
		for range batch {
			g.conn(client).request(g.stream(client)+".a", body, stored)
		}
	})
}

// updatingKeys is clients that read a key of one bucket, and then write it. The figures of the watchers count from a write until the last
// watcher has its value.
type updatingKeys struct{ watchers int }

func (u updatingKeys) prepare(g *runningGroup) func() {
	bucket := g.stream(0)
	key := func(client int) string { return fmt.Sprint(bucket, ".", client) }
	for client := range g.clients {
		g.conn(client).call(key(client), "first value")
	}

	values := trackedPayloads{}
	for i := range u.watchers {
		const config = `{"stream_name":%q,"config":{"ack_policy":"none","mem_storage":true,"num_replicas":1,"deliver_policy":"new","deliver_subject":%q}}`
		c := g.newClient(i)
		c.onDelivery = func(_, value string) { values[value]() }
		c.call(fmt.Sprint("$JS.API.CONSUMER.CREATE.", bucket, ".W", i), fmt.Sprintf(config, bucket, c.inbox))
	}

	gets, watched := g.addMeter("their gets"), g.addMeter("their watchers")
	return g.repeating(func(client int, done func()) {
		c, got := g.conn(client), gets.begin()
		c.request("$JS.API.DIRECT.GET."+bucket+"."+key(client), "", func() {
			got()
			c.request(key(client), values.add(afterCalls(u.watchers, watched.begin())), done)
		})
	})
}

// pulling says how a worker gets and acknowledges its jobs.
type pulling struct {
	fetch         int // jobs in each pull request; by default the worker keeps 250 to 500 requested, as Consume of nats.go does
	maxAckPending int
	confirmAcks   bool
}

// newWorker returns a function that starts a worker, which handles the messages of a stream one at a time.
func (p pulling) newWorker(c *timedClient, stream string, handle func(body string, done func())) (start func()) {
	const config = `{"stream_name":%q,"config":{"durable_name":"C","ack_policy":"explicit","max_ack_pending":%d}}`
	c.call("$JS.API.CONSUMER.CREATE."+stream+".C", fmt.Sprintf(config, stream, cmp.Or(p.maxAckPending, 1000)))
	pull := func(jobs int) { c.publish("$JS.API.CONSUMER.MSG.NEXT."+stream+".C", c.inbox, fmt.Sprint(jobs)) }

	var jobs []func() // the first is being handled
	finished, refill := 0, cmp.Or(p.fetch, 250)
	next := func() {
		finished++
		if finished%refill == 0 {
			pull(refill)
		}
		jobs = jobs[1:]
		if len(jobs) > 0 {
			jobs[0]()
		}
	}
	c.onDelivery = func(ackSubject, body string) {
		ack := func() {
			if p.confirmAcks {
				c.request(ackSubject, "", next)
				return
			}
			c.publish(ackSubject, "", "")
			next()
		}
		jobs = append(jobs, func() { handle(body, ack) })
		if len(jobs) == 1 {
			jobs[0]()
		}
	}
	return func() { pull(cmp.Or(p.fetch, 500)) }
}

// working clients share the backlog of one stream, and need the group's pause for each job. A wait lasts from the end of that pause until
// the worker can begin its next job.
type working struct {
	pulling
	results bool // a worker publishes a result to another stream, and acks its job when it has the PubAck
}

func (w working) prepare(g *runningGroup) func() {
	const backlog, chunk = 3000, 100
	for range backlog / chunk {
		g.conn(0).send(strings.Repeat("PUB "+g.stream(0)+".a 3\r\njob\r\n", chunk))
	}
	countJob := afterCalls(backlog, func() { g.tl.t.Fatalf("%s: the backlog is too short for this rate", g.name) })
	results := g.prefix + "_results"
	g.createStream(g.conn(0), results)

	var starts []func()
	for _, c := range g.conns {
		endWait := func() {}
		starts = append(starts, w.newWorker(c, g.stream(0), func(_ string, done func()) {
			endWait()
			countJob()
			g.afterPause(func() {
				endWait = g.meters[0].begin()
				if w.results {
					c.request(results+".a", "result", done)
				} else {
					done()
				}
			})
		}))
	}
	return g.staggered(func(client int) { starts[client]() })
}

// feedingPipeline is clients that publish to the group's first stream. A worker for each stream passes the message on to the next stream,
// and the operation ends when the last worker has it.
type feedingPipeline struct{ pulling }

func (p feedingPipeline) prepare(g *runningGroup) func() {
	messages := trackedPayloads{}
	for stage := range g.streams {
		c := g.newClient(stage + 1)
		start := p.newWorker(c, g.stream(stage), func(body string, done func()) {
			if stage+1 < g.streams {
				c.request(g.stream(stage+1)+".a", body, done)
				return
			}
			done()
			messages[body]()
		})
		start()
	}
	return g.repeating(func(client int, done func()) {
		g.conn(client).request(g.stream(0)+".a", messages.add(done), func() {})
	})
}

// publishingMQTT is devices that publish to one subscriber.
type publishingMQTT struct{ qos byte }

func (p publishingMQTT) prepare(g *runningGroup) func() {
	topic, messages := []byte(g.prefix), trackedPayloads{}
	var devices []*timedDevice
	for i := range g.clients {
		devices = append(devices, g.server(i).connectDevice(g.roundTrip))
	}
	subscriber := g.server(0).connectDevice(g.roundTrip)
	subscriber.onMessage = func(payload string) { messages[payload]() }
	subscriber.call(mqttwire.Packet{Type: mqttwire.SUBSCRIBE, Filters: []mqttwire.Filter{{Topic: topic, QoS: p.qos}}})

	delivered := g.addMeter("the subscriber")
	return g.repeating(func(client int, done func()) {
		payload := messages.add(delivered.begin())
		devices[client].request(mqttwire.Packet{Type: mqttwire.PUBLISH, QoS: p.qos, Topic: topic, Payload: []byte(payload)}, done)
	})
}
