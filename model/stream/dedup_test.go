package stream

import (
	"fmt"
	"testing"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/header"
	"weir/model/jsapi"
)

func publishID(m *Machine, time int64, id string) effect.Effect {
	batch := command.AppendPublish(command.AppendHeader(nil, time, 0), []byte("a"), header.Append(nil, header.MsgID, id), nil)
	var out effect.List
	m.Apply(m.Applied()+1, batch, &out)
	for _, e := range out.Effects {
		if e.Kind == effect.Result {
			return e
		}
	}
	panic("no result")
}

func dedupConfig() *jsapi.StreamConfig {
	config := unlimited()
	config.Name, config.Subjects, config.DuplicateWindow = "S", []string{"a"}, 100
	return &config
}

func TestFullDedupTableRefusesInsteadOfForgetting(t *testing.T) {
	m := New(Options{Name: "S", Config: dedupConfig()})
	m.window.Capacity = 2
	publishID(m, 1, "x")
	publishID(m, 50, "y")
	if got := publishID(m, 60, "z"); !jsapi.CodeInsufficientResources.Is(got.Err) {
		t.Fatalf("a publish beyond the bound got %+v", got)
	}
	if got := publishID(m, 60, "x"); got.Err != nil || !got.Duplicate {
		t.Fatalf("a duplicate at the bound got %+v", got)
	}
	if got := publishID(m, 101, "z"); got.Err != nil || got.Seq != 3 {
		t.Fatalf("a publish after the first id has left the window got %+v", got)
	}
}

// TestFullDedupTableHasSourcesWait copies messages with ids from a source: they count against the same bound.
func TestFullDedupTableHasSourcesWait(t *testing.T) {
	config := dedupConfig()
	config.Sources = []*jsapi.StreamSource{{Name: "O"}}
	m := New(Options{Name: "S", Config: config})
	m.window.Capacity = 1
	name := []byte(config.Sources[0].IndexName())
	copied := func(time int64, seq uint64) *jsapi.Error {
		c := command.Command{
			Kind: command.CopySource, Origin: command.Origin{Source: name, Incarnation: 9, After: seq - 1, Seq: seq},
			Subject: []byte("o"), Header: header.Append(nil, header.MsgID, fmt.Sprint(seq)),
		}
		var out effect.List
		m.Apply(m.Applied()+1, command.Append(command.AppendHeader(nil, time, 0), &c), &out)
		return out.Effects[len(out.Effects)-1].Err
	}
	var out effect.List
	follow := command.FollowSourceArgs{Source: string(name), Incarnation: 9}.Command()
	m.Apply(1, command.Append(command.AppendHeader(nil, 1, 0), &follow), &out)
	if refused := copied(1, 1); refused != nil {
		t.Fatal(refused)
	}
	if refused := copied(100, 2); !jsapi.CodeInsufficientResources.Is(refused) {
		t.Fatalf("a message beyond the bound got %v", refused)
	}
	if refused := copied(101, 2); refused != nil || m.State().Msgs != 2 {
		t.Fatalf("once there is room the message gets %v", refused)
	}
}

func TestDuplicateIsTakenAgainExactlyAtTheEndOfTheWindow(t *testing.T) {
	m := New(Options{Name: "S", Config: dedupConfig()})
	publishID(m, 1000, "x")
	if got := publishID(m, 1099, "x"); !got.Duplicate || got.Seq != 1 {
		t.Fatalf("inside the window: %+v", got)
	}
	if got := publishID(m, 1100, "x"); got.Duplicate || got.Seq != 2 {
		t.Fatalf("at the end of the window: %+v", got)
	}
}

func TestIdleWindowAsksForOneTickAndGivesItsMemoryBack(t *testing.T) {
	m := New(Options{Name: "S", Config: dedupConfig()})
	for i := range 3000 {
		publishID(m, 1000, fmt.Sprint(i))
	}
	if got := m.Deadline(); got != 1100 {
		t.Fatalf("deadline %d", got)
	}
	var out effect.List
	m.Apply(m.Applied()+1, command.Append(command.AppendHeader(nil, 1100, 0), &command.Command{Kind: command.Tick}), &out)
	if m.Deadline() != 0 || m.window.Len() != 0 {
		t.Fatalf("deadline %d, %d entries are left", m.Deadline(), m.window.Len())
	}
}
