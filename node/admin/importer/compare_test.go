package importer

import (
	"slices"
	"strings"
	"testing"
	"time"

	"weir/model/archive"
	"weir/model/header"
	"weir/model/jsapi"
)

// stored returns a message of the year 1970 with the given header fields.
func stored(seq uint64, payload string, fields ...string) archive.Message {
	m := archive.Message{Seq: seq, Time: 1, Subject: []byte("s"), Payload: []byte(payload)}
	for pair := range slices.Chunk(fields, 2) {
		m.Header = header.Append(m.Header, pair[0], pair[1])
	}
	return m
}

func viewOf(config jsapi.StreamConfig, messages []archive.Message, c *jsapi.ConsumerInfo) view {
	v := view{
		info:      &streamInfo{StreamInfo: jsapi.StreamInfo{Config: config}},
		messages:  &contents{state: &archive.State{}, next: (&backup{messages: messages, ended: true}).next},
		consumers: map[string]*jsapi.ConsumerInfo{},
	}
	v.messages.state.LastSeq = messages[len(messages)-1].Seq
	if c != nil {
		v.consumers[c.Name] = c
	}
	return v
}

func delivered(through uint64, pending int) *jsapi.ConsumerInfo {
	return &jsapi.ConsumerInfo{
		Name: "c", Config: &jsapi.ConsumerConfig{}, Delivered: jsapi.SequenceInfo{Consumer: through, Stream: through}, NumAckPending: pending,
	}
}

func TestWhatCountsAsADifference(t *testing.T) {
	type messages = []archive.Message
	a, b, c := stored(1, "a"), stored(2, "b"), stored(3, "c")
	all := messages{a, b, c}
	fired := func(payload string) archive.Message { return stored(4, payload, header.Scheduler, "s") }
	young := a
	young.Time = time.Now().UnixNano()
	skipping := delivered(1, 0)
	skipping.Delivered.Stream = 3
	for _, test := range []struct {
		name           string
		config         jsapi.StreamConfig
		source, target messages
		from, to       *jsapi.ConsumerInfo
		rerun          bool
		want           string // part of the only problem; "" if there is none
	}{
		{name: "equal", source: all, target: all, from: delivered(2, 1), to: delivered(2, 1)},
		{name: "lost", source: all, target: messages{a, c}, want: "lacks 1 message (sequence 2)"},
		{name: "altered", source: all, target: messages{a, stored(2, "x"), c}, want: "other content for 1 message (sequence 2)"},
		{name: "expired at the target", config: jsapi.StreamConfig{MaxAge: time.Hour}, source: all, target: messages{c}},
		{name: "expired at the source", config: jsapi.StreamConfig{MaxAge: time.Hour}, source: messages{c}, target: all, rerun: true},
		{name: "lost before its age", config: jsapi.StreamConfig{MaxAge: time.Hour}, source: messages{young, c}, target: messages{c}, want: "lacks 1"},
		{name: "ttl", config: jsapi.StreamConfig{AllowMsgTTL: true}, source: messages{stored(1, "a", header.TTL, "1m"), c}, target: messages{c}},
		{name: "no ttl", config: jsapi.StreamConfig{AllowMsgTTL: true}, source: messages{stored(1, "a", header.TTL, "never"), c}, target: messages{c}, want: "lacks 1"},
		{name: "fired at the target", config: jsapi.StreamConfig{AllowMsgSchedules: true},
			source: messages{stored(1, "a", header.Schedule, "@at"), c}, target: messages{c, fired("a")}},
		{name: "fired on both", config: jsapi.StreamConfig{AllowMsgSchedules: true}, source: messages{c, fired("a")}, target: messages{c, fired("b")}, rerun: true},
		{name: "published since", source: messages{a, b, c, stored(4, "d")}, target: all, want: "has got 1 message (sequence 4)"},
		{name: "removed since", source: messages{b, c}, target: all, want: "has removed 1 message (sequence 1)"},
		{name: "outdated copy", source: messages{a, b, c, stored(4, "d")}, target: all, rerun: true, want: "has got 1 message (sequence 4)"},
		{name: "target in use", source: all, target: messages{a, b, c, stored(4, "d")}, from: delivered(1, 0), to: delivered(3, 0), rerun: true},
		{name: "set back over acks", source: all, target: all, from: delivered(3, 1), to: delivered(0, 0), want: "3 messages (sequences 1 to 3) again, of which 2 were"},
		{name: "set back over pending only", source: all, target: all, from: delivered(3, 3), to: delivered(0, 0)},
		{name: "acked since", source: all, target: all, from: delivered(3, 0), to: delivered(3, 2), want: "delivers 2 messages again"},
		{name: "pending lost", source: all, target: all, from: delivered(3, 2), to: delivered(3, 0), want: "waits for 0 acks"},
		{name: "skipped", source: all, target: all, from: delivered(1, 0), to: skipping, want: "skips 2 messages"},
		{name: "consumer lost", source: all, target: all, from: delivered(1, 0), want: "consumer c is missing"},
	} {
		t.Run(test.name, func(t *testing.T) {
			got := comparison{source: viewOf(test.config, test.source, test.from), target: viewOf(test.config, test.target, test.to)}
			if !test.rerun {
				got.sent = &manifest{lastSeq: 3, consumers: []string{"c"}}
			}
			if err := got.run(t.Context()); err != nil {
				t.Fatal(err)
			}
			if test.want == "" && len(got.problems) > 0 || test.want != "" && (len(got.problems) != 1 || !strings.Contains(got.problems[0], test.want)) {
				t.Errorf("the problems are %q, want %q", got.problems, test.want)
			}
		})
	}
}
