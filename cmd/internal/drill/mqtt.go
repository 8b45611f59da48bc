//go:build unix

package drill

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"weir/cmd/internal/testbed"
	"weir/transport/mqttwire"
)

// sessionStream is the stream in which Weir keeps the MQTT sessions of an account.
const sessionStream = "$MQTT_weir"

const (
	// dialsAtOnce bounds the devices that are connecting, so that the kernel's queue of a port does not overflow.
	dialsAtOnce = 256
	// senders publish to the devices, each with sendWindow messages in flight.
	senders    = 8
	sendWindow = 64
	// mqttPatience is how long a client waits for an answer before it tries the next server.
	mqttPatience = 15 * time.Second
)

// MQTT gives each client a durable session with one QoS 1 filter on three servers. In each round every device is sent a message, and halfway
// through the server that leads the sessions is killed. Every session has to go on, and to get its acknowledged messages in order. The times
// are from the kill until all devices are connected and have their message.
func MQTT(ctx context.Context, o Options) (*Report, error) {
	return withDir(o, func(dir string) (*Report, error) {
		cluster, err := newCluster(&o, dir, clusterSize, "")
		if err != nil {
			return nil, err
		}
		defer cluster.KillAll()
		for _, s := range cluster.Servers {
			if err := s.Configure(s.MQTTBlock()); err != nil {
				return nil, err
			}
		}
		if err := startAll(ctx, cluster); err != nil {
			return nil, err
		}
		f := &fleet{cluster: cluster, devices: make([]device, o.Clients), dialing: make(chan struct{}, dialsAtOnce), count: counter{counts: map[string]int{}}}
		r := &Report{}
		err = f.run(ctx, &o, r)
		r.Counts = f.count.counts
		r.check(sessionMade, sessionResumed, delivered, deliveredAgain)
		r.Wrong = append(r.Wrong, cluster.Crashes()...)
		return r, err
	})
}

// The outcomes that are fine.
const (
	sessionMade    = "sessions made"
	sessionResumed = "sessions resumed"
	delivered      = "messages delivered"
	deliveredAgain = "messages delivered again, as QoS 1 allows"
)

// fleet is the devices of the drill.
type fleet struct {
	cluster *testbed.Cluster
	devices []device
	dialing chan struct{}
	count   counter
}

// device is what the drill knows of one client.
type device struct {
	// server is the one that the device is connected to, or nil.
	server atomic.Pointer[testbed.Server]
	// round is that of its newest message.
	round atomic.Int64
}

func (f *fleet) run(ctx context.Context, o *Options, r *Report) error {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	begin := time.Now()
	for i := range f.devices {
		running.Go(func() { f.serve(ctx, i) })
	}
	if err := f.await(ctx, 0, nil); err != nil {
		return err
	}
	_, _ = fmt.Fprintf(o.Out, "%d sessions after %v\n", len(f.devices), time.Since(begin).Round(time.Millisecond))
	for round := 1; round <= o.Rounds; round++ {
		took, err := f.killUnderLoad(ctx, round)
		if err != nil {
			return err
		}
		r.Times = append(r.Times, took)
		_, _ = fmt.Fprintf(o.Out, "round %d: all devices were back and had their message after %v\n", round, took.Round(time.Millisecond))
		if err := startAll(ctx, f.cluster); err != nil {
			return err
		}
	}
	return nil
}

// killUnderLoad is one round.
func (f *fleet) killUnderLoad(ctx context.Context, round int) (time.Duration, error) {
	victim, err := f.leader(ctx)
	if err != nil {
		return 0, err
	}
	var killed time.Time
	kill := sync.OnceFunc(func() {
		victim.Kill()
		killed = time.Now()
	})
	var acknowledged atomic.Int64
	errs := make([]error, senders)
	var sending sync.WaitGroup
	for i := range senders {
		sending.Go(func() {
			errs[i] = f.send(ctx, i, round, func() {
				if 2*acknowledged.Add(1) >= int64(len(f.devices)) {
					kill()
				}
			})
		})
	}
	sending.Wait()
	if err := errors.Join(errs...); err != nil {
		return 0, err
	}
	err = f.await(ctx, round, victim)
	return time.Since(killed), err
}

// leader returns the server that leads the sessions.
func (f *fleet) leader(ctx context.Context) (leader *testbed.Server, err error) {
	admin, err := f.cluster.Admin(testbed.AppUser)
	if err != nil {
		return nil, err
	}
	defer admin.Conn.Close()
	err = await(ctx, func(ctx context.Context) error {
		return testbed.Retry(ctx, func(context.Context) error {
			name, err := admin.Leader(sessionStream)
			for _, s := range f.cluster.Servers {
				if s.Name == name {
					leader = s
					return nil
				}
			}
			return errors.Join(fmt.Errorf("%s has no leader", sessionStream), err)
		})
	})
	return leader, err
}

// await waits until all devices have the message of a round, and are connected to a server other than dead.
func (f *fleet) await(ctx context.Context, round int, dead *testbed.Server) error {
	return await(ctx, func(ctx context.Context) error {
		return testbed.Retry(ctx, func(context.Context) error {
			away, lacking := 0, 0
			for i := range f.devices {
				if at := f.devices[i].server.Load(); at == nil || at == dead {
					away++
				}
				if f.devices[i].round.Load() < int64(round) {
					lacking++
				}
			}
			if away+lacking > 0 {
				return fmt.Errorf("%d devices are not connected, and %d lack an acknowledged message", away, lacking)
			}
			return nil
		})
	})
}

// dial tries the servers in turn, beginning with the one of a number, until one accepts the client or ctx ends.
func (f *fleet) dial(ctx context.Context, id string, durable bool, turn int) (*testbed.MQTTClient, *testbed.Server, error) {
	f.dialing <- struct{}{}
	defer func() { <-f.dialing }()
	for tried := 0; ctx.Err() == nil; tried++ {
		s := f.cluster.Servers[(turn+tried)%clusterSize]
		if c, err := testbed.DialMQTT(s.MQTT, id, durable, mqttPatience); err == nil {
			return c, s, nil
		}
		if tried%clusterSize == clusterSize-1 {
			testbed.Sleep(ctx, testbed.RetryEvery)
		}
	}
	return nil, nil, fmt.Errorf("connect %s: %w", id, ctx.Err())
}

// serve keeps a device connected until ctx ends. It subscribes only once, so a session that is lost or incomplete shows.
func (f *fleet) serve(ctx context.Context, i int) {
	id := "device" + strconv.Itoa(i)
	for subscribed := false; ; {
		c, server, err := f.dial(ctx, id, true, i)
		if err != nil {
			return
		}
		switch {
		case !subscribed:
			if c.Subscribe(id+"/#", 1) != nil {
				c.Close()
				continue
			}
			subscribed = true
			f.count.note(sessionMade, nil)
		case c.Resumed:
			f.count.note(sessionResumed, nil)
		default:
			f.count.note("sessions lost", nil)
		}
		f.devices[i].server.Store(server)
		f.receive(ctx, c, &f.devices[i])
		f.devices[i].server.Store(nil)
	}
}

// receive takes messages until the connection ends.
func (f *fleet) receive(ctx context.Context, c *testbed.MQTTClient, d *device) {
	defer c.Close()
	defer context.AfterFunc(ctx, c.Close)()
	c.Patience = 0
	for {
		p, err := c.Receive()
		if err != nil {
			return
		}
		round, _ := strconv.ParseInt(string(p.Payload), 10, 64) // 0 for what is no round
		switch newest := d.round.Load(); {
		case round == newest+1:
			f.count.note(delivered, nil)
			d.round.Store(round)
		case round > 0 && round <= newest:
			f.count.note(deliveredAgain, nil)
		default:
			f.count.note("messages that were never sent", nil)
		}
	}
}

// send publishes the message of a round to one sender's share of the devices. After a broken connection it repeats the unacknowledged ones.
func (f *fleet) send(ctx context.Context, sender, round int, acknowledged func()) error {
	ctx, cancel := context.WithTimeout(ctx, readyMax)
	defer cancel()
	var waiting []int
	for i := sender; i < len(f.devices); i += senders {
		waiting = append(waiting, i)
	}
	for len(waiting) > 0 {
		c, _, err := f.dial(ctx, "sender"+strconv.Itoa(sender), false, sender)
		if err != nil {
			return err
		}
		for inFlight := 0; len(waiting) > 0; inFlight-- {
			for ; inFlight < min(sendWindow, len(waiting)); inFlight++ {
				to := waiting[inFlight]
				c.Queue(&mqttwire.Packet{
					Type: mqttwire.PUBLISH, QoS: 1, ID: uint16(1 + to/senders%sendWindow), Topic: fmt.Appendf(nil, "device%d/orders", to), Payload: []byte(strconv.Itoa(round)),
				})
			}
			if _, err := c.Expect(mqttwire.PUBACK); err != nil {
				break
			}
			waiting = waiting[1:]
			acknowledged()
		}
		c.Close()
	}
	return nil
}
