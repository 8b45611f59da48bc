package stream

import (
	"testing"
	"time"

	"weir/model/command"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/rules"
)

func collectorConfig(sources ...string) *jsapi.StreamConfig {
	config := plainConfig()
	config.DuplicateWindow, config.AllowRollup = time.Hour, true
	for _, name := range sources {
		config.Sources, config.Subjects = append(config.Sources, &jsapi.StreamSource{Name: name}), nil
	}
	return config
}

// headerOf builds a header from pairs of a name and a value.
func headerOf(fields ...string) (hdr []byte) {
	for i := 0; i < len(fields); i += 2 {
		hdr = header.Append(hdr, fields[i], fields[i+1])
	}
	return hdr
}

// sourceNext copies the next message of the source with a position in the configuration.
func (r *ruleRun) sourceNext(position int, subject, payload string, fields ...string) {
	r.t.Helper()
	name := r.Config().Sources[position].IndexName()
	if r.Sourced(name).Incarnation == 0 {
		r.do(command.FollowSourceArgs{Source: name, Incarnation: 1}.Command())
	}
	through := r.Sourced(name).Through
	r.do(command.Command{
		Kind: command.CopySource, Origin: command.Origin{Source: []byte(name), Incarnation: 1, After: through, Seq: through + 1},
		Subject: []byte(subject), Header: headerOf(fields...), Payload: []byte(payload),
	})
}

func (r *ruleRun) captureFrom(origin uint64, subject string, fields ...string) {
	r.t.Helper()
	r.do(command.Command{Kind: command.Publish, Subject: []byte(subject), Header: header.MarkCaptured(headerOf(fields...), origin)})
}

// reload replaces the machine with one that has loaded its checkpoint.
func (r *ruleRun) reload() {
	r.t.Helper()
	loaded := New(Options{Account: "A", Name: "S", Config: r.Config(), Incarnation: 3})
	for _, id := range r.Sections(nil) {
		data, _ := r.AppendSection(nil, id)
		if err := loaded.RestoreSection(id, data); err != nil {
			r.t.Fatal(err)
		}
	}
	if err := loaded.Restored(); err != nil {
		r.t.Fatal(err)
	}
	r.Machine = loaded
}

func TestSourcedMessagesComparePayloadsFromVersion16(t *testing.T) {
	acrossChange(t, 16, collectorConfig("ORDERS", "RETURNS"), 1, 2, func(r *ruleRun) uint64 {
		r.sourceNext(0, "order", "a", header.MsgID, "7")
		r.reload()
		r.sourceNext(1, "return", "b", header.MsgID, "7")
		r.sourceNext(1, "order", "a", header.MsgID, "7")
		return r.State().Msgs
	})
}

// An ID from a checkpoint without checksums must stop a publisher's retry, and must not make the stream drop a copy.
func TestWindowWithoutChecksumsLosesNothing(t *testing.T) {
	config := collectorConfig("O")
	config.Subjects = []string{"S.>"}
	r := &ruleRun{Machine: New(Options{Account: "A", Name: "S", Config: config, Incarnation: 3, Version: rules.V15}), t: t, now: time.Second}
	publish := command.Command{Kind: command.Publish, Subject: []byte("S.a"), Header: headerOf(header.MsgID, "7"), Payload: []byte("a")}
	r.do(publish)
	r.reload()
	r.do(command.RaiseVersionArgs{To: rules.V16}.Command())
	r.reload()

	r.do(publish)
	r.sourceNext(0, "S.b", "b", header.MsgID, "7")
	r.sourceNext(0, "S.b", "b", header.MsgID, "7")
	if got := r.State().Msgs; got != 2 {
		t.Errorf("the stream holds %d messages, want the publish and one copy", got)
	}
}

func TestEchoBetweenCountersEnds(t *testing.T) {
	config := collectorConfig("O")
	config.Subjects, config.AllowMsgCounter = []string{"S.>"}, true
	acrossChange(t, 16, config, 1, 1, func(r *ruleRun) uint64 {
		r.do(command.Command{Kind: command.Publish, Subject: []byte("S.a"), Header: headerOf(header.MsgID, "7", header.Incr, "1")})
		r.sourceNext(0, "S.a", `{"val":"1"}`, header.MsgID, "7", header.Incr, "1",
			header.CounterSources, `{"S":{"S.a":"1"}}`, header.StreamSource, "O 1 > > S.a")
		return r.State().Msgs
	})
}

func TestSourcedRollupSparesOtherInputsFromVersion16(t *testing.T) {
	story := func(r *ruleRun) uint64 {
		r.sourceNext(len(r.Config().Sources)-1, "S.a", "")
		r.sourceNext(0, "S.b", "")
		r.sourceNext(0, "S.b", "", header.Rollup, "ALL")
		return r.State().Msgs
	}
	acrossChange(t, 16, collectorConfig("NORTH", "SOUTH"), 1, 2, story)
	acrossChange(t, 16, collectorConfig("NORTH"), 1, 1, story)
}

func TestCapturedRollupSparesOtherInputs(t *testing.T) {
	for _, c := range []struct {
		name string
		// origins are those of three messages on different subjects. The last is the rollup.
		origins [3]uint64
		want    uint64
	}{
		{name: "one origin", origins: [3]uint64{5, 5, 5}, want: 1},
		{name: "another origin first", origins: [3]uint64{6, 5, 5}, want: 3},
		{name: "another origin last", origins: [3]uint64{5, 6, 5}, want: 3},
		{name: "unknown origins", origins: [3]uint64{0, 0, 0}, want: 3},
	} {
		r := &ruleRun{Machine: New(Options{Account: "A", Name: "S", Config: collectorConfig(), Incarnation: 3, Version: rules.V16}), t: t, now: time.Second}
		r.captureFrom(c.origins[0], "S.a")
		r.captureFrom(c.origins[1], "S.b")
		r.reload()
		r.captureFrom(c.origins[2], "S.c", header.Rollup, header.RollupAll)
		if got := r.State().Msgs; got != c.want {
			t.Errorf("%s: the stream holds %d messages, want %d", c.name, got, c.want)
		}
	}
}
