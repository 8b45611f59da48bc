package stream

import (
	"strings"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/rules"
)

const expectsFirst = header.ExpectedLastSubjectSeq + ": 1"

// leaseBucket returns a bucket with weir.keep_ttl. adjust may be nil.
func leaseBucket(adjust func(*Options)) *Machine {
	config := unlimited()
	config.Name, config.Subjects = "S", []string{"S.>"}
	config.AllowMsgTTL, config.MaxMsgsPerSubject, config.Discard = true, 1, jsapi.DiscardNew
	config.Metadata = map[string]string{jsapi.MetadataKeepTTL: "true"}
	o := Options{Account: "A", Name: "S", Config: &config, Version: rules.Latest}
	if adjust != nil {
		adjust(&o)
	}
	return New(o)
}

// keyWrite returns a publish whose header has the fields, which are separated by commas.
func keyWrite(key, fields string, valueBytes int) *command.Command {
	hdr := "NATS/1.0\r\n" + strings.ReplaceAll(fields, ",", "\r\n") + "\r\n\r\n"
	return &command.Command{Kind: command.Publish, Subject: []byte(key), Header: []byte(hdr), Payload: make([]byte, valueBytes)}
}

// storedTTL applies a publish, and returns the Nats-TTL of the stored message, or "refused".
func storedTTL(m *Machine, at time.Duration, c *command.Command) string {
	var out effect.List
	m.Apply(m.Applied()+1, command.Append(command.AppendHeader(nil, int64(at), 0), c), &out)
	for _, e := range out.Effects {
		if e.Kind == effect.Store {
			return string(header.Get(e.Header, header.TTL))
		}
	}
	return "refused"
}

func TestWhichWritesInheritATTL(t *testing.T) {
	for _, c := range []struct {
		name, first, second, want string
		adjust                    func(*Options)
	}{
		{"update", "Nats-TTL: 1m", expectsFirst, "60s", nil},
		{"never", "Nats-TTL: never", expectsFirst, "never", nil},
		{"longest", "Nats-TTL: 9999999999", expectsFirst, "4294967294s", nil},
		{"own TTL", "Nats-TTL: 5", expectsFirst + ",Nats-TTL: 9", "9", nil},
		{"no TTL", "A: b", expectsFirst, "", nil},
		{"put", "Nats-TTL: 5", "A: b", "", nil},
		{"delete", "Nats-TTL: 5", expectsFirst + ",KV-Operation: DEL", "", nil},
		{"pattern", "Nats-TTL: 5", expectsFirst + "," + header.ExpectedLastSubjectSeqSubject + ": S.*", "", nil},
		{"after expiry", "Nats-TTL: 5,Nats-Marker-Reason: MaxAge", expectsFirst, "", nil},
		{"after purge", "Nats-TTL: 5,KV-Operation: PURGE", expectsFirst, "", nil},
		{"after delete", "Nats-TTL: 5,KV-Operation: DEL", expectsFirst, "", nil},
		{"old entry", "Nats-TTL: 5", expectsFirst, "", func(o *Options) { o.Version = rules.V10 }},
		{"history", "Nats-TTL: 5", expectsFirst, "", func(o *Options) { o.Config.MaxMsgsPerSubject = 2 }},
		{"off", "Nats-TTL: 5", expectsFirst, "", func(o *Options) { o.Config.Metadata = nil }},
		{"transform", "Nats-TTL: 5", expectsFirst, "5s", func(o *Options) {
			o.Config.SubjectTransform = &jsapi.SubjectTransform{Source: "S.>", Destination: "T.>"}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := leaseBucket(c.adjust)
			storedTTL(m, time.Second, keyWrite("S.a", c.first, 0))
			second := keyWrite("S.a", c.second, 0)
			if got := storedTTL(m, 2*time.Second, second); got != c.want {
				t.Errorf("the TTL is %q, want %q", got, c.want)
			}
		})
	}
}

func TestLeaseThatMaxAgeWouldEndIsRefused(t *testing.T) {
	const creates = header.ExpectedLastSubjectSeq + ": 0,"
	for _, c := range []struct {
		name, fields, want string
		adjust             func(*Options)
	}{
		{name: "longer", fields: creates + "Nats-TTL: 11", want: "refused"},
		{name: "a fraction longer", fields: creates + "Nats-TTL: 10.1s", want: "refused"},
		{name: "as long", fields: creates + "Nats-TTL: 10", want: "10"},
		{name: "never", fields: creates + "Nats-TTL: never", want: "never"},
		{name: "put", fields: "Nats-TTL: 11", want: "11"},
		{name: "purge", fields: creates + "Nats-TTL: 11,KV-Operation: PURGE", want: "11"},
		{name: "no leases", fields: creates + "Nats-TTL: 11", want: "11", adjust: func(o *Options) { o.Config.Metadata = nil }},
		{name: "old entry", fields: creates + "Nats-TTL: 11", want: "11", adjust: func(o *Options) { o.Version = rules.V15 }},
	} {
		m := leaseBucket(func(o *Options) {
			o.Config.MaxAge = 10 * time.Second
			if c.adjust != nil {
				c.adjust(o)
			}
		})
		if got := storedTTL(m, time.Second, keyWrite("S.a", c.fields, 0)); got != c.want {
			t.Errorf("%s: the TTL is %q, want %q", c.name, got, c.want)
		}
	}
}

func TestRenewalOfALeaseThatMaxAgeWouldEndIsRefused(t *testing.T) {
	m := leaseBucket(func(o *Options) { o.Config.MaxAge = 10 * time.Second })
	storedTTL(m, time.Second, keyWrite("S.a", "Nats-TTL: 11", 0))
	if got := storedTTL(m, 2*time.Second, keyWrite("S.a", expectsFirst, 0)); got != "refused" {
		t.Errorf("the renewal has the TTL %q", got)
	}
}

func TestValueDoesNotInheritFromADeleteThatIsOlderThanTheLeases(t *testing.T) {
	for version, want := range map[rules.Version]string{rules.V15: "5s", rules.Latest: ""} { // order-free: separate buckets
		m := leaseBucket(func(o *Options) { o.Name, o.Config.Name, o.Version, o.Config.Metadata = "KV_b", "KV_b", version, nil })
		storedTTL(m, time.Second, keyWrite("S.a", "Nats-TTL: 5,KV-Operation: DEL", 0))
		(&ruleRun{Machine: m, t: t, now: time.Second}).reconfigure(leaseBucket(func(o *Options) { o.Config.Name = "KV_b" }).config)
		if got := storedTTL(copyOf(t, m), 2*time.Second, keyWrite("S.a", expectsFirst, 0)); got != want {
			t.Errorf("version %v: the TTL is %q, want %q", version, got, want)
		}
	}
}

func TestEstimateCountsAnInheritedTTL(t *testing.T) {
	m := leaseBucket(nil)
	update := keyWrite("S.a", expectsFirst, 10)
	estimate := func() uint64 { return m.Estimator().StoredSize(update.Subject, update.Header, update.Payload) }

	pipelined := estimate()
	storedTTL(m, time.Second, keyWrite("S.a", "Nats-TTL: 1h", 10))
	exact := estimate()
	storedTTL(m, time.Second, update)
	if stored := m.State().Bytes; exact != stored || pipelined < stored {
		t.Errorf("%d bytes are stored; the estimate was %d, and %d before the old value was applied", stored, exact, pipelined)
	}
}

func TestRenewalInAFullBucketEvictsNoOtherKey(t *testing.T) {
	largestLock := 256 - len(keyWrite("S.a", expectsFirst, 0).Header)
	for valueBytes, want := range map[int]string{largestLock: "5s", largestLock + 1: "refused"} { // order-free: separate buckets
		fill := func(m *Machine) *Machine {
			// This header is as long as that of the update, so the update grows only by what it inherits.
			storedTTL(m, time.Second, keyWrite("S.a", "Nats-TTL: 5,A: "+strings.Repeat("b", 22), valueBytes))
			storedTTL(m, time.Second, keyWrite("S.b", "A: b", 10))
			return m
		}
		full := int64(fill(leaseBucket(nil)).State().Bytes)
		m := fill(leaseBucket(func(o *Options) { o.Config.MaxBytes = full }))

		got := storedTTL(m, 2*time.Second, keyWrite("S.a", expectsFirst, valueBytes))
		if got != want || m.State().Msgs != 2 {
			t.Errorf("a value of %d bytes: got %q and %d keys, want %q and 2", valueBytes, got, m.State().Msgs, want)
		}
	}
}

// tickAt lets the messages expire that are due at a time.
func tickAt(m *Machine, at time.Duration) { storedTTL(m, at, &command.Command{Kind: command.Tick}) }

func TestTTLIsRoundedUpFromVersion16(t *testing.T) {
	for _, c := range []struct {
		version rules.Version
		ttl     string
		lasts   time.Duration
	}{{rules.Latest, "2.9s", 3 * time.Second}, {rules.Latest, "2s", 2 * time.Second}, {rules.V15, "2.9s", 2 * time.Second}} {
		m := leaseBucket(func(o *Options) { o.Version = c.version })
		storedTTL(m, time.Second, keyWrite("S.a", "Nats-TTL: "+c.ttl, 0))
		tickAt(m, time.Second+c.lasts-1)
		before := m.index.Len()
		tickAt(m, time.Second+c.lasts)
		if before != 1 || m.index.Len() != 0 {
			t.Errorf("%+v: %d messages just before the end, and %d at the end", c, before, m.index.Len())
		}
	}
}

func TestExpiredKeyTakesItsHistoryAlong(t *testing.T) {
	for _, c := range []struct {
		name, stream, key, first, second string
		markerTTL                        time.Duration
		version                          rules.Version
		// last is the last sequence of the key after the expiry. A marker has 3.
		last uint64
	}{
		{"marker", "KV_b", "$KV.b.a", "A: b", "Nats-TTL: 2", time.Second, rules.Latest, 3},
		{"no markers", "KV_b", "$KV.b.a", "A: b", "Nats-TTL: 2", 0, rules.Latest, 0},
		{"expired delete", "KV_b", "$KV.b.a", "Nats-TTL: never", "Nats-TTL: 2,KV-Operation: DEL", 0, rules.Latest, 0},
		{"older value expires", "KV_b", "$KV.b.a", "Nats-TTL: 2", "A: b", time.Second, rules.Latest, 2},
		{"no bucket", "S", "$KV.b.a", "A: b", "Nats-TTL: 2", time.Second, rules.Latest, 1},
		{"only named like a bucket", "KV_b", "S.a", "A: b", "Nats-TTL: 2", time.Second, rules.Latest, 1},
		{"old entry", "KV_b", "$KV.b.a", "A: b", "Nats-TTL: 2", time.Second, rules.V15, 1},
	} {
		m := leaseBucket(func(o *Options) {
			o.Name, o.Config.Name, o.Version = c.stream, c.stream, c.version
			o.Config.MaxMsgsPerSubject, o.Config.AllowRollup, o.Config.SubjectDeleteMarkerTTL = 5, true, c.markerTTL
		})
		storedTTL(m, time.Second, keyWrite(c.key, c.first, 0))
		storedTTL(m, time.Second, keyWrite(c.key, c.second, 0))
		tickAt(m, 3*time.Second)
		if last := m.index.Subjects.Last([]byte(c.key)); last != c.last || m.index.Len() > 1 {
			t.Errorf("%s: the key ends with %d, want %d, and %d messages are left", c.name, last, c.last, m.index.Len())
		}
	}
}
