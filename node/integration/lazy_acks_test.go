package integration

import (
	"strings"
	"testing"
	"time"

	"weir/node/auth"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/gate"
	"weir/transport/mqttwire"
)

// An ack that asks for no answer waits to share a sync (load_syncs_test.go). These tests have the clients that must not notice that wait.

const (
	lazyAckDelay = 2 * time.Millisecond
	heldJobSync  = 5 * time.Millisecond
)

// heldJob is a worker that has received the only message of its stream, and has not answered yet.
type heldJob struct {
	worker
	disks      *timedDisks
	ackSubject string
}

const groupedPull = `{"batch":1,"group":"g"}`

// holdJob creates the consumer with the given fields, in which INBOX stands for the caller's inbox.
func holdJob(c *caller, fields string) *heldJob {
	c.l.fill(1, 1)
	c.createWorker(strings.ReplaceAll(fields, "INBOX", c.inbox))
	switch {
	case strings.Contains(fields, groupPolicy):
		c.ask(nextC, groupedPull, "<1>")
	case !strings.Contains(fields, "INBOX"):
		c.ask(nextC, "1", "<1>")
	}
	c.l.run(1)
	return &heldJob{worker: worker{caller: c}, disks: c.l.withSyncsOf(heldJobSync), ackSubject: ackSubjects.FindString(c.rig.read(c.id))}
}

// send publishes, and lets the leader act on the message.
func (j *heldJob) send(to, reply, body string) {
	j.publish(to, reply, body)
	j.disks.advance(0)
}

func (j *heldJob) ack()          { j.send(j.ackSubject, "", "+ACK") }
func (j *heldJob) pull()         { j.send(nextC, j.inbox, "1") }
func (j *heldJob) pullInGroup()  { j.send(nextC, j.inbox, groupedPull) }
func (j *heldJob) publishNext()  { j.send("s.0", j.inbox, "<2>") }
func (j *heldJob) isAcked() bool { return j.state(j.l.leader).AckFloor().Stream == 1 }

// expectWithin fails unless done holds after that many syncs in a row.
func (d *timedDisks) expectWithin(syncs int, done func() bool) {
	d.t.Helper()
	if took, most := d.until(done), time.Duration(syncs)*d.takes; took > most {
		d.t.Errorf("it takes %v, want at most %v", took, most)
	}
}

func TestNoClientWaitsForTheDelayOfAnAck(t *testing.T) {
	gate.Only(t, "tries many cases")

	type steps []func(*heldJob)
	ack, pull, pullInGroup, publish := (*heldJob).ack, (*heldJob).pull, (*heldJob).pullInGroup, (*heldJob).publishNext
	confirmedAck := func(j *heldJob) { j.send(j.ackSubject, j.inbox, "+ACK") }
	nak := func(j *heldJob) { j.send(j.ackSubject, "", "-NAK") }
	info := func(j *heldJob) { j.send(infoC, j.inbox, "") }
	storeNext := func(j *heldJob) {
		j.ask("s.0", "job", `"seq"`)
		j.l.run(1)
	}
	const windowOfOne = `,"max_ack_pending":1`

	cases := []struct {
		name, consumer string
		steps          steps
		want           string
		syncs          int
	}{
		{name: "confirmed ack", steps: steps{confirmedAck}, want: "MSG", syncs: 1},
		{name: "nak", steps: steps{pull, nak}, want: "<1>", syncs: 1},
		{name: "publish", steps: steps{ack, publish}, want: `"seq":2`, syncs: 1},
		{name: "info", steps: steps{ack, info}, want: `"num_ack_pending":0`, syncs: 1},
		{name: "info during a sync", steps: steps{publish, ack, info}, want: `"num_ack_pending":0`, syncs: 2},
		{name: "full window, pull after the ack", consumer: windowOfOne, steps: steps{storeNext, ack, pull}, want: "job", syncs: 1},
		{name: "full window, message after the ack", consumer: windowOfOne, steps: steps{ack, pull, publish}, want: "<2>", syncs: 2},
		{name: "full window, message in flight", consumer: windowOfOne, steps: steps{publish, ack, pull}, want: "<2>", syncs: 3},
		{name: "full window, push", consumer: windowOfOne + `,"deliver_subject":"INBOX"`, steps: steps{publish, ack}, want: "<2>", syncs: 3},
		{
			name: "window that a delivery in flight fills", consumer: `,"max_ack_pending":2,` + groupPolicy + `"overflow"`,
			steps: steps{storeNext, storeNext, pullInGroup, ack, func(j *heldJob) {
				j.disks.advance(heldJobSync)
				j.pullInGroup()
			}},
			want: "S.C.1.3.3.", syncs: 2,
		},
		{name: "order per subject, message in flight", consumer: "," + bySubject, steps: steps{pull, publish, ack}, want: "<2>", syncs: 3},
	}
	for _, test := range cases {
		t.Run(test.name, func(t *testing.T) {
			eachPlace(t, func(_ *testing.T, c *caller, _ func(int, int) int) {
				j := holdJob(c, test.consumer)
				for _, step := range test.steps {
					step(j)
				}
				j.disks.expectWithin(test.syncs, func() bool { return strings.Contains(j.received(), test.want) })
			})
		})
	}
}

func TestDelayOfAnAckIsBoundedAfterAStall(t *testing.T) {
	eachPlace(t, func(t *testing.T, c *caller, _ func(int, int) int) {
		j := holdJob(c, "")
		j.l.syncDelay = 500 * time.Millisecond
		j.ask("s.0", "stalled", `"seq"`)
		j.l.run(1)

		j.publishNext()
		j.ack()
		if took, want := j.disks.until(j.isAcked), heldJobSync+lazyAckDelay+heldJobSync; took != want {
			t.Errorf("an ack behind a publish is applied after %v, want %v", took, want)
		}
	})
}

// The end of the sync starts the delay over while its first timer is still set.
func TestDelayOfAnAckEndsAfterItHasStartedOver(t *testing.T) {
	const restOfSync = lazyAckDelay / 2
	j := holdJob(newLockstep(t, 1, "").caller(0), "")
	j.publishNext()
	j.disks.advance(heldJobSync - restOfSync)
	j.ack()
	j.disks.advance(restOfSync)

	// Any step would propose the ack once its delay is over, but an idle server takes only the steps that it has asked for.
	j.disks.advance(lazyAckDelay - restOfSync)
	if sleeps := time.Duration(j.rig.wakeAt - j.rig.now.Mono); sleeps != restOfSync {
		t.Errorf("the server sleeps for %v, and the delay ends in %v", sleeps, restOfSync)
	}
	j.disks.expectWithin(2, j.isAcked)
}

func TestLaterAcksDoNotProlongTheDelayOfAnAck(t *testing.T) {
	j := holdJob(newLockstep(t, 1, "").caller(0), "")
	took := j.disks.until(func() bool {
		j.ack()
		return j.isAcked()
	})
	if want := lazyAckDelay + heldJobSync; took != want {
		t.Errorf("the first ack is applied after %v, want %v", took, want)
	}
}

func TestAckWaitThatEndsDuringTheDelayOfAnAckRepeatsNoJob(t *testing.T) {
	for answer, wantRepeat := range map[string]bool{"+ACK": false, "+WPI": false, "no answer": true} {
		j := holdJob(newLockstep(t, 1, "").caller(0), `,"ack_wait":1000000000`)
		j.pull()
		j.disks.advance(time.Duration(j.state(0).LatestDeadline()-j.rig.now.Wall) - clientTurn)
		j.send(j.ackSubject, "", answer)
		for range 100 {
			j.disks.advance(time.Millisecond)
		}
		if repeated := strings.Contains(j.received(), "<1>"); repeated != wantRepeat {
			t.Errorf("after %s, the worker gets %q", answer, j.received())
		}
	}
}

func TestLeavingEndsTheDelayOfAnAck(t *testing.T) {
	input := func(kind event.InputKind) func(*heldJob) {
		return func(j *heldJob) { j.rig.node.Step(event.Input{Kind: kind}) }
	}
	cases := []struct {
		name    string
		servers int
		leave   func(*heldJob)
	}{
		{name: "stop", servers: 1, leave: input(event.Shutdown)},
		{name: "leave", servers: 3, leave: input(event.Leave)},
		{name: "lame duck", servers: 3, leave: input(event.LameDuck)},
		{name: "step-down", servers: 3, leave: func(j *heldJob) { j.send("$JS.API.STREAM.LEADER.STEPDOWN.S", j.inbox, "") }},
	}
	for _, test := range cases {
		t.Run(test.name, func(t *testing.T) {
			l := newLockstep(t, test.servers, "")
			j := holdJob(l.caller(l.leader), "")
			j.ack()
			test.leave(j)
			j.disks.expectWithin(1, j.isAcked)
		})
	}
}

func TestPublishToAFullWorkQueueEndsTheDelayOfAnAck(t *testing.T) {
	t.Run("limit of the stream", func(t *testing.T) {
		j := holdJob(newLockstep(t, 1, `,"retention":"workqueue","discard":"new","max_msgs":1`).caller(0), "")
		j.ack()
		j.publishNext()
		j.disks.expectWithin(1, func() bool { return strings.Contains(j.received(), `"seq":2`) })
	})

	// This limit is checked before the log, so only the publisher's next attempt can succeed.
	t.Run("limit of the account", func(t *testing.T) {
		l := newLockstep(t, 1, `,"retention":"workqueue"`)
		l.rigs[0].config.JetStream.Limits.Account.MaxStore = 50
		l.rigs[0].restart()
		j := holdJob(l.caller(0), "")
		j.ack()
		j.publishNext()
		j.await(`"error"`)
		j.disks.expectWithin(1, j.isAcked)
		j.ask("s.0", "<2>", `"seq":2`)
	})
}

// The server of a device does not know that a message in flight will find the device's window full.
func TestMQTTWindowDoesNotWaitForTheDelayOfAnAck(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.MQTT.MaxAckPending = 1 })
	l := &lockstep{cluster: &cluster{t: t, rigs: []*rig{r}}}
	const device = 1
	r.out[device] = &strings.Builder{}
	r.node.Step(event.Input{Kind: event.Opened, Conn: device, Text: "127.0.0.1:5000", ConnType: auth.MQTT})
	send := func(p mqttwire.Packet) {
		r.node.Step(event.Input{Kind: event.Packets, Conn: device, Packets: []mqttwire.Packet{p}})
	}
	for _, p := range []mqttwire.Packet{
		{Type: mqttwire.CONNECT, Connect: &mqttwire.Connect{Version: mqttwire.V311, ClientID: []byte("device")}},
		filterPacket(mqttwire.SUBSCRIBE, "news"),
		{Type: mqttwire.PUBLISH, QoS: 1, ID: 1, Topic: []byte("news"), Payload: []byte("<1>")},
	} {
		send(p)
		l.run(10)
	}

	send(mqttwire.Packet{Type: mqttwire.PUBLISH, QoS: 1, ID: 2, Topic: []byte("news"), Payload: []byte("<2>")})
	send(mqttwire.Packet{Type: mqttwire.PUBACK, ID: 1})
	l.withSyncsOf(heldJobSync).expectWithin(2, func() bool { return strings.Contains(r.out[device].String(), "<2>") })
}

// Credit follows the time that a commit takes, and that time is short while delayed acks leave the disk idle.
func TestWorkerKeepsItsCreditDuringTheDelayOfAnAck(t *testing.T) {
	const sync, work, batch = 700 * time.Microsecond, 300 * time.Microsecond, 10
	l := newLockstep(t, 1, "")
	l.fill(1000, 1)
	c := l.caller(0)
	c.createWorker("")
	disks := l.withSyncsOf(sync)

	fetch := func(rounds int) (waited time.Duration) {
		for range rounds {
			c.publish(nextC, c.inbox, itoa(batch))
			waited += disks.until(func() bool { return strings.Count(c.received(), "$JS.ACK") == batch })
			for _, subject := range ackSubjects.FindAllString(c.rig.read(c.id), -1) {
				end := disks.elapsed + work
				disks.until(func() bool { return disks.elapsed >= end })
				c.publish(subject, "", "+ACK")
			}
		}
		return waited
	}
	fetch(30)
	if waited := fetch(30); waited > 0 {
		t.Errorf("30 fetches have waited for %v", waited)
	}
}

// The other side, that these acks do join other appends on a slow disk, is in the table of mixed loads.
func TestReplicatedAcksOnAFastDiskWaitForTheirOwnStream(t *testing.T) {
	gate.Only(t, "runs servers for many steps")

	const sync = 300 * time.Microsecond
	worker := clientGroup{name: "a worker", does: working{}, pause: sync / 2, replicas: 3}
	syncsPerSecond := func(groups ...clientGroup) float64 {
		return mixedLoad{servers: 3, groups: groups}.run(t, sync)[0].syncRate
	}

	publisher := clientGroup{name: "a publisher", does: publishing{}, replicas: 3}
	alone, withWorker := syncsPerSecond(publisher), syncsPerSecond(worker, publisher)
	if withWorker > 1.15*alone {
		t.Errorf("a publisher causes %.0f syncs a second alone, and %.0f with the worker of another stream", alone, withWorker)
	}
}
