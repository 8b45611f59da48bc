//go:build unix

package drill

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
	"weir/linearizability/history"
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

// The subscribers that must get every acknowledged message.
const (
	// itsDevice stands for the device to which a message is sent.
	itsDevice = "its device"
	// offlineSession subscribes to the messages of all devices, and connects only after each round. A device mostly has its message before
	// the kill, so only this session shows whether the servers have kept it.
	offlineSession = "the offline session"
	offlineID      = "offline"
)

// MQTT gives each client a durable session with one QoS 1 filter on three servers. In each round every device is sent a message, and halfway
// through the server that leads the sessions is killed. Every session has to go on, and to get its acknowledged messages. The times
// are from the kill until all devices are connected and have their message.
func MQTT(ctx context.Context, o Options) (*Report, error) {
	return withDir(o, func(dir string, report *Report) error {
		cluster, err := newCluster(&o, dir, clusterSize, "")
		if err != nil {
			return err
		}
		defer cluster.KillAll()
		for _, s := range cluster.Servers {
			if err := s.Configure(s.MQTTBlock()); err != nil {
				return err
			}
		}
		if err := startAll(ctx, cluster); err != nil {
			return err
		}

		return runSchedule(ctx, &o, cluster, report, func(r *run) error {
			r.subscribers = map[string][]string{sessionStream: {itsDevice, offlineSession}}
			f := &fleet{run: r, devices: make([]device, o.Clients), dialing: make(chan struct{}, dialsAtOnce)}
			defer report.check(sessionMade, sessionResumed, delivered, deliveredAgain)
			return f.schedule(ctx)
		})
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
	*run
	devices []device
	dialing chan struct{}
}

// device is what the drill knows of one client.
type device struct {
	// server is the one that the device is connected to, or nil.
	server atomic.Pointer[testbed.Server]
	// sent is the ID of the newest publish to the device, and received that of the newest message that it has.
	sent, received atomic.Uint64
}

// schedule connects the devices and runs the rounds.
func (f *fleet) schedule(ctx context.Context) error {
	if err := f.subscribeOffline(ctx); err != nil {
		return err
	}

	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()

	begin := time.Now()
	for i := range f.devices {
		running.Go(func() { f.serve(ctx, i) })
	}
	if err := f.await(ctx, nil); err != nil {
		return err
	}
	f.say("%d sessions after %v", len(f.devices), time.Since(begin).Round(time.Millisecond))

	light := traffic{clients: clusterSize, pause: lightPause, interruptible: true}
	err := f.eachRound(ctx, light, "all devices were back and had their message", func() (time.Duration, error) {
		took, err := f.killUnderLoad(ctx)
		return took, errors.Join(err, f.readOffline(ctx))
	})
	if errors.Is(err, errBehind) && ctx.Err() == nil {
		f.report.Wrong = append(f.report.Wrong, err.Error())
		return nil // The judge says which messages are missing.
	}
	return err
}

// subscribeOffline makes the offline session.
func (f *fleet) subscribeOffline(ctx context.Context) error {
	return retry(ctx, func(ctx context.Context) error {
		// A clean start ends the session that an earlier drill has left in the directory.
		clean, _, err := f.dial(ctx, offlineID, false, 0)
		if err != nil {
			return err
		}
		clean.Close()

		c, _, err := f.dial(ctx, offlineID, true, 0)
		if err != nil {
			return err
		}
		defer c.Close()
		return c.Subscribe("+/orders", 1)
	})
}

// readOffline connects the offline session until it has the newest message of each device, or none has come for mqttPatience.
func (f *fleet) readOffline(ctx context.Context) error {
	missing := map[uint64]bool{}
	for i := range f.devices {
		missing[f.devices[i].sent.Load()] = true
	}

	client := f.log.NewClient()
	return retry(ctx, func(ctx context.Context) error {
		c, _, err := f.dial(ctx, offlineID, true, 0)
		if err != nil {
			return err
		}
		defer c.Close()

		for len(missing) > 0 {
			p, err := c.Receive()
			if errors.Is(err, os.ErrDeadlineExceeded) {
				break // The judge says which messages are missing.
			}
			if err != nil {
				return err
			}
			delete(missing, recordDelivery(client, offlineSession, string(p.Topic), p.Payload))
		}
		return c.Flush()
	})
}

// recordDelivery records a message that a subscriber has got, and returns the ID of its publish.
func recordDelivery(client *record.Client, subscriber, topic string, payload []byte) uint64 {
	op := client.Begin(history.Record{Kind: history.Deliver, Stream: sessionStream, Subject: topic, Value: record.Value(payload)})
	op.Consumer = subscriber
	client.Log.End(op, history.OK)
	return op.Value
}

func topicOf(device int) string { return fmt.Sprintf("device%d/orders", device) }

// killUnderLoad is one round.
func (f *fleet) killUnderLoad(ctx context.Context) (time.Duration, error) {
	victim, err := f.leaderOf(ctx, sessionStream)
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
			errs[i] = f.send(ctx, i, func() {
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
	err = f.await(ctx, victim)
	return time.Since(killed), err
}

// errBehind means that the devices have not recovered in time.
var errBehind = errors.New("the devices are behind")

// await waits until all devices have their newest message, and are connected to a server other than dead.
func (f *fleet) await(ctx context.Context, dead *testbed.Server) error {
	return retry(ctx, func(context.Context) error {
		away, lacking := 0, 0
		for i := range f.devices {
			d := &f.devices[i]
			if at := d.server.Load(); at == nil || at == dead {
				away++
			}
			if d.received.Load() < d.sent.Load() {
				lacking++
			}
		}

		if away+lacking > 0 {
			return fmt.Errorf("%w: %d are not connected, and %d lack an acknowledged message", errBehind, away, lacking)
		}
		return nil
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
			f.count(sessionMade, nil)
		case c.Resumed:
			f.count(sessionResumed, nil)
		default:
			f.count("sessions lost", nil)
		}
		f.devices[i].server.Store(server)
		f.receive(ctx, c, i)
		f.devices[i].server.Store(nil)
	}
}

// receive takes messages until the connection ends.
func (f *fleet) receive(ctx context.Context, c *testbed.MQTTClient, i int) {
	defer c.Close()
	defer context.AfterFunc(ctx, c.Close)()
	c.Patience = 0

	d, client := &f.devices[i], f.log.NewClient()
	for {
		p, err := c.Receive()
		if err != nil {
			return
		}

		// It is recorded under the device's own topic, so that the message of another device counts as invented.
		if id := recordDelivery(client, itsDevice, topicOf(i), p.Payload); id > d.received.Load() {
			f.count(delivered, nil)
			d.received.Store(id)
		} else {
			f.count(deliveredAgain, nil)
		}
	}
}

// send publishes the message of a round to one sender's share of the devices. After a broken connection it repeats the unacknowledged ones.
func (f *fleet) send(ctx context.Context, sender int, acknowledged func()) error {
	ctx, cancel := context.WithTimeout(ctx, readyMax)
	defer cancel()

	client := f.log.NewClient()
	var waiting []*record.Op
	for i := sender; i < len(f.devices); i += senders {
		op := client.Begin(history.Record{Kind: history.Publish, Stream: sessionStream, Subject: topicOf(i)})
		f.devices[i].sent.Store(op.ID)
		waiting = append(waiting, op)
	}

	for len(waiting) > 0 {
		c, server, err := f.dial(ctx, "sender"+strconv.Itoa(sender), false, sender)
		if err != nil {
			return err
		}
		for inFlight := 0; len(waiting) > 0; inFlight-- {
			for ; inFlight < min(sendWindow, len(waiting)); inFlight++ {
				op, packetID := waiting[inFlight], uint16(1+(len(waiting)-inFlight)%sendWindow)
				op.Server = server.Name
				c.Queue(&mqttwire.Packet{Type: mqttwire.PUBLISH, QoS: 1, ID: packetID, Topic: []byte(op.Subject), Payload: record.Payload(op.ID, 0)})
			}
			if _, err := c.Expect(mqttwire.PUBACK); err != nil {
				break
			}
			f.log.End(waiting[0], history.OK)
			waiting = waiting[1:]
			acknowledged()
		}
		c.Close()
	}
	return nil
}
