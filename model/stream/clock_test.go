package stream

import (
	"slices"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/mqtt"
	"weir/model/rules"
)

const day, year = 24 * time.Hour, 365 * 24 * time.Hour

// clockRun is a stream whose clock is set by the test. It is loaded from a checkpoint before each step of the clock.
type clockRun struct {
	*Machine
	t *testing.T
	// offset is the time of the next entry, counted from the true time at the start.
	offset time.Duration
}

func newClockRun(t *testing.T, version rules.Version, configure func(*jsapi.StreamConfig)) *clockRun {
	config := unlimited()
	config.Name, config.Subjects, config.AllowMsgTTL = "S", []string{"S.>"}, true
	configure(&config)
	return &clockRun{t: t, Machine: New(Options{Account: "A", Name: config.Name, Config: &config, Incarnation: 3, Version: version})}
}

func (r *clockRun) now() int64 { return int64(55*year + r.offset) }

func (r *clockRun) do(c command.Command) {
	r.Apply(r.Applied()+1, command.Append(command.AppendHeader(nil, r.now(), 0), &c), &effect.List{})
}

func (r *clockRun) publish(ttl string) {
	r.do(command.Command{Kind: command.Publish, Subject: []byte("S.a"), Header: header.Append(nil, header.TTL, ttl)})
}

// setClock shows the stream each time in turn, and runs what is due.
func (r *clockRun) setClock(offsets ...time.Duration) {
	for _, offset := range offsets {
		r.Machine = copyOf(r.t, r.Machine)
		if offset < r.offset {
			r.do(command.SetClockBackArgs{By: r.offset - offset}.Command())
		}
		r.offset = offset
		for r.Deadline() != 0 && r.Deadline() <= r.now() {
			r.do(command.Command{Kind: command.Tick})
		}
	}
}

func (r *clockRun) expect(want ...uint64) {
	r.t.Helper()
	var got []uint64
	for seq := range r.LastSeq() + 1 {
		if _, stored := r.Get(seq); stored {
			got = append(got, seq)
		}
	}
	if !slices.Equal(got, want) {
		r.t.Errorf("at %v the stream holds %v, want %v", r.offset, got, want)
	}
}

// leaveMQTTMessage queues a message for a client that then leaves. Both lifetimes are in seconds.
func (r *clockRun) leaveMQTTMessage(session, message uint32) {
	c := command.Command{Kind: command.MQTT, Header: (&mqtt.Batch{Server: 1, Epoch: 1, First: 1}).Append(nil)}
	for _, op := range []mqtt.Op{
		{Kind: mqtt.Connect, Conn: 1, Login: &mqtt.Login{ClientID: "away", SessionExpiry: session, Window: 1, QueueMax: 9}},
		{Kind: mqtt.Subscribe, Conn: 1, Filter: mqtt.Filter{Pattern: "a"}, Options: mqtt.Options{QoS: 1}},
		{Kind: mqtt.Disconnect, Conn: 1, SessionExpiry: session},
		{Kind: mqtt.Connect, Conn: 2, Login: &mqtt.Login{ClientID: "publisher", Window: 1, QueueMax: 9}},
		{Kind: mqtt.Publish, Conn: 2, Message: mqtt.Message{Subject: []byte("a"), Payload: []byte("x"), QoS: 1, Expiry: message}},
	} {
		c.Payload = op.Append(c.Payload)
	}
	r.do(c)
}

func TestClockThatIsBehindShortensNoLifetime(t *testing.T) {
	lifetimes := []struct {
		name   string
		maxAge time.Duration
		begin  func(*clockRun)
	}{
		{"max_age", time.Hour, func(r *clockRun) { r.publish("") }},
		{"TTL", 0, func(r *clockRun) { r.publish("1h") }},
		{"MQTT message", 0, func(r *clockRun) { r.leaveMQTTMessage(mqtt.NeverExpires, 3600) }},
		{"MQTT session", 0, func(r *clockRun) { r.leaveMQTTMessage(3600, 0) }},
	}
	for _, lifetime := range lifetimes {
		for _, version := range []rules.Version{rules.V7, rules.Latest} {
			t.Run(lifetime.name+", set back at version "+version.String(), func(t *testing.T) {
				r := newClockRun(t, version, func(c *jsapi.StreamConfig) { c.MaxAge = lifetime.maxAge })
				lifetime.begin(r)
				r.setClock(-3 * day)
				r.do(command.RaiseVersionArgs{To: rules.Latest}.Command())

				r.setClock(-2*day, 0, time.Hour-1)
				r.expect(1)
				r.setClock(time.Hour)
				r.expect()
			})
		}
	}
}

// afterMistypedYear returns a stream with a max_age of an hour. Message 1 is a year ahead, 2 never expires, and 3 has the right time.
func afterMistypedYear(t *testing.T, history int64) *clockRun {
	r := newClockRun(t, rules.Latest, func(c *jsapi.StreamConfig) { c.MaxAge, c.MaxMsgsPerSubject = time.Hour, history })
	r.setClock(year)
	r.publish("")
	r.setClock(0)
	r.publish("never")
	r.publish("")
	return r
}

func TestMessageFromTheFutureDoesNotSuspendMaxAge(t *testing.T) {
	r := afterMistypedYear(t, -1)
	r.setClock(-day, 0, time.Hour-1)
	r.expect(1, 2, 3)
	r.setClock(time.Hour)
	r.expect(1, 2)
	r.setClock(year + time.Hour)
	r.expect(2)
}

func TestReplacedValueFromTheFutureDoesNotReturn(t *testing.T) {
	r := afterMistypedYear(t, 5)
	r.setClock(day)
	r.expect(1, 2, 3)
}

// newBucketRun returns a bucket with a history, and a max_age of an hour.
func newBucketRun(t *testing.T, version rules.Version) *clockRun {
	return newClockRun(t, version, func(c *jsapi.StreamConfig) { c.Name, c.MaxAge, c.MaxMsgsPerSubject = "KV_b", time.Hour, 5 })
}

func (r *clockRun) put(keys ...string) {
	for _, key := range keys {
		r.do(command.Command{Kind: command.Publish, Subject: []byte("$KV.b." + key)})
	}
}

func TestValueFromTheFutureDelaysNoOtherFromVersion16(t *testing.T) {
	for version, left := range map[rules.Version][]uint64{rules.V15: {1, 2, 3, 4}, rules.Latest: {2}} { // order-free: separate buckets
		r := newBucketRun(t, version)
		r.setClock(year)
		r.put("replaced", "kept")
		r.setClock(0)
		r.put("replaced", "new")
		r.setClock(time.Hour - 1)
		r.expect(1, 2, 3, 4)
		r.setClock(time.Hour)
		r.expect(left...)
	}
}

func TestCorrectionOfAClockThatWasBehindEndsNoKey(t *testing.T) {
	r := newBucketRun(t, rules.Latest)
	r.put("a")
	r.setClock(-3 * day)
	r.put("a", "b")
	r.setClock(0, time.Hour-1)
	r.expect(1, 2, 3)
}
