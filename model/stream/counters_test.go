package stream

import (
	"strings"
	"testing"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/stream/internal/counter"
)

// TestTotalsAreBounded adds oversized increments, and grows a total to its bound.
func TestTotalsAreBounded(t *testing.T) {
	config := unlimited()
	config.Name, config.Subjects, config.AllowMsgCounter = "S", []string{"S.>"}, true
	m := New(Options{Account: "A", Name: "S", Config: &config, Incarnation: 3})
	add := func(incr string) *effect.Effect {
		var out effect.List
		c := command.Command{Kind: command.Publish, Subject: []byte("S.a"), Header: header.Append(nil, header.Incr, incr)}
		m.Apply(m.Applied()+1, command.Append(command.AppendHeader(nil, 1, 0), &c), &out)
		for i := range out.Effects {
			if out.Effects[i].Kind == effect.Result {
				return &out.Effects[i]
			}
		}
		return nil
	}
	nines := strings.Repeat("9", counter.DigitsMax)
	for _, c := range []struct {
		incr, total string
	}{
		{nines + "9", ""}, {"-" + nines, ""}, {nines, nines}, {"1", ""}, {"-" + nines[1:], "9" + strings.Repeat("0", counter.DigitsMax-1)},
	} {
		result := add(c.incr)
		if refused := jsapi.CodeStreamMessageExceedsMaximum.Is(result.Err); result.Total != c.total || refused != (c.total == "") {
			t.Fatalf("%d digits: %v, total of %d digits", len(c.incr), result.Err, len(result.Total))
		}
	}
	if restored := copyOf(t, m); restored.Digest() != m.Digest() {
		t.Fatal("the totals do not come back")
	}
}

// TestSourcesOfACounterThatAreNoObject adds to a counter whose Nats-Counter-Sources is malformed.
func TestSourcesOfACounterThatAreNoObject(t *testing.T) {
	source := &jsapi.StreamSource{Name: "O"}
	config := unlimited()
	config.Name, config.AllowMsgCounter, config.Sources = "S", true, []*jsapi.StreamSource{source}
	m := New(Options{Account: "A", Name: "S", Config: &config, Incarnation: 3})
	apply := func(c *command.Command) *jsapi.Error {
		var out effect.List
		m.Apply(m.Applied()+1, command.Append(command.AppendHeader(nil, 1, 0), c), &out)
		return out.Effects[len(out.Effects)-1].Err
	}
	name, total := []byte(source.IndexName()), []byte(`{"val":"1"}`)
	if err := apply(new(command.FollowSourceArgs{Source: string(name), Incarnation: 9}.Command())); err != nil {
		t.Fatal(err)
	}
	copied := command.Command{
		Kind: command.CopySource, Origin: command.Origin{Source: name, Incarnation: 9, Seq: 1}, Subject: []byte("a"),
		Payload: total, Header: header.Append(header.Append(nil, header.Incr, "1"), header.StreamSource, "O 1 > > a x"),
	}
	if err := apply(&copied); err != nil {
		t.Fatal(err)
	}
	m.index.Counters.Remove(1)
	m.index.Counters.Insert(1, counter.Value{Total: "1", Sources: "null"}) // possible in an archive
	copied.Origin.After, copied.Origin.Seq = 1, 2
	if err := apply(&copied); !jsapi.CodeMessageCounterBroken.Is(err) {
		t.Fatalf("%v, want a broken counter", err)
	}
	m.index.Counters.Remove(1)
	m.index.Counters.Insert(1, counter.Value{Total: "1", Sources: `{"O":{"x":"7x"}}`}) // an invalid number counts as 0
	err := apply(&copied)
	if value, _ := m.index.Counters.Get(2); err != nil || value.Total != "2" {
		t.Fatalf("%v, the total is %q, want 2", err, value.Total)
	}
}
