//go:build unix

package bench

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/testbed"
	"weir/transport/mqttwire"
)

// In these works the server of the trial is a hub with a stream. MQTT devices publish at QoS 1 to a second server, the site, which is a leaf
// node of the hub. A message counts when the hub has stored it, and the processor time is that of both servers.
var siteWorks = []work{
	{name: "mqtt-site", about: "100 MQTT devices at a leaf node await each PUBACK, and a stream at the hub stores their messages",
		drive: siteLoad{devices: 100, window: 1}.drive, hub: true, plainSockets: true, always: true},
	{name: "mqtt-site-pipelined", about: "the same with 20 devices that each send 100 messages at a time",
		drive: pipelinedSite.drive, hub: true, plainSockets: true, always: true},
	{name: "mqtt-site-backlog", about: "the hub stores what the leaf node has kept through an outage; nats-server keeps nothing",
		drive: driveSiteBacklog, hub: true, plainSockets: true, once: true, weirOnly: true},
}

// siteLoad is a number of devices, each of which sends a window of messages and then awaits their PUBACKs.
type siteLoad struct{ devices, window int }

var pipelinedSite = siteLoad{devices: 20, window: 100}

// site is a leaf node with its devices, and the stream at the hub.
type site struct {
	siteLoad
	clients []*testbed.MQTTClient
	stream  jetstream.Stream
	// acknowledged counts the messages that the stream must get.
	acknowledged atomic.Int64
}

func (l siteLoad) drive(t *trial) (sample, error) {
	s, err := t.startSite(l)
	if err != nil {
		return nil, err
	}
	return t.timed(t.work, func(until time.Time) (int, error) {
		before := s.acknowledged.Load()
		if err := s.publish(func() bool { return time.Now().Before(until) }); err != nil {
			return 0, err
		}
		_, err := s.awaitStored(t.ctx, s.acknowledged.Load())
		return int(s.acknowledged.Load() - before), err
	})
}

// driveSiteBacklog times the backlog from its first message on, so that the wait for the site to dial again does not count.
func driveSiteBacklog(t *trial) (sample, error) {
	s, err := t.startSite(pipelinedSite)
	if err != nil {
		return nil, err
	}
	hub, beforeOutage := t.nodes[0], s.acknowledged.Load()
	if err := hub.Stop(); err != nil {
		return nil, err
	}
	if err := s.publish(func() bool { return s.acknowledged.Load() < int64(t.Stored) }); err != nil {
		return nil, err
	}

	if err := errors.Join(hub.Start(), hub.AwaitHealthy(t.ctx)); err != nil {
		return nil, err
	}
	if s.stream, err = t.streamAtHub(); err != nil {
		return nil, err
	}
	begun, err := s.awaitStored(t.ctx, beforeOutage+1)
	if err != nil {
		return nil, err
	}
	return t.once(t.work, func() (int, error) {
		stored, err := s.awaitStored(t.ctx, s.acknowledged.Load())
		return int(stored - begun), err
	})
}

// startSite makes the stream, starts the site as the second node of the trial, and returns once messages get from there to the stream.
func (t *trial) startSite(l siteLoad) (s *site, err error) {
	if err := t.stream(); err != nil {
		return nil, err
	}
	s = &site{siteLoad: l}
	if s.stream, err = t.streamAtHub(); err != nil {
		return nil, err
	}
	leaf, err := t.startLeaf()
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(t.ctx, startMax)
	defer cancel()
	for len(s.clients) < l.devices {
		err := leaf.Await(ctx, 10*pollEach, func(context.Context) error {
			c, err := testbed.DialMQTT(leaf.MQTT, "device"+strconv.Itoa(len(s.clients)), false, ackMax)
			if err == nil {
				context.AfterFunc(t.ctx, c.Close)
				s.clients = append(s.clients, c)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return s, s.awaitLink(ctx, leaf)
}

func (t *trial) startLeaf() (*testbed.Server, error) {
	addresses, err := testbed.FreeAddresses(1, t.Port)
	if err != nil {
		return nil, err
	}
	cluster, err := testbed.New(testbed.Options{
		Nodes: 1, Dir: t.dir, Addresses: addresses, Command: t.command(t.server.binary), Name: "site", Prefix: "site", Anonymous: true,
		JetStream: "domain: site\n" + t.server.extra, SyncDelay: t.SyncDelay, Env: t.env,
		Settings: fmt.Sprintf("leafnodes { remotes: [{ url: %q }] }", "nats-leaf://"+t.nodes[0].Leaf),
	})
	if err != nil {
		return nil, err
	}

	leaf := cluster.Servers[0]
	t.nodes = append(t.nodes, leaf)
	if err := t.volumes.mountFor(&t.Options, cluster.Servers); err != nil {
		return nil, err
	}
	context.AfterFunc(t.ctx, cluster.KillAll)
	if err := leaf.Configure(leaf.MQTTBlock()); err != nil {
		return nil, err
	}
	return leaf, leaf.Start()
}

func (t *trial) streamAtHub() (jetstream.Stream, error) {
	t.first = 0
	js, err := t.jetStream()
	if err != nil {
		return nil, err
	}
	return js.Stream(t.attempt(), streamName)
}

// awaitLink sends probes until one is stored. Earlier ones may be lost, because a leaf node knows nothing of the stream before its link is up.
func (s *site) awaitLink(ctx context.Context, leaf *testbed.Server) error {
	const probeWait = 200 * time.Millisecond

	probes, c := 0, s.clients[0]
	return leaf.Await(ctx, pollEach, func(ctx context.Context) error {
		probes++
		topic := "bench/probe/" + strconv.Itoa(probes)
		c.Queue(&mqttwire.Packet{Type: mqttwire.PUBLISH, QoS: 1, ID: 1, Topic: []byte(topic)})
		if _, err := c.Expect(mqttwire.PUBACK); err != nil {
			return err
		}

		time.Sleep(probeWait)
		last, err := s.stream.GetLastMsgForSubject(ctx, "bench.probe."+strconv.Itoa(probes))
		if err == nil {
			s.acknowledged.Store(int64(last.Sequence))
		}
		return err
	})
}

// publish has each device send one window after the other, for as long as goOn reports true.
func (s *site) publish(goOn func() bool) error {
	return inParallel(len(s.clients), func(i int) error {
		c := s.clients[i]
		message := &mqttwire.Packet{Type: mqttwire.PUBLISH, QoS: 1, Topic: []byte("bench/device/" + strconv.Itoa(i)), Payload: payload}
		for goOn() {
			for id := range s.window {
				message.ID = uint16(1 + id)
				c.Queue(message)
			}
			for range s.window {
				if _, err := c.Expect(mqttwire.PUBACK); err != nil {
					return err
				}
			}
			s.acknowledged.Add(int64(s.window))
		}
		return nil
	})
}

// awaitStored waits until the stream has at least n messages, and returns how many it has. It fails if the stream ceases to grow, or
// has more messages than were acknowledged.
func (s *site) awaitStored(ctx context.Context, n int64) (stored int64, err error) {
	for grewAt := time.Now(); time.Since(grewAt) < ackMax; time.Sleep(2 * pollEach) {
		info, err := s.stream.Info(ctx)
		if err != nil {
			return 0, err
		}
		if now := int64(info.State.Msgs); now > stored {
			stored, grewAt = now, time.Now()
		}

		if acknowledged := s.acknowledged.Load(); stored > acknowledged {
			return 0, fmt.Errorf("the hub has stored %d messages, but only %d were published", stored, acknowledged)
		}
		if stored >= n {
			return stored, nil
		}
	}
	return 0, fmt.Errorf("%d of %d acknowledged messages did not reach the hub's stream", s.acknowledged.Load()-stored, s.acknowledged.Load())
}
