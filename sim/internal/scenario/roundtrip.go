package scenario

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"time"

	"weir/model/subject"
	"weir/sim/internal/response"
	"weir/sim/plan"
)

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

// StartRoundTrip starts the round trip. The faults and all other clients must have ended.
func StartRoundTrip(client Client, p *plan.Plan) *RoundTrip {
	t := &RoundTrip{script: script{client: client}, without: p.RoundTrip.Without, abroad: p.Via() == plan.ViaAccount}
	client.At(client.Now()+int64(lastRequestsMax), t.begin)
	return t
}

func (t *RoundTrip) begin() {
	query(&t.script, "STREAM.LIST", func(list *streamList) {
		var backups, deletions, restores []func(func())
		for _, s := range list.Streams {
			trip := &trip{RoundTrip: t, name: s.Config.Name}
			deletions = append(deletions, trip.delete)
			if s.State.Bytes <= roundTripBytesMax {
				backups = append(backups, trip.backUp)
				restores = append(restores, trip.restore)
			}
		}
		Together(backups, func() {
			Together(deletions, func() { InTurn(restores, func() { t.finished = true }) })
		})
	})
}

type streamList struct {
	Streams []streamInfo `json:"streams"`
}

// query repeats a request to the API until it succeeds, and decodes the response.
func query[T any](s *script, api string, done func(*T)) {
	s.client.Ask(apiRequest(api, nil), func(a *Answer) {
		decoded := new(T)
		if _, ok := succeeded(a); !ok || json.Unmarshal(a.Payload, decoded) != nil {
			s.retry(func() { query(s, api, done) })
			return
		}
		done(decoded)
	})
}

// streamInfo is what STREAM.INFO says, as far as it is compared.
type streamInfo struct {
	Config struct {
		Name      string        `json:"name"`
		Retention string        `json:"retention"`
		MaxAge    time.Duration `json:"max_age"`
		TTL       bool          `json:"allow_msg_ttl"`
		Schedules bool          `json:"allow_msg_schedules"`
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
	Name     string    `json:"name"`
	External *struct{} `json:"external"`
	Seq      uint64    `json:"seq"`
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

// mayAdvance reports whether the consumer may deliver or give up messages without a request.
func (c *consumerInfo) mayAdvance() bool {
	o := c.options()
	return o.DeliverSubject != "" || o.MaxDeliver > 0 && c.AckPending > 0
}

// mayWaitForUnselected reports whether the consumer may wait for the ack of a message that its filters have selected before an update.
// It would never deliver that again, and a restore drops it.
func (c *consumerInfo) mayWaitForUnselected(messages []archived) bool {
	o := c.options()
	if o.Filter != "" {
		o.Filters = []string{o.Filter}
	}
	return c.AckPending > 0 && len(o.Filters) > 0 && slices.ContainsFunc(messages, func(m archived) bool {
		selects := func(filter string) bool { return subject.Matches(m.subject, filter) }
		return m.seq > c.AckFloor.Stream && m.seq <= c.Delivered.Stream && !slices.ContainsFunc(o.Filters, selects)
	})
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
}

// look describes the stream and takes a backup of it.
func (t *trip) look(done func(*view)) {
	query(&t.script, "STREAM.INFO."+t.name, func(info *streamInfo) {
		query(&t.script, "CONSUMER.LIST."+t.name, func(list *struct{ Consumers []consumerInfo }) {
			TakeBackup(t.client, t.name, t.withConsumers, func(a *Archive) { done(&view{*info, list.Consumers, a}) })
		})
	})
}

func (t *trip) backUp(done func()) {
	t.withConsumers = slices.Contains(t.without, checkNoConsumers) || !t.client.Key().Chance(200, "without consumers "+t.name)
	t.look(func(v *view) {
		t.before = v
		done()
	})
}

func (t *trip) delete(done func()) {
	t.client.Ask(apiRequest("STREAM.DELETE."+t.name, nil), func(a *Answer) {
		var got reply
		answered := a.Status == 0 && json.Unmarshal(a.Payload, &got) == nil
		if !answered || got.Error != nil && got.Error.ErrCode != streamNotFound && !got.Error.IsUnconfirmedDeletion() {
			t.retry(func() { t.delete(done) })
			return
		}
		done()
	})
}

func (t *trip) restore(done func()) {
	archive := t.before.archive
	archive.ChunkBytes = roundTripBytesMax
	// One replica shows the same state at a third of the cost, wherever the stream was placed.
	delete(archive.Config, "placement")
	archive.Config["num_replicas"] = 1
	archive.Restore(t.client, func(refusal string) {
		if refusal != "" {
			t.expect(slices.Contains(t.without, checkRefusals), "restore-refused", "the backup of %s cannot be restored: %s", t.name, refusal)
			done()
			return
		}
		t.look(func(after *view) {
			difference := t.compare(after)
			t.expect(difference == "", "round-trip", "%s is not as it was backed up: %s", t.name, difference)
			var pulls []func(func())
			for i := range after.consumers {
				pulls = append(pulls, func(done func()) { t.goOn(&after.consumers[i], after.expires(), done) })
			}
			InTurn(pulls, func() { t.delete(done) })
		})
	})
}

// expires reports whether time alone may add or remove messages.
func (v *view) expires() bool {
	c := &v.Config
	return c.MaxAge > 0 || c.TTL || c.Schedules || slices.ContainsFunc(v.consumers, func(c consumerInfo) bool {
		return c.mayAdvance() && c.options().Metadata["weir.dead_letter_subject"] != ""
	})
}

// compare returns how the restored stream differs from the original, or "".
func (t *trip) compare(after *view) string {
	before := t.before
	want, _ := before.archive.contents()
	got, _ := after.archive.contents()
	// A stream whose origin is still there goes on copying, and may make room for that.
	copies := t.abroad && before.hasExternalOrigin()
	overtaken := copies && (after.State.Last > before.State.Last || len(got) > 0 && got[len(got)-1].seq > before.State.Last)
	for _, m := range got {
		at, found := slices.BinarySearchFunc(want, m.seq, func(m archived, seq uint64) int { return cmp.Compare(m.seq, seq) })
		if found && want[at] != m || !found && m.seq <= before.State.Last {
			return fmt.Sprintf("it has the message %+.40v", m)
		}
	}
	// A consumer that ends or advances may release messages, unless the stream keeps them regardless.
	releases := t.withConsumers && before.Config.Retention != "limits" &&
		slices.ContainsFunc(before.consumers, func(c consumerInfo) bool { return c.mayEnd() || c.options().DeliverSubject != "" })
	unchanged := before.State == after.State && slices.Equal(want, got)
	if !unchanged && !before.expires() && !releases && !overtaken {
		return fmt.Sprintf("it has %+v and %d messages in its archive, want %+v and %d", after.State, len(got), before.State, len(want))
	}
	for i, source := range before.Sources {
		// A source that has copied nothing yet begins as it is configured.
		if seq := after.Sources[i].Seq; seq != source.Seq && seq != 0 && unchanged && !copies {
			return fmt.Sprintf("it goes on after sequence %d of its source %s, want %d", seq, source.Name, source.Seq)
		}
	}
	if !t.withConsumers {
		return ""
	}
	for _, c := range before.consumers {
		at := slices.IndexFunc(after.consumers, func(restored consumerInfo) bool { return restored.Name == c.Name })
		switch {
		case c.mayEnd():
		case at < 0:
			return "it lacks consumer " + c.Name
		case !sameOptions(c.Config, after.consumers[at].Config):
			return fmt.Sprintf("consumer %s has the configuration %s, want %s", c.Name, after.consumers[at].Config, c.Config)
		case unchanged && !before.expires() && !c.mayAdvance() && !c.mayWaitForUnselected(want) && !after.consumers[at].continues(c.consumerProgress):
			return fmt.Sprintf("consumer %s is at %+v, want %+v", c.Name, after.consumers[at].consumerProgress, c.consumerProgress)
		}
	}
	return ""
}

// sameOptions compares two configurations of a consumer, except for the number of replicas.
func sameOptions(a, b json.RawMessage) bool {
	var first, second object
	if json.Unmarshal(a, &first) != nil || json.Unmarshal(b, &second) != nil {
		return false
	}
	delete(first, "num_replicas")
	delete(second, "num_replicas")
	return reflect.DeepEqual(first, second)
}

// goOn pulls from a restored consumer. It must deliver nothing that was acknowledged, and something if it has messages and may.
func (t *trip) goOn(c *consumerInfo, expires bool, done func()) {
	o := c.options()
	if o.DeliverSubject != "" || len(o.Groups) > 0 || c.mayEnd() || c.Pending+uint64(c.AckPending) == 0 {
		done()
		return
	}
	delivered := 0
	each := func(a *Answer) {
		d, _ := response.ParseDelivery(a.Reply)
		delivered++
		t.expect(d.StreamSeq > c.AckFloor.Stream, "round-trip", "the restored consumer %s of %s delivers sequence %d below its ack floor %d",
			c.Name, t.name, d.StreamSeq, c.AckFloor.Stream)
	}
	pull := Pull{Consumer: t.name + "." + c.Name, Inbox: "_T.t", Batch: 2, Each: each}
	t.client.Pull(pull, func(last *Answer) {
		waits := o.PauseUntil != "" || o.Replay == "original" || o.Metadata["weir.order_per_subject"] == "true" ||
			o.MaxAckPending > 0 && c.AckPending >= o.MaxAckPending
		refused := last != nil && last.Status == 404
		t.expect(delivered > 0 || !refused || c.Pending == 0 || waits || expires, "round-trip",
			"the restored consumer %s of %s has %d messages pending, and delivers none", c.Name, t.name, c.Pending)
		done()
	})
}
