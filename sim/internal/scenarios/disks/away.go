package disks

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
	"weir/sim/world"
)

// With the fault away, followers of a stream that has lived are switched off in turn, and miss more than the leader's log keeps. Each must
// catch up while the writes go on, and fetch little more than it has missed. The last one then leads, and must serve the right messages.

// The classes of findings that random faults can cause, since they interrupt a transfer.
const (
	notCaughtUp    = "not-caught-up"
	fetchedTooMuch = "fetched-too-much"
)

// The values of "life".
const (
	limited = iota
	compressed
	overwritten
	// startedOver is a mirror whose origin is recreated while the follower is away, so that its sequences stand for other messages.
	startedOver
)

const (
	awayBlockBytes = 4 << 10
	livedMessages  = 200
	livedKeys      = 150
	// storedBytes is the most that a message takes in a block.
	storedBytes = 400
	// inFlight is how many acknowledged messages a follower may not have applied when it is switched off.
	inFlight = 3
	// catchUpTime is how long a follower may take from its start.
	catchUpTime = 10 * second
	mirror      = "MIRROR"
)

func drawAway(p *plan.Plan, s *plan.Scenario, life int64) {
	s.Values["fault"], s.Values["life"] = away, life
	p.Node.BlockBytes, p.Node.CheckpointBytes, p.Cluster.LogTailBytes = awayBlockBytes, 4*awayBlockBytes, 2<<10
}

// AwayFromBucket changes a plan of the scenario so that followers miss overwrites of keys, and nothing else goes wrong.
func AwayFromBucket(p *plan.Plan, _ *keyed.Rand) { onlyAway(p, overwritten) }

// AwayFromMirror changes a plan of the scenario so that a follower misses that a mirror starts over, and nothing else goes wrong.
func AwayFromMirror(p *plan.Plan, _ *keyed.Rand) { onlyAway(p, startedOver) }

func onlyAway(p *plan.Plan, life int64) {
	s := p.Scenario(Row.Name)
	s.Faults = nil
	drawAway(p, s, life)
}

// awayRun is the state of the scenario with the fault away.
type awayRun struct {
	*scenario.Env
	client scenario.Client
	rand   *keyed.Rand
	life   int64
	judged string // the stream whose followers go away

	history int   // how often the stream was created
	keys    []int // of its messages, by sequence from 1
	sent    int   // messages of all histories
}

// absence is one of a follower.
type absence struct {
	server int
	sent   int  // awayRun.sent at its beginning
	last   bool // the random faults begin when it ends
}

func startAway(e *scenario.Env) scenario.Running {
	r := &awayRun{Env: e, client: e.Connect(""), rand: e.World.Key().Rand("away"), life: e.Values["life"], judged: stream}
	if r.life == startedOver {
		r.judged = mirror
		return e.Run(r.missNewOrigin)
	}
	return e.Run(r.missMessages)
}

// missMessages has two followers in turn miss messages.
func (r *awayRun) missMessages() {
	r.create(livedMessages)

	a := r.leave(1)
	r.publish(r.drawMissed())
	r.comeBack(a)
	r.promote(a.server)
	r.publish(livedMessages / 2)

	a = r.leave(r.rand.Between(1, 2))
	a.last = true
	r.publish(r.drawMissed())
	r.comeBack(a)
	r.promote(a.server)
	r.read()
}

// missNewOrigin has a follower of the mirror miss that the origin is deleted and created again.
func (r *awayRun) missNewOrigin() {
	r.create(livedMessages)
	r.api("CREATE."+mirror, fmt.Sprintf(`{"name":%q,"num_replicas":3,"mirror":{"name":%q}}`, mirror, stream))
	r.awaitMirror()

	a := r.leave(1)
	a.last = true
	r.api("DELETE."+stream, "")
	// Until the others miss the server, the new stream could be placed on it.
	r.Sleep(time.Duration(settleTime))
	r.create(livedMessages + r.drawMissed())
	r.awaitMirror()

	r.comeBack(a)
	r.promote(a.server)
	r.awaitMirror()
	r.read()
}

// drawMissed returns how many messages a follower misses.
func (r *awayRun) drawMissed() int { return r.rand.Between(10, 30) }

func (r *awayRun) api(endpoint, body string) (reply []byte) {
	return r.insist(scenario.API("STREAM."+endpoint, "%s", body)).Payload
}

// insist repeats a request that random faults have left without a leader.
func (r *awayRun) insist(request scenario.Request) *scenario.Answer {
	return r.client.Repeat(request, func(a *scenario.Answer) bool {
		return !r.HasFaults() || !bytes.Contains(a.Payload, []byte(`"err_code":10008`))
	})
}

// create begins a history of the stream.
func (r *awayRun) create(messages int) {
	settings := [...]string{
		limited:     `"num_replicas":3,"max_bytes":60000`,
		compressed:  `"num_replicas":3,"compression":"s2"`,
		overwritten: `"num_replicas":3,"max_msgs_per_subject":1`,
		startedOver: `"num_replicas":1`,
	}
	if r.history == 0 {
		settings[startedOver] = `"num_replicas":3` // it has to be deleted without the follower
	}

	r.history, r.keys = r.history+1, nil
	config := fmt.Sprintf(`{"name":%q,"subjects":["%s.*"],%s}`, stream, subject, settings[r.life])
	r.api("CREATE."+stream, config)
	r.publish(messages)
}

// payload returns that of a message in the current history. It shrinks to about half.
func (r *awayRun) payload(seq int) (payload []byte) {
	for noise := keyed.Key(r.history<<32 | seq).Rand("payload"); len(payload) < 288; {
		payload = fmt.Appendf(payload, "%016x", noise.Uint64())
	}
	return payload
}

func (r *awayRun) publish(messages int) {
	for range messages {
		key := r.rand.Below(livedKeys)
		r.keys = append(r.keys, key)
		r.sent++
		header := scenario.Header(fmt.Sprint("Nats-Msg-Id: ", r.sent))
		r.insist(scenario.Request{Subject: fmt.Sprint(subject, ".", key), Header: header, Body: r.payload(len(r.keys))})
	}
}

// awaitMirror waits until the mirror has all messages, and purges it if it has stopped.
func (r *awayRun) awaitMirror() {
	for {
		info := r.api("INFO."+mirror, "")
		if bytes.Contains(info, fmt.Appendf(nil, `"last_seq":%d,`, len(r.keys))) {
			return
		}

		stopped := bytes.Contains(info, []byte("recreated")) && !bytes.Contains(info, []byte(`"messages":0,`))
		if stopped {
			r.api("PURGE."+mirror, "")
		}
		r.Sleep(time.Second)
	}
}

// leave switches off the follower at a distance from the leader.
func (r *awayRun) leave(distance int) absence {
	r.Sleep(time.Second)
	leader, _ := r.World.Invariants.StreamLeader(r.judged)
	a := absence{server: (leader + distance) % servers, sent: r.sent}
	r.World.SwitchOff(a.server)
	return a
}

// comeBack starts the follower, and publishes until it is current.
func (r *awayRun) comeBack(a absence) {
	before, deadline := r.World.Invariants.FetchedBytes(a.server), r.World.Now()+catchUpTime
	if r.World.SwitchOn(a.server, true); a.last {
		r.BeginFaults()
	}

	for !r.current(a.server) && r.World.Now() < deadline {
		r.publish(1)
		r.Sleep(time.Second / 5)
	}
	if !r.current(a.server) {
		r.Wrong(notCaughtUp, "%s is still behind with %s", world.Name(a.server), r.judged)
	}

	// The first block that it needs may begin with messages that it has.
	missed := r.sent - a.sent + inFlight
	if fetched := r.World.Invariants.FetchedBytes(a.server) - before; fetched > missed*storedBytes+awayBlockBytes {
		r.Wrong(fetchedTooMuch, "%s has fetched %d bytes of blocks for %d messages of %d bytes", world.Name(a.server), fetched, missed, storedBytes)
	}
}

// current reports whether a follower has applied all that its leader has.
func (r *awayRun) current(server int) bool {
	leader, term := r.World.Invariants.StreamLeader(r.judged)
	own := r.World.Invariants.Replica(server, r.judged)
	if term == 0 || own == nil {
		return false
	}
	leading := r.World.Invariants.Replica(leader, r.judged)
	return leading != nil && own.Applied().Index >= leading.Applied().Index
}

// promote makes a follower that has caught up the leader. Its blocks are then those that the next one meets, or that the client reads.
func (r *awayRun) promote(server int) {
	r.client.Request(scenario.API("STREAM.LEADER.STEPDOWN."+r.judged, `{"placement":{"preferred":%q}}`, r.World.Name(server)))
}

// read checks a sample of the newest messages, as far as every life of the stream keeps them.
func (r *awayRun) read() {
	for seq := len(r.keys); seq > len(r.keys)-livedKeys; seq -= r.rand.Between(1, 5) {
		want := r.payload(seq)
		if r.life == overwritten && slices.Contains(r.keys[seq:], r.keys[seq-1]) {
			want = nil
		}

		reply := r.api("MSG.GET."+r.judged, fmt.Sprintf(`{"seq":%d}`, seq))
		var got struct{ Message struct{ Data []byte } }
		if json.Unmarshal(reply, &got) != nil || !bytes.Equal(got.Message.Data, want) {
			r.Wrong("wrong-after-catch-up", "message %d of %s reads as %.200s", seq, r.judged, reply)
		}
	}
}
