package disks

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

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
	done    bool
}

// absence is one of a follower.
type absence struct {
	server int
	sent   int // awayRun.sent at its beginning
	last   bool
}

func startAway(e *scenario.Env) scenario.Running {
	r := &awayRun{Env: e, client: e.Connect(""), rand: e.World.Key().Rand("away"), life: e.Values["life"], judged: stream}
	r.create(livedMessages, func() {
		if r.life != startedOver {
			r.leave(1, false)
			return
		}
		r.judged = mirror
		r.api("CREATE."+mirror, fmt.Sprintf(`{"name":%q,"num_replicas":3,"mirror":{"name":%q}}`, mirror, stream), func([]byte) {
			r.awaitMirror(func() { r.leave(1, true) })
		})
	})
	return scenario.Running{Done: func() bool { return r.done }}
}

func (r *awayRun) api(endpoint, body string, then func(reply []byte)) {
	r.insist(scenario.Request{Subject: "$JS.API.STREAM." + endpoint, Body: []byte(body)}, then)
}

// insist repeats a request that random faults have left without a leader.
func (r *awayRun) insist(request scenario.Request, then func(reply []byte)) {
	r.client.Ask(request, func(a *scenario.Answer) {
		if len(r.Faults) > 0 && bytes.Contains(a.Payload, []byte(`"err_code":10008`)) {
			r.client.Later(func() { r.insist(request, then) })
			return
		}
		then(a.Payload)
	})
}

// create begins a history of the stream.
func (r *awayRun) create(messages int, then func()) {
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
	r.api("CREATE."+stream, config, func([]byte) { r.publish(messages, then) })
}

// payload returns that of a message in the current history. It shrinks to about half.
func (r *awayRun) payload(seq int) (payload []byte) {
	for noise := keyed.Key(r.history<<32 | seq).Rand("payload"); len(payload) < 288; {
		payload = fmt.Appendf(payload, "%016x", noise.Uint64())
	}
	return payload
}

func (r *awayRun) publish(messages int, then func()) {
	if messages == 0 {
		then()
		return
	}

	key := r.rand.Below(livedKeys)
	r.keys = append(r.keys, key)
	r.sent++
	header := fmt.Appendf(nil, "NATS/1.0\r\nNats-Msg-Id: %d\r\n\r\n", r.sent)
	request := scenario.Request{Subject: fmt.Sprint(subject, ".", key), Header: header, Body: r.payload(len(r.keys))}
	r.insist(request, func([]byte) { r.publish(messages-1, then) })
}

// awaitMirror waits until the mirror has all messages, and purges it if it has stopped.
func (r *awayRun) awaitMirror(then func()) {
	again := func([]byte) { r.At(r.World.Now()+second, func() { r.awaitMirror(then) }) }
	r.api("INFO."+mirror, "", func(reply []byte) {
		switch {
		case bytes.Contains(reply, fmt.Appendf(nil, `"last_seq":%d,`, len(r.keys))):
			then()
		case bytes.Contains(reply, []byte("recreated")) && !bytes.Contains(reply, []byte(`"messages":0,`)):
			r.api("PURGE."+mirror, "", again)
		default:
			again(nil)
		}
	})
}

// leave switches off the follower at a distance from the leader, and has it miss messages.
func (r *awayRun) leave(distance int, last bool) {
	r.At(r.World.Now()+second, func() {
		leader, _ := r.World.Invariants.StreamLeader(r.judged)
		a := absence{server: (leader + distance) % servers, sent: r.sent, last: last}
		r.World.SwitchOff(a.server)

		missed := r.rand.Between(10, 30)
		if r.life != startedOver {
			r.publish(missed, func() { r.comeBack(a) })
			return
		}
		recreate := func() { r.create(livedMessages+missed, func() { r.awaitMirror(func() { r.comeBack(a) }) }) }
		// Until the others miss the server, the new stream could be placed on it.
		r.api("DELETE."+stream, "", func([]byte) { r.At(r.World.Now()+settleTime, recreate) })
	})
}

// comeBack starts the follower, and publishes until it is current.
func (r *awayRun) comeBack(a absence) {
	before, deadline := r.World.Invariants.FetchedBytes(a.server), r.World.Now()+catchUpTime
	if r.World.SwitchOn(a.server, true); a.last {
		r.BeginFaults()
	}

	var poll func()
	poll = func() {
		current := r.current(a.server)
		if !current && r.World.Now() < deadline {
			r.publish(1, func() { r.At(r.World.Now()+second/5, poll) })
			return
		}
		if !current {
			r.Wrong(notCaughtUp, "%s is still behind with %s", world.Name(a.server), r.judged)
		}

		// The first block that it needs may begin with messages that it has.
		missed := r.sent - a.sent + inFlight
		if fetched := r.World.Invariants.FetchedBytes(a.server) - before; fetched > missed*storedBytes+awayBlockBytes {
			r.Wrong(fetchedTooMuch, "%s has fetched %d bytes of blocks for %d messages of %d bytes", world.Name(a.server), fetched, missed, storedBytes)
		}
		r.goOn(a)
	}
	poll()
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

// goOn makes a follower that has caught up the leader. Its blocks are then those that the next one meets, or that the client reads.
func (r *awayRun) goOn(a absence) {
	preferred := fmt.Appendf(nil, `{"placement":{"preferred":%q}}`, r.World.Name(a.server))
	r.client.Once(scenario.Request{Subject: "$JS.API.STREAM.LEADER.STEPDOWN." + r.judged, Body: preferred}, func(*scenario.Answer) {
		switch {
		case !a.last:
			r.publish(livedMessages/2, func() { r.leave(r.rand.Between(1, 2), true) })
		case r.life == startedOver:
			r.awaitMirror(func() { r.read(len(r.keys)) })
		default:
			r.read(len(r.keys))
		}
	})
}

// read checks a sample of the messages from seq down, as far as every life of the stream keeps them.
func (r *awayRun) read(seq int) {
	if r.done = seq <= len(r.keys)-livedKeys; r.done {
		return
	}

	want := r.payload(seq)
	if r.life == overwritten && slices.Contains(r.keys[seq:], r.keys[seq-1]) {
		want = nil
	}
	r.api("MSG.GET."+r.judged, fmt.Sprintf(`{"seq":%d}`, seq), func(reply []byte) {
		var got struct{ Message struct{ Data []byte } }
		if json.Unmarshal(reply, &got) != nil || !bytes.Equal(got.Message.Data, want) {
			r.Wrong("wrong-after-catch-up", "message %d of %s reads as %.200s", seq, r.judged, reply)
		}
		r.read(seq - r.rand.Between(1, 5))
	})
}
