//go:build unix

package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"weir/cmd/internal/servertest/testbed"
	"weir/transport/mqttwire"
)

// The names of the MQTT rows.
const (
	mqttQoS0    = "mqtt-qos0"
	mqttQoS1    = "mqtt-qos1-100"
	mqttConnect = "mqtt-connect"
	mqttIdle    = "mqtt-idle"
)

// mqttWorks use version 3.1.1, which all the servers have.
var mqttWorks = []work{
	{name: mqttQoS0, about: "MQTT at QoS 0, one publisher and one subscriber", drive: driveMQTTQoS0, mqtt: true, unsynced: true},
	mqttQoS1Work,
	{name: mqttConnect, about: "MQTT clients connect, subscribe at QoS 1 and disconnect, 64 at a time", drive: driveMQTTConnect, mqtt: true},
	{name: mqttIdle, about: "resident memory for each idle MQTT connection with a subscription", drive: driveMQTTIdle, mqtt: true, unsynced: true, once: true},
}

var mqttQoS1Work = work{
	name: mqttQoS1, about: "MQTT at QoS 1, 100 publishers that await each PUBACK, and one durable subscriber", drive: driveMQTTQoS1, mqtt: true, always: true,
}

// findMosquitto returns the installed Mosquitto broker, or nil.
func findMosquitto() *contender {
	for _, name := range []string{"mosquitto", "/usr/sbin/mosquitto"} {
		if binary, err := exec.LookPath(name); err == nil {
			return &contender{name: "mosquitto", binary: binary, mosquitto: true}
		}
	}
	return nil
}

// mosquittoSettings lift the limits under which Mosquitto would drop messages or wait for Nagle's algorithm. It keeps nothing on disk.
const mosquittoSettings = "allow_anonymous true\nmax_queued_messages 0\nmax_inflight_messages 1024\nset_tcp_nodelay true\nlog_type error\n"

// configureMQTT opens the MQTT ports.
func (t *trial) configureMQTT() error {
	for _, n := range t.nodes {
		if err := n.Configure(n.MQTTBlock()); err != nil {
			return err
		}
		if !t.server.mosquitto {
			continue
		}
		file := filepath.Join(n.Dir(), "mosquitto.conf")
		host, port, _ := strings.Cut(n.MQTT, ":")
		if err := os.WriteFile(file, fmt.Appendf(nil, "listener %s %s\n%s", port, host, mosquittoSettings), 0o644); err != nil {
			return err
		}
		// The shell drops the arguments that name the other configuration file.
		n.Command = t.command("sh", "-c", `exec "$0" -c "$1"`, t.server.binary, file)
	}
	return nil
}

// awaitMQTT waits until each server has accepted an MQTT client, which has also made it create its streams.
func (t *trial) awaitMQTT() error {
	ctx, cancel := context.WithTimeout(t.ctx, startMax)
	defer cancel()
	for _, n := range t.nodes {
		err := n.Await(ctx, 10*pollEach, func(context.Context) error {
			c, err := testbed.DialMQTT(n.MQTT, "", false, ackMax)
			if err == nil {
				c.Close()
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// device connects the client of a number, to the server whose turn that is.
func (t *trial) device(number int, durable bool) (*testbed.MQTTClient, error) {
	return testbed.DialMQTT(t.nodes[number%len(t.nodes)].MQTT, "device"+strconv.Itoa(number), durable, ackMax)
}

// devices connects n clients, numbered from first on. They are closed when the trial ends.
func (t *trial) devices(first, n int, durable bool) ([]*testbed.MQTTClient, error) {
	all := make([]*testbed.MQTTClient, n)
	for i := range all {
		c, err := t.device(first+i, durable)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(t.ctx, c.Close)
		all[i] = c
	}
	return all, nil
}

// sink is a subscriber that counts what it receives.
type sink struct{ got atomic.Int64 }

var mqttTopic = []byte("bench/mqtt")

func (t *trial) newSink(qos uint8) (*sink, error) {
	all, err := t.devices(0, 1, qos > 0)
	if err != nil {
		return nil, err
	}
	c := all[0]
	if err := c.Subscribe(string(mqttTopic), qos); err != nil {
		return nil, err
	}
	c.Patience = 0
	s := &sink{}
	go func() {
		for _, err := c.Receive(); err == nil; _, err = c.Receive() {
			s.got.Add(1)
		}
	}()
	return s, nil
}

// await waits until at most behind of the n messages that were sent are missing.
func (s *sink) await(n, behind int64) error {
	for limit := time.Now().Add(ackMax); n-s.got.Load() > behind; time.Sleep(pollEach / 10) {
		if time.Now().After(limit) {
			return fmt.Errorf("%d of %d messages did not arrive", n-s.got.Load(), n)
		}
	}
	return nil
}

// inParallel calls do with 0 to n-1, each on its own goroutine.
func inParallel(n int, do func(i int) error) error {
	errs := make([]error, n)
	var running sync.WaitGroup
	for i := range n {
		running.Go(func() { errs[i] = do(i) })
	}
	running.Wait()
	return errors.Join(errs...)
}

// mqttBurst is how many messages of QoS 0 are written at once.
const mqttBurst = 256

func driveMQTTQoS0(t *trial) (sample, error) {
	s, err := t.newSink(0)
	if err != nil {
		return nil, err
	}
	publishers, err := t.devices(1, 1, false)
	if err != nil {
		return nil, err
	}
	c, message := publishers[0], &mqttwire.Packet{Type: mqttwire.PUBLISH, Topic: mqttTopic, Payload: payload}
	return t.timed(mqttQoS0, func(until time.Time) (int, error) {
		s.got.Store(0)
		var n int64
		for ; time.Now().Before(until); n += mqttBurst {
			for range mqttBurst {
				c.Queue(message)
			}
			if err := errors.Join(c.Flush(), s.await(n, lagMax)); err != nil {
				return 0, err
			}
		}
		return int(n), s.await(n, 0)
	})
}

// driveMQTTQoS1 counts a message when the subscriber has it.
func driveMQTTQoS1(t *trial) (sample, error) {
	s, err := t.newSink(1)
	if err != nil {
		return nil, err
	}
	publishers, err := t.devices(1, 100, false)
	if err != nil {
		return nil, err
	}
	message := &mqttwire.Packet{Type: mqttwire.PUBLISH, QoS: 1, ID: 1, Topic: mqttTopic, Payload: payload}
	return t.timed(mqttQoS1, func(until time.Time) (int, error) {
		s.got.Store(0)
		var sent atomic.Int64
		err := inParallel(len(publishers), func(i int) error {
			for time.Now().Before(until) {
				publishers[i].Queue(message)
				if _, err := publishers[i].Expect(mqttwire.PUBACK); err != nil {
					return err
				}
				sent.Add(1)
			}
			return nil
		})
		return int(sent.Load()), errors.Join(err, s.await(sent.Load(), 0))
	})
}

// mqttConnecting is how many clients connect at a time.
const mqttConnecting = 64

func driveMQTTConnect(t *trial) (sample, error) {
	var made atomic.Int64
	return t.timed(mqttConnect, func(until time.Time) (int, error) {
		before := made.Load()
		err := inParallel(mqttConnecting, func(int) error {
			for time.Now().Before(until) {
				if err := t.visit(int(made.Add(1))); err != nil {
					return err
				}
			}
			return nil
		})
		return int(made.Load() - before), err
	})
}

// visit connects a device, subscribes and disconnects.
func (t *trial) visit(number int) error {
	c, err := t.device(number, false)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.Subscribe(fmt.Sprintf("device/%d/orders", number), 1); err != nil {
		return err
	}
	c.Queue(&mqttwire.Packet{Type: mqttwire.DISCONNECT})
	// The side that closes first keeps its port for a minute, and the client's would run out.
	if p, err := c.Receive(); err == nil {
		return fmt.Errorf("%v follows DISCONNECT", p.Type)
	}
	return nil
}

// driveMQTTIdle measures the second half of the connections, because the first also pays for what a server needs only once. The subscriptions
// have QoS 0: the reference server admits only a thousand of QoS 1.
func driveMQTTIdle(t *trial) (sample, error) {
	each := max(min(t.Stored/100, 5000)/mqttConnecting, 1)
	var resident [2]float64
	for half := range resident {
		err := inParallel(mqttConnecting, func(i int) error {
			first := (half*mqttConnecting + i) * each
			all, err := t.devices(first, each, false)
			for j := 0; j < len(all) && err == nil; j++ {
				err = all[j].Subscribe(fmt.Sprintf("device/%d/orders", first+j), 0)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		resident[half] = t.peakBytes()
	}
	perConnection := (resident[1] - resident[0]) / float64(each*mqttConnecting)
	return sample{{work: mqttIdle, unit: "kB", value: perConnection / 1000}}, nil
}
