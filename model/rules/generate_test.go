package rules_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/effect"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/mqtt"
	"weir/model/rules"
	"weir/model/schedule"
	"weir/model/stream"
	"weir/spec/ident"
)

const (
	recordingsPerVersion = 120
	firstMQTTRecording   = 40
	firstRareRecording   = 50
	firstLinkRecording   = 90
	entriesPerRecording  = 120
)

// release is the state machines of the release that is recorded. Configurations are JSON.
type release interface {
	// Start begins a stream, or without a configuration the catalog.
	Start(config []byte)
	Apply(entry []byte)
	Sections() map[uint64][]byte
	// Stream and Consumer normalize a configuration, and return nil if the release refuses it. old is nil for a new stream.
	Stream(config, old []byte) []byte
	Consumer(config, stream []byte) []byte
}

type thisRelease struct{ m machine }

func (r *thisRelease) Start(config []byte) { r.m = newMachine(parseConfig(config)) }
func (r *thisRelease) Apply(entry []byte)  { r.m.Apply(r.m.Applied()+1, entry, &effect.List{}) }

func (r *thisRelease) Sections() map[uint64][]byte { return sectionsOf(r.m) }

func (r *thisRelease) Stream(config, old []byte) []byte {
	c := parseConfig(config)
	if c.Normalize(unlimited(), false) != nil || old != nil && c.CheckUpdate(parseConfig(old)) != nil {
		return nil
	}
	return c.AppendJSON(nil)
}

func (r *thisRelease) Consumer(config, stream []byte) []byte {
	c, err := jsapi.ParseConsumerConfig(config)
	if err != nil || c.Normalize(parseConfig(stream), unlimited(), false) != nil {
		return nil
	}
	return c.AppendJSON(nil)
}

func parseConfig(text []byte) (config *jsapi.StreamConfig) {
	if text != nil && json.Unmarshal(text, &config) != nil {
		panic("invalid configuration " + string(text))
	}
	return config
}

func unlimited() *jsapi.Limits {
	return &jsapi.Limits{Clustered: true, Account: jsapi.AccountLimits{
		MaxMemory: -1, MaxStore: -1, MaxStreams: -1, MaxConsumers: -1, MaxAckPending: -1, MemoryMaxStreamBytes: -1, StoreMaxStreamBytes: -1,
	}}
}

// object is a JSON object.
type object map[string]any

// generator draws the commands of one log. It aims them by the state of today's machine.
type generator struct {
	*rand.Rand
	version rules.Version
	release release
	now     int64

	catalog *meta.Machine
	stream  *stream.Machine
	// config is the stream's latest configuration, and consumers are those of its consumers as they were requested.
	config    []byte
	consumers map[string]object
	// mqttBatches has the next batch of each server, if the stream holds MQTT sessions.
	mqttBatches []mqtt.Batch
	// wrongClock is set if the clock of the log steps back and forth.
	wrongClock bool
	// rare is set if the log also has the options of generate_options_test.go.
	rare bool
	// links is set if the MQTT sessions also get the operations of generate_links_test.go.
	links bool
}

// generate records a random log of a version: every fifth of the catalog, and the others of a stream. The logs from firstMQTTRecording on
// are of MQTT sessions, those from firstRareRecording on of streams with rare options, and those from firstLinkRecording on of leaf queues.
func generate(t *testing.T, seed uint64, v rules.Version, r release) *recording {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, uint64(v))), version: v, release: r, now: 1e18, consumers: map[string]object{}}
	g.wrongClock = v.Has(rules.ClockCorrections) && seed%2 == 0
	g.links = seed >= firstLinkRecording
	g.rare = seed >= firstRareRecording && !g.links
	for g.rare && g.config == nil {
		g.config = g.rareStream(seed)
	}
	if seed >= firstMQTTRecording && !g.rare {
		g.mqttBatches = []mqtt.Batch{{Server: 1, Epoch: 1, First: 1}, {Server: 2, Epoch: 1, First: 1}}
		g.config = r.Stream([]byte(`{"name":"S"}`), nil)
	}
	for seed%5 != 0 && g.config == nil {
		g.config = g.firstConfig()
	}
	result := &recording{Config: parseConfig(g.config)}
	r.Start(g.config)
	m := newMachine(result.Config)
	g.catalog, _ = m.(*meta.Machine)
	g.stream, _ = m.(*stream.Machine)
	for n := 1; n <= entriesPerRecording; n++ {
		entry := g.entry(n == 1)
		result.Entries = append(result.Entries, slices.Clone(entry))
		r.Apply(slices.Clone(entry))
		command.Stamp(entry, v)
		m.Apply(m.Applied()+1, entry, &effect.List{})
		if n%digestEvery == 0 {
			result.Digests = append(result.Digests, load(t, r.Sections(), result.Config).Digest())
		}
		if n == entriesPerRecording/2 {
			result.Checkpoint = r.Sections()
		}
	}
	return result
}

func (g *generator) entry(first bool) []byte {
	g.now += int64(pick(g, 0, 0, 100, 100, 500, 1500)) * int64(time.Millisecond)
	entry := command.AppendHeader(nil, g.now, 0)
	if first && g.version > rules.Base {
		entry = command.Append(entry, new(command.RaiseVersionArgs{To: g.version}.Command()))
	}
	if !first && g.wrongClock && g.oneIn(12) {
		return command.Append(entry, new(g.stepClock()))
	}
	for left := pick(g, 1, 1, 2, 3); left > 0; {
		var c command.Command
		if g.catalog != nil {
			c, left = g.catalogCommand(), 1
		} else {
			c = g.streamCommand()
		}
		if c.Kind != 0 {
			entry = command.Append(entry, &c)
			left--
		}
	}
	return entry
}

// stepClock sets the clock back, and may let it leap over all or a part of that step before the next entry.
func (g *generator) stepClock() command.Command {
	by := pick(g, 2*time.Second, 20*time.Second, time.Hour)
	g.now += int64(pick(g, 0, 0, by/3, by) - by)
	return command.SetClockBackArgs{By: by}.Command()
}

func pick[T any](g *generator, values ...T) T { return values[g.IntN(len(values))] }

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

// maybe sets a field once in n times.
func (g *generator) maybe(n int, o object, field string, values ...any) {
	if g.oneIn(n) {
		o[field] = pick(g, values...)
	}
}

func (g *generator) subject() string {
	return pick(g, "s.a", "s.a", "s.a", "s.b", "s.b", "s.c", "s.d.x", "t.a")
}
func (g *generator) filter() string { return pick(g, "s.a", "s.b", "s.*", "s.>", "*.a", ">") }
func (g *generator) seq() uint64    { return g.Uint64N(g.stream.State().LastSeq + 3) }

func (g *generator) firstConfig() []byte {
	o := object{"name": "S", "subjects": []string{"s.>"}}
	switch g.IntN(10) {
	case 0:
		o = object{"name": "S", "mirror": object{"name": "O"}}
	case 1:
		o["sources"] = []object{{"name": "O"}}
	}
	g.maybe(2, o, "allow_rollup_hdrs", true)
	g.maybe(3, o, "retention", "interest", "workqueue")
	g.maybe(10, o, "allow_msg_counter", true)
	g.maybe(10, o, "first_seq", 5)
	g.maybe(3, o, "num_replicas", 3)
	for range 2 {
		g.changeConfig(o)
	}
	config := g.release.Stream(jsapi.AppendJSON(nil, o), nil)
	if config != nil && g.version > rules.V1 && g.oneIn(8) {
		return parseConfig(config).ForRestore("1").AppendJSON(nil)
	}
	return config
}

func (g *generator) changeConfig(o object) {
	g.maybe(2, o, "max_msgs_per_subject", -1, 1, 1, 2, 3)
	g.maybe(5, o, "max_msgs", -1, 5, 20)
	g.maybe(8, o, "max_bytes", -1, 300, 1000)
	g.maybe(5, o, "max_age", 0, 5e9, 20e9)
	g.maybe(5, o, "duplicate_window", 1e9, 4e9)
	g.maybe(8, o, "subjects", []string{"s.>"}, []string{"s.*", "t.*"}, []string{"s.>", "t.>"})
	g.maybe(12, o, "retention", "limits", "interest")
	g.maybe(12, o, "subject_transform", object{"src": "s.b", "dest": "s.c"}, nil)
	g.maybe(12, o, "subject_delete_marker_ttl", 0, 2e9)
	for _, feature := range []string{"allow_msg_ttl", "allow_atomic", "allow_batched", "allow_msg_schedules"} {
		g.maybe(8, o, feature, true)
	}
	if g.oneIn(3) {
		o["discard"] = pick(g, "old", "new")
		o["discard_new_per_subject"] = o["discard"] == "new" && !g.oneIn(3)
	}
	if g.rare {
		g.changeRareStreamOptions(o)
	}
}

// streamCommand returns a command, or none if the one that it drew is not possible.
func (g *generator) streamCommand() command.Command {
	if g.mqttBatches != nil {
		return g.mqttCommand()
	}
	if g.stream.Config().Restoring() {
		return g.restoreCommand()
	}
	switch n := g.IntN(100); {
	case n < 30:
		return g.store()
	case n < 38:
		return g.putConsumer()
	case n < 76:
		return g.consumerCommand()
	case n < 86:
		return g.tick()
	case n < 90:
		var o object
		_ = json.Unmarshal(g.config, &o)
		g.changeConfig(o)
		return g.putStream(g.release.Stream(jsapi.AppendJSON(nil, o), g.config))
	case n < 92:
		return pick(g, command.PurgeArgs{}, command.PurgeArgs{Filter: g.filter()}, command.PurgeArgs{Below: g.seq()},
			command.PurgeArgs{Filter: g.filter(), Keep: 1}, command.PurgeArgs{Keep: 2}).Command()
	case n < 94:
		return command.DeleteMsgArgs{Seq: g.seq()}.Command()
	}
	return g.leaderCommand()
}

func (g *generator) putStream(config []byte) command.Command {
	if config == nil {
		return command.Command{}
	}
	g.config = config
	return command.PutStreamArgs{Config: config, Version: g.stream.ConfigVersion() + 1}.Command()
}

func (g *generator) tick() command.Command {
	c := command.Command{Kind: command.Tick}
	if g.version >= rules.V3 {
		c = command.Command{Kind: pick(g, command.Tick, command.TickToFailure), Count: pick[uint64](g, 0, 0, 1)}
	}
	if g.version >= rules.V5 {
		c.Span = pick[uint64](g, 0, 0, 1)
	}
	if g.version.Has(rules.TickHasHorizon) && g.oneIn(4) {
		c.Due = g.now - int64(time.Second)
	}
	return c
}

func (g *generator) header(subject string) []byte {
	hdr := header.AppendStart(nil)
	add := func(n int, name string, values ...string) {
		if g.oneIn(n) {
			hdr = header.AppendField(hdr, name, pick(g, values...))
		}
	}
	config := g.stream.Config()
	if config.AllowMsgCounter {
		add(1, header.Incr, "1", "-2")
	}
	add(10, header.MsgID, "")
	add(4, header.MsgID, "1", "2", "3")
	add(7, header.Rollup, header.RollupSubject, header.RollupSubject, header.RollupAll)
	add(10, header.ExpectedLastSubjectSeq, "0", fmt.Sprint(g.stream.State().LastSeq))
	add(20, header.KVOperation, header.KVPurge)
	add(40, header.ScheduleTimeZone, "UTC", "Nowhere", "")
	if config.AllowMsgTTL {
		add(3, header.TTL, "1s", "3", "never")
	}
	if config.AllowMsgSchedules && subject != "s.c" && g.oneIn(4) {
		add(1, header.Schedule, "@every 2s", "@at 2001-09-09T01:46:50Z")
		add(1, header.ScheduleTarget, "s.c")
	}
	if len(hdr) == len(header.AppendStart(nil)) {
		return nil
	}
	return header.AppendEnd(hdr)
}

// store returns a command that stores messages, or moves the stream in its origin.
func (g *generator) store() command.Command {
	subject := g.subject()
	if g.oneIn(12) {
		subject = "s.*"
	}
	c := command.Command{Kind: command.Publish, Subject: []byte(subject), Header: g.header(subject)}
	config := g.stream.Config()
	if g.version.Has(rules.CopiesComparePayloads) && !config.AllowMsgCounter {
		c.Payload = []byte(pick(g, "", "x"))
	}
	switch {
	case config.Mirror != nil:
		at := g.stream.Copied()
		if at.Incarnation == 0 || g.stream.State().Msgs == 0 && g.oneIn(2) {
			return command.FollowArgs{Incarnation: at.Incarnation + 1, Previous: at.Incarnation, After: g.Uint64N(3)}.Command()
		}
		c.Kind = command.Copy
		c.Origin = command.Origin{Incarnation: at.Incarnation, After: at.Through, Seq: at.Through + pick[uint64](g, 1, 1, 2), Time: g.now}
	case len(config.Sources) > 0 && g.oneIn(2):
		name := config.Sources[0].IndexName()
		at := g.stream.Sourced(name)
		if at.Incarnation == 0 || g.oneIn(10) {
			return command.FollowSourceArgs{Source: name, Incarnation: at.Incarnation + 1, Previous: at.Incarnation}.Command()
		}
		c.Kind = command.CopySource
		c.Origin = command.Origin{Source: []byte(name), Incarnation: at.Incarnation, After: at.Through, Seq: at.Through + 1, Time: g.now}
	case config.KeepsTTL() && g.oneIn(2):
		return g.renewal()
	case config.AllowAtomic && g.oneIn(3):
		members := command.AppendMember(nil, c.Subject, c.Header, nil)
		for range g.IntN(4) {
			members = command.AppendMember(members, []byte(g.subject()), nil, nil)
		}
		return command.Command{Kind: command.PublishBatch, Atomic: command.Atomic{ID: []byte("b"), Members: members}}
	case config.AllowBatched && g.oneIn(3):
		c.Kind = command.PublishFast
		c.Fast = command.Fast{ID: []byte("f"), Seq: 1, Flow: 2, GapOK: true, IdleNanos: 3e9}
		if g.stream.FastBatches() > 0 {
			c.Fast = command.Fast{ID: []byte("f"), Seq: 2 + g.Uint64N(4), Flow: 2, GapOK: true, Op: pick(g, command.FastAppend, command.FastCommit)}
		}
	case g.version.Has(rules.CapturesMarked) && g.oneIn(3):
		c.Header = header.MarkCaptured(c.Header, pick[uint64](g, 0, 7, 7, 7, 8))
	}
	return c
}

// consumerConfig returns a new configuration for a consumer, or nil.
func (g *generator) consumerConfig(name string) []byte {
	o := g.consumers[name]
	if g.stream.ConsumerByName(name) == nil || o == nil {
		o = object{"durable_name": name, "name": name, "ack_policy": pick(g, "explicit", "explicit", "explicit", "all", "none"), "ack_wait": 2e9}
		g.maybe(3, o, "deliver_policy", "last", "new", "last_per_subject", "last_per_subject")
		g.maybe(3, o, "deliver_subject", "push.1")
		if g.version.Has(rules.LocalConsumers) && o["ack_policy"] == "none" && g.oneIn(2) {
			o["durable_name"], o["mem_storage"] = "", true
		}
		if g.rare {
			g.addRareConsumerOptions(o)
		}
		g.consumers[name] = o
	}
	if o["deliver_subject"] != nil {
		g.maybe(2, o, "deliver_subject", "push.1", "push.2")
	}
	g.maybe(2, o, "filter_subject", g.filter())
	g.maybe(2, o, "max_deliver", -1, 1, 1, 2, 3)
	g.maybe(3, o, "max_ack_pending", 1, 3, 100)
	g.maybe(4, o, "ack_wait", 1e9, 5e9)
	g.maybe(10, o, "backoff", nil, []float64{1e9})
	if g.version > rules.V1 && g.oneIn(2) {
		extensions := object{}
		g.maybe(2, extensions, jsapi.MetadataDeadLetter, "s.dead.letters")
		g.maybe(2, extensions, jsapi.MetadataSubjectOrder, "true")
		o["metadata"] = extensions
	}
	g.maybe(20, o, "pause_until", time.Unix(0, g.now+2e9).UTC(), nil)
	if g.rare {
		g.changeRareConsumerOptions(o)
	}
	return g.release.Consumer(jsapi.AppendJSON(nil, o), parseConfig(g.config).Restored().AppendJSON(nil))
}

func (g *generator) putConsumer() command.Command {
	name := pick(g, "a", "b", "c")
	if g.oneIn(8) {
		return command.DeleteConsumerArgs{Name: name}.Command()
	}
	args := command.PutConsumerArgs{Name: name, Config: g.consumerConfig(name), Gradual: g.version >= rules.V5 && g.oneIn(4)}
	if args.Config == nil {
		delete(g.consumers, name)
		return command.Command{}
	}
	if g.version > rules.V1 && g.oneIn(10) {
		args.Action = command.Pause
	} else if g.version.Has(rules.RefilteredFeedsBeginAnew) && g.consumers[name]["sourcing"] == true && !g.oneIn(4) {
		args.Action = command.Refilter
	} else if g.version.Has(rules.UpdatesKeepExtensions) && g.oneIn(4) {
		args.Keeps, args.Kept = true, pick(g, nil, []string{jsapi.MetadataSubjectOrder})
	}
	return args.Command()
}

func (g *generator) consumerCommand() command.Command {
	all := g.stream.Consumers()
	if len(all) == 0 {
		return g.putConsumer()
	}
	s := pick(g, all...)
	if g.version.Has(rules.LocalConsumers) && s.Config().AckPolicy == jsapi.AckNone && g.oneIn(3) {
		to := s.Capture().Progress()
		if g.version.Has(rules.SeekKeepsSelection) && s.Config().DeliverPolicy == jsapi.DeliverLastPerSubject && g.oneIn(2) {
			to.Delivered.Stream = pick(g, 0, to.Delivered.Stream/2, to.Delivered.Stream, to.Delivered.Stream+1)
			to.Next, to.Selected = pick(g, s.Cursor(), g.stream.State().LastSeq+1), nil
			return command.SeekConsumerArgs{Name: s.Name(), Created: s.Created(), KeepsSelection: true, Progress: to.AppendBinary(nil)}.Command()
		}
		to.Delivered.Consumer++
		to.Delivered.Stream = g.stream.State().LastSeq
		to.Next, to.Selected = to.Delivered.Stream+1, nil
		return command.SeekConsumerArgs{Name: s.Name(), Created: s.Created(), Idle: g.oneIn(2), Final: g.oneIn(4), Progress: to.AppendBinary(nil)}.Command()
	}
	// No leader names outlets for a consumer without acks, whose checkpoint has its unconfirmed deliveries in their place.
	if g.version.Has(rules.ConsumerOutlets) && s.Config().AckPolicy != jsapi.AckNone && g.oneIn(12) {
		return command.Command{Kind: command.SetOutlets, Consumer: s.ID(), Payload: consumer.AppendOutlet(nil, consumer.Outlet{Boot: g.Uint64N(2)})}
	}
	if g.version.Has(rules.ReservedMessages) && g.oneIn(8) {
		if s.Credit() > 0 {
			return command.Command{Kind: command.Sent, Consumer: s.ID(), StreamSeq: math.MaxUint64, ConsumerSeq: math.MaxUint64}
		}
		return command.Command{Kind: command.Expedite, Consumer: s.ID(), StreamSeq: pick(g, append(s.AppendReserved(nil), g.seq())...)}
	}
	if g.version.Has(rules.DeliveryOnCredit) && g.oneIn(5) {
		at := s.Delivered()
		return command.Command{Kind: command.Sent, Consumer: s.ID(), StreamSeq: g.seq(), ConsumerSeq: at.Consumer + g.Uint64N(3), Count: g.Uint64N(5)}
	}
	if g.oneIn(2) {
		return command.Command{Kind: command.Deliver, Consumer: s.ID(), Count: 1 + g.Uint64N(4)}
	}
	if g.oneIn(12) {
		return command.Command{Kind: command.Reset, Consumer: s.ID(), StreamSeq: pick(g, 0, g.seq())}
	}
	if g.version > rules.V1 && g.oneIn(30) {
		return command.Command{Kind: command.AckCopied, Consumer: s.ID(), StreamSeq: g.seq()}
	}
	c := command.Command{
		Kind:     pick(g, command.Ack, command.Ack, command.Ack, command.Nak, command.Nak, command.Term, command.Progress, command.Release),
		Consumer: s.ID(), StreamSeq: g.seq(), ConsumerSeq: s.Delivered().Consumer, Deliveries: 1,
	}
	if pending := s.Capture().Progress().Pending; len(pending) > 0 && !g.oneIn(8) {
		o := pick(g, pending...)
		c.StreamSeq, c.Deliveries = o.Seq, o.Deliveries
	}
	if c.Kind == command.Nak {
		c.Delay = pick[int64](g, 0, 0, 1e9)
	}
	if c.Kind == command.Term && g.version.Has(rules.DeadLettersExplain) {
		c.Reason = []byte(pick(g, "", "broken"))
	}
	if g.version.Has(rules.RepeatedAcksMarked) && c.Kind != command.Ack && c.Kind != command.Release && g.oneIn(3) {
		c.Repeated = true
		c.Deliveries = pick(g, c.Deliveries, 1)
	}
	return c
}

// leaderCommand returns what a leader proposes by itself: a dead letter, or the message of a schedule.
func (g *generator) leaderCommand() command.Command {
	if failed := g.stream.FailedMessages(g.now, 4); len(failed) > 0 {
		f := pick(g, failed...)
		c := command.Command{Kind: command.DeadLetter, Consumer: f.Consumer, StreamSeq: f.Seq}
		if g.version.Has(rules.DeadLettersExplain) {
			c.Header = g.header(g.subject())
		}
		return c
	}
	for _, s := range g.stream.DueSchedules(g.now, 1) {
		hdr := header.Append(header.Append(nil, header.Schedule, "@every 2s"), header.ScheduleTarget, "s.c")
		due := schedule.Due{Subject: s.Subject, Header: hdr, At: s.Due, Now: g.now}
		target, hdr, _ := due.Message(hdr)
		return command.Command{Kind: command.Fire, StreamSeq: s.Seq, Due: s.Due, Subject: target, Header: hdr}
	}
	return command.Command{}
}

func (g *generator) restoreCommand() command.Command {
	last := g.stream.State().LastSeq
	if last < 10 {
		subject := g.subject()
		origin := command.Origin{After: last, Seq: last + pick[uint64](g, 1, 1, 2), Time: g.now}
		return command.Command{Kind: command.Copy, Origin: origin, Subject: []byte(subject), Header: g.header(subject)}
	}
	name := pick(g, "a", "b", "c")
	config := g.consumerConfig(name)
	if config == nil || g.oneIn(4) {
		return g.putStream(parseConfig(g.config).Restored().AppendJSON(nil))
	}
	progress := consumer.Progress{
		Delivered: consumer.Position{Consumer: 9, Stream: 6}, Next: pick[uint64](g, 0, 9),
		Pending:   []consumer.Outstanding{{Seq: 5, ConsumerSeq: 5, Time: g.now, Deliveries: 1}},
		Exhausted: []consumer.Outstanding{{Seq: 1 + g.Uint64N(4), Deliveries: 3}, {Seq: 7, Deliveries: 3}},
	}
	return command.RestoreConsumerArgs{Name: name, Config: config, Progress: progress.AppendBinary(nil)}.Command()
}

func (g *generator) catalogCommand() command.Command {
	view := &meta.View{UniqueTag: pick(g, "", "", "", "az:")}
	for id := range ident.Server(8) {
		if !g.oneIn(4) {
			view.Online = append(view.Online, id+1)
		}
	}
	server := ident.Server(1 + g.IntN(8))
	name := pick(g, "S", "T", "U", "V")
	s := g.catalog.Stream("A", name)
	switch n := g.IntN(20); {
	case n < 4:
		tags := []string{pick(g, "ssd", "hdd"), pick(g, "az:1", "az:2", "az:3")}
		return view.Register(&meta.Server{ID: server, Name: fmt.Sprint("n", server%6), Tags: tags, StoreMax: pick[int64](g, 0, 2500)})
	case n < 5 && g.oneIn(2):
		return view.Remove(server)
	case n < 13:
		return g.putCatalogStream(view, name, s)
	case s == nil:
		return meta.Form()
	case n < 14:
		return meta.Delete(s)
	case n < 17 && g.version == rules.V1:
		return command.ConvergeArgs{Group: s.Group, Placement: s.Placement}.Command()
	case n < 17:
		return view.Converged(s.Group, s.Placement)
	case len(s.Replicas) == 0:
		return command.Command{}
	case n < 18 && g.version > rules.V1:
		return meta.CancelMove(s)
	case n < 19:
		return view.MoveReplica(s, pick(g, s.Replicas...).Server)
	}
	return view.Replace(s, pick(g, s.Replicas...).ID)
}

// putCatalogStream creates a stream, or updates old.
func (g *generator) putCatalogStream(view *meta.View, name string, old *meta.Stream) command.Command {
	o := object{"name": name}
	if old != nil {
		_ = json.Unmarshal(old.JSON, &o)
	} else if g.oneIn(5) {
		o["mirror"] = object{"name": pick(g, "S", "T")}
	}
	g.maybe(3, o, "num_replicas", 1, 2, 3, 3)
	g.maybe(4, o, "placement", object{"tags": []string{pick(g, "ssd", "hdd")}})
	g.maybe(4, o, "max_bytes", -1, 1000, 2000)
	g.maybe(4, o, "subjects", []string{cmp.Or(pick(g, "", "*"), name) + ".>"})
	g.maybe(4, o, "allow_direct", true, false)
	config := parseConfig(g.release.Stream(jsapi.AppendJSON(nil, o), nil))
	switch {
	case config == nil:
		return command.Command{}
	case old == nil:
		return view.Create("A", config, unlimited())
	case g.version.Has(rules.UpdatesKeepExtensions) && g.oneIn(3):
		config.Metadata[jsapi.MetadataKeepTTL] = "false"
		kept := meta.Kept{Keys: pick(g, nil, []string{jsapi.MetadataKeepTTL}), Replicas: g.version.Has(rules.UpdatesKeepReplicas) && g.oneIn(2)}
		return view.UpdateKeeping("A", config, kept, unlimited())
	}
	return view.Update("A", config, unlimited())
}
