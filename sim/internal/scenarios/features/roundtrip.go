package features

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"weir/model/jsapi"
	"weir/model/stream"
	"weir/model/subject"
	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/sim/world"
)

// RoundTripRow ends a run with the backup, deletion and restore of its streams.
var RoundTripRow = scenario.Row{
	Name: "round-trip", PerMille: 1000, Epilogue: true, AvoidsDamage: true,
	In:    func(p *plan.Plan) bool { return p.RoundTrip != nil },
	Draw:  func(d *scenario.Draw) { d.Plan.RoundTrip = &plan.RoundTrip{} },
	Start: startRoundTrip,
}

// RoundTrip checks that whatever state a run has reached can be backed up and restored. It backs up all streams of an account, deletes them,
// and then restores one at a time, so that none has an origin or a copy. What clients can see must be as before, and consumers must go on.
//
// Timers keep running, so a stream or consumer that has one is compared only as far as time cannot explain a difference.
type RoundTrip struct {
	script
	// without are the checks that the plan leaves out.
	without []string
	// abroad is set if external origins are in another account, where they stay.
	abroad bool
	clocks plan.Clocks
	world  *world.World
	// retentions has the policy of each stream, and identities the identity of each that is backed up.
	retentions, identities map[string]string
	// lagging has the last sequence of each copy that was behind its origin.
	lagging   map[string]uint64
	startedAt int64
}

// The checks of a RoundTrip that a plan can leave out.
const (
	checkNoConsumers = "no-consumers"
	checkRefusals    = "restore-refusals"
)

// roundTripBytesMax bounds the streams that take part. Only those that try the server's own bounds are larger.
const roundTripBytesMax = 256 << 10

// lastRequestsMax is how long the last requests of other clients may take to have their effect.
const lastRequestsMax = time.Second

// startRoundTrip starts the round trip. The faults and all other clients must have ended.
func startRoundTrip(e *scenario.Env) scenario.Running {
	client, p := e.Connect(""), e.Plan
	t := &RoundTrip{script: script{client: client}, without: p.RoundTrip.Without, abroad: p.Via() == plan.ViaAccount}
	t.clocks, t.world, t.retentions = plan.ClocksOf(p), e.World, map[string]string{}
	t.identities, t.startedAt = map[string]string{}, client.Now()
	return t.run(t.story)
}

func (t *RoundTrip) story() {
	var backups, deletions []func()
	var restored []*trip
	for _, s := range t.awaitRest().Streams {
		trip := &trip{RoundTrip: t, name: s.Config.Name}
		deletions = append(deletions, trip.delete)
		t.retentions[trip.name] = s.Config.Retention
		damaged := t.world.Damaged(func(stream string) bool { return stream == trip.name })
		costly := s.State.Bytes > roundTripBytesMax || strings.HasPrefix(trip.name, manyPrefix)
		if !costly && !damaged {
			backups = append(backups, trip.backUp)
			restored = append(restored, trip)
		}
	}

	t.client.All(backups...)
	t.client.All(deletions...)
	for _, trip := range restored {
		trip.restore()
	}
}

// awaitRest lists the streams once nothing is on its way to them.
func (t *RoundTrip) awaitRest() *streamList {
	for {
		t.client.Sleep(lastRequestsMax)
		list := scenario.Query[streamList](t.client, apiRequest("STREAM.LIST", nil))
		changing := t.world.HasDeadRoute() || t.copiesAdvance(list) || t.awaitsOrigin(list)
		if !changing {
			return list
		}
	}
}

// copiesAdvance reports whether a mirror or source is behind its origin, and was not at the same place in the previous list.
func (t *RoundTrip) copiesAdvance(list *streamList) bool {
	previous := t.lagging
	t.lagging = map[string]uint64{}
	for _, s := range list.Streams {
		if s.Mirror.Lag > 0 || slices.ContainsFunc(s.Sources, func(o originInfo) bool { return o.Lag > 0 }) {
			t.lagging[s.Config.Name] = s.State.Last
		}
	}
	return len(t.lagging) > 0 && !maps.Equal(t.lagging, previous)
}

// reconnectMax is how long an external copy takes to give up a silent consumer and to ask for another.
const reconnectMax = 20 * time.Second

// awaitsOrigin reports whether an external copy has not heard from its origin since the other clients have ended. That may have been
// created again, and the copy would start over in the middle of its round trip.
func (t *RoundTrip) awaitsOrigin(list *streamList) bool {
	waited := time.Duration(t.client.Now() - t.startedAt)
	unheard := func(o originInfo) bool { return o.External != nil && (o.Active < 0 || o.Active > waited) }
	return waited < reconnectMax && slices.ContainsFunc(list.Streams, func(s streamInfo) bool {
		return unheard(s.Mirror) || slices.ContainsFunc(s.Sources, unheard)
	})
}

type streamList struct {
	Streams []streamInfo `json:"streams"`
}

// streamInfo is what STREAM.INFO says, as far as it is compared.
type streamInfo struct {
	Config struct {
		Name          string        `json:"name"`
		Retention     string        `json:"retention"`
		MaxAge        time.Duration `json:"max_age"`
		MaxMsgs       int64         `json:"max_msgs"`
		MaxPerSubject int64         `json:"max_msgs_per_subject"`
		MaxBytes      int64         `json:"max_bytes"`
		Rollups       bool          `json:"allow_rollup_hdrs"`
		TTL           bool          `json:"allow_msg_ttl"`
		Schedules     bool          `json:"allow_msg_schedules"`
	} `json:"config"`
	State struct {
		response.StreamState
		Subjects int `json:"num_subjects"`
	} `json:"state"`
	Mirror  originInfo   `json:"mirror"`
	Sources []originInfo `json:"sources"`
}

// originInfo describes a mirror or a source.
type originInfo struct {
	jsapi.StreamSource
	Seq uint64 `json:"seq"`
	Lag uint64 `json:"lag"`
	// Active is the time since the origin was last heard, and negative if it never was.
	Active time.Duration `json:"active"`
}

func (s *streamInfo) hasExternalOrigin() bool {
	return s.Mirror.External != nil || slices.ContainsFunc(s.Sources, func(o originInfo) bool { return o.External != nil })
}

// consumerInfo is what CONSUMER.INFO says, as far as it is compared.
type consumerInfo struct {
	Name   string          `json:"name"`
	Config json.RawMessage `json:"config"`
	consumerProgress
}

type consumerProgress struct {
	Delivered  response.SeqPair `json:"delivered"`
	AckFloor   response.SeqPair `json:"ack_floor"`
	AckPending int              `json:"num_ack_pending"`
	Pending    uint64           `json:"num_pending"`
}

// continues reports whether p is the same progress as before. Its sequences may have passed messages that do not concern it, and
// deliveries that were repeated.
func (p consumerProgress) continues(before consumerProgress) bool {
	before.Delivered.Stream = max(before.Delivered.Stream, p.Delivered.Stream)
	before.AckFloor.Stream = max(before.AckFloor.Stream, p.AckFloor.Stream)
	before.AckFloor.Consumer = max(before.AckFloor.Consumer, p.AckFloor.Consumer)
	return p == before
}

// consumerOptions are the options that decide what a consumer does by itself.
type consumerOptions struct {
	Filter         string            `json:"filter_subject"`
	Filters        []string          `json:"filter_subjects"`
	StartSeq       uint64            `json:"opt_start_seq"`
	AckPolicy      string            `json:"ack_policy"`
	DeliverSubject string            `json:"deliver_subject"`
	MaxDeliver     int               `json:"max_deliver"`
	MaxAckPending  int               `json:"max_ack_pending"`
	Inactive       time.Duration     `json:"inactive_threshold"`
	PauseUntil     string            `json:"pause_until"`
	Replay         string            `json:"replay_policy"`
	Groups         []string          `json:"priority_groups"`
	Sourcing       bool              `json:"sourcing"`
	Metadata       map[string]string `json:"metadata"`
}

func (c *consumerInfo) options() (o consumerOptions) {
	_ = json.Unmarshal(c.Config, &o) // the response has been parsed, so it is well-formed
	return o
}

// mayEnd reports whether the server may delete the consumer by itself: for inactivity, or because its copy is gone.
func (c *consumerInfo) mayEnd() bool {
	o := c.options()
	return o.Sourcing || o.Inactive > 0
}

// mayAdvance reports whether the consumer may deliver or give up messages without a request. The clients have left, so only a copy still
// takes deliveries.
func (c *consumerInfo) mayAdvance() bool {
	o := c.options()
	return o.AckPolicy == "flow_control" || o.MaxDeliver > 0 && c.AckPending > 0
}

// mayWaitForUnselected reports whether the consumer may wait for the ack of a message that its filters have selected before an update.
// It would never deliver that again, and a restore drops it.
func (c *consumerInfo) mayWaitForUnselected(messages []archived) bool {
	return c.AckPending > 0 && slices.ContainsFunc(messages, func(m archived) bool {
		return m.seq > c.AckFloor.Stream && m.seq <= c.Delivered.Stream && !c.selects(m)
	})
}

func (c *consumerInfo) selects(m archived) bool {
	o := c.options()
	if o.Filter != "" {
		o.Filters = []string{o.Filter}
	}
	return len(o.Filters) == 0 || slices.ContainsFunc(o.Filters, func(filter string) bool { return subject.Matches(m.subject, filter) })
}

// view is a stream as clients see it.
type view struct {
	streamInfo
	consumers []consumerInfo
	archive   *Archive
}

// trip is the round trip of one stream.
type trip struct {
	*RoundTrip
	name          string
	withConsumers bool
	before        *view
	// mqttDeadline is when the first timer of the stream's MQTT sessions was due as the backup began, or 0.
	mqttDeadline int64
}

// look describes the stream and takes a backup of it.
func (t *trip) look() *view {
	for {
		// A consumer that has ended releases its messages over several entries, and is in no list that would explain that.
		consumers, releasing := t.interest()
		if releasing {
			t.client.Retry()
			continue
		}

		info := scenario.Query[streamInfo](t.client, apiRequest("STREAM.INFO."+t.name, nil))
		copies := t.pendingCopies()
		list := scenario.Query[struct{ Consumers []consumerInfo }](t.client, apiRequest("CONSUMER.LIST."+t.name, nil))
		if remaining, _ := t.interest(); remaining >= consumers && maps.Equal(copies, t.pendingCopies()) {
			for i := range list.Consumers {
				list.Consumers[i].Pending -= copies[list.Consumers[i].Name]
			}
			return &view{*info, list.Consumers, TakeBackup(t.client, t.name, t.withConsumers)}
		}
	}
}

// pendingCopies returns how many overwritten values each reader of a bucket has yet to get. They count as pending, but they have left the
// stream, so no backup has them.
func (t *trip) pendingCopies() map[string]uint64 {
	leader, term := t.world.Invariants.StreamLeader(t.name)
	if term == 0 {
		return nil
	}

	locals := t.world.Invariants.Replica(leader, t.name).Machine().(*stream.Machine).Locals()
	copies := map[string]uint64{}
	for _, c := range locals.Merge(nil) {
		if count := locals.PendingCopies(c.Name()); count > 0 {
			copies[c.Name()] = count
		}
	}
	return copies
}

// interest returns how many consumers the leader of an interest stream has, and whether it is still removing what none of them wants.
func (t *trip) interest() (consumers int, releasing bool) {
	leader, term := t.world.Invariants.StreamLeader(t.name)
	if term == 0 || t.retentions[t.name] != "interest" {
		return 0, false
	}

	const atOnce = 1 // the deadline during a sweep
	m := t.world.Invariants.Replica(leader, t.name).Machine().(*stream.Machine)
	return len(m.Consumers()), m.Deadline() == atOnce
}

// noteMQTTDeadline sets mqttDeadline, if the stream has MQTT sessions. The API does not show their timers.
func (t *trip) noteMQTTDeadline() {
	leader, term := t.world.Invariants.StreamLeader(t.name)
	if term == 0 {
		return
	}
	if sessions := t.world.Invariants.Replica(leader, t.name).Machine().(*stream.Machine).MQTT(); sessions != nil {
		t.mqttDeadline = sessions.Deadline()
	}
}

// shortMQTTTimersMax is how long after the end of the other clients the short timers of MQTT sessions have run out.
const shortMQTTTimersMax = 4 * time.Second

// awaitShortMQTTTimers sets mqttDeadline. A timer that runs out during the round trip would excuse any missing message, so it first waits
// for the short ones.
func (t *trip) awaitShortMQTTTimers() {
	t.noteMQTTDeadline()
	for t.mqttDeadline != 0 && time.Duration(t.client.Now()-t.startedAt) < shortMQTTTimersMax {
		t.client.Retry()
		t.noteMQTTDeadline()
	}
}

func (t *trip) backUp() {
	withoutPerMille := uint64(200)
	if t.retentions[t.name] == "interest" { // it has to keep messages that nobody is owed
		withoutPerMille = 500
	}
	t.withConsumers = slices.Contains(t.without, checkNoConsumers) || !t.client.Key().Chance(withoutPerMille, "without consumers "+t.name)

	for t.before == nil {
		t.awaitShortMQTTTimers()
		v := t.look()
		// A copy that has just connected reports no lag yet, and a consumer that has just stored its dead letter has nothing pending.
		changedMeanwhile := v.archive.LastSeq != v.State.Last && !v.expires()
		if !changedMeanwhile {
			t.before = v
		}
	}

	taken, _ := t.before.archive.read()
	t.identities[t.name], _, _ = strings.Cut(taken.state.Lineage, ":")
}

func (t *trip) delete() {
	for !StreamDeleted(t.client.Insist(apiRequest("STREAM.DELETE."+t.name, nil))) {
		t.client.Retry()
	}
}

// StreamDeleted reports whether an answer to STREAM.DELETE says that the stream is gone.
func StreamDeleted(a *scenario.Answer) bool {
	var got response.Result
	return a.Decode(&got) && (got.Error == nil || got.Error.ErrCode == streamNotFound || got.Error.IsUnconfirmedDeletion())
}

func (t *trip) restore() {
	archive := t.before.archive
	archive.ChunkBytes = roundTripBytesMax
	// One replica shows the same state at a third of the cost, wherever the stream was placed.
	delete(archive.Config, "placement")
	archive.Config["num_replicas"] = 1
	refusal := archive.Restore(t.client)
	if refusal != "" {
		t.expect(slices.Contains(t.without, checkRefusals), "restore-refused", "the backup of %s cannot be restored: %s", t.name, refusal)
		return
	}

	after := t.look()
	difference := t.compare(after)
	t.expect(difference == "", "round-trip", "%s is not as it was backed up: %s", t.name, difference)
	for i := range after.consumers {
		t.goOn(&after.consumers[i], after.expires())
	}
	t.delete()
}

// goOn pulls from a restored consumer. It must deliver nothing that was acknowledged, and something if it has messages and may.
func (t *trip) goOn(c *consumerInfo, expires bool) {
	o := c.options()
	if o.DeliverSubject != "" || len(o.Groups) > 0 || c.mayEnd() || c.Pending+uint64(c.AckPending) == 0 {
		return
	}
	delivered := 0
	each := func(a *scenario.Answer) {
		d, _ := response.ParseDelivery(a.Reply)
		delivered++
		t.expect(d.StreamSeq > c.AckFloor.Stream, "round-trip", "the restored consumer %s of %s delivers sequence %d below its ack floor %d",
			c.Name, t.name, d.StreamSeq, c.AckFloor.Stream)
	}
	pull := scenario.Pull{Consumer: t.name + "." + c.Name, Inbox: "_T.t", Batch: 2, Each: each}
	last := t.client.Fetch(pull)

	waits := o.PauseUntil != "" || o.Replay == "original" || o.Metadata["weir.order_per_subject"] == "true" ||
		o.MaxAckPending > 0 && c.AckPending >= o.MaxAckPending
	refused := last != nil && last.Status == 404
	t.expect(delivered > 0 || !refused || c.Pending == 0 || waits || expires, "round-trip",
		"the restored consumer %s of %s has %d messages pending, and delivers none", c.Name, t.name, c.Pending)
}
