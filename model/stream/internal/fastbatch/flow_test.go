package fastbatch

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/effect"
	"weir/model/fields"
	"weir/model/jsapi"
	"weir/model/stream/internal/section"
)

// fakeStream stores every message, except the third of a batch.
type fakeStream struct{ last uint64 }

func (s *fakeStream) StoreFast(c *command.Command) (uint64, bool, *jsapi.Error) {
	if c.Fast.Seq == 3 {
		return 0, false, jsapi.CodeStreamSealed.Err()
	}
	s.last++
	return s.last, false, nil
}

// run sends the messages at the positions with a flow of 2, one per nanosecond. Position 9 commits. After each message the table is
// replaced by one loaded from its checkpoint.
func run(t *testing.T, gapOK bool, positions ...uint64) (*Table, string) {
	t.Helper()
	entry, stream := &consumer.Batch{Out: &effect.List{}}, &fakeStream{}
	table := New(entry, section.NewDirty())
	for _, at := range positions {
		entry.Time++
		c := command.Command{Fast: command.Fast{ID: []byte("b"), Seq: at, Flow: 2, Op: command.FastAppend, GapOK: gapOK, IdleNanos: 10}}
		if at == 9 {
			c.Fast.Op = command.FastCommit
		}
		table.Publish(&c, stream)
		loaded := New(entry, section.NewDirty())
		if data, exists := table.AppendSection(nil); exists {
			loaded.ReadSection(new(fields.NewReader(data)))
		}
		if loaded.Digest(0) != table.Digest(0) {
			t.Fatalf("the checkpoint after position %d differs", at)
		}
		table = loaded
	}
	var replies []string
	for _, e := range entry.Out.Effects {
		if e.Kind == effect.Result {
			replies = append(replies, fmt.Sprintf("end at %d with %d stored", e.Count, e.Seq))
		} else {
			replies = append(replies, fmt.Sprint(e.Kind, e.Position))
		}
	}
	return table, strings.Join(replies, ", ")
}

func TestFlow(t *testing.T) {
	for _, c := range []struct {
		gapOK     bool
		positions []uint64
		want      string
	}{
		{false, []uint64{1, 2, 3}, "FlowAck 0, FlowAck 2, FlowError 3, end at 2 with 2 stored"},
		{false, []uint64{1, 4}, "FlowAck 0, FlowGap 4, end at 1 with 1 stored"},
		{true, []uint64{1, 2, 3, 4, 9}, "FlowAck 0, FlowAck 2, FlowError 3, FlowAck 4, FlowGap 9, end at 9 with 4 stored"},
		{true, []uint64{1, 5, 4}, "FlowAck 0, FlowGap 5, FlowAck 4, FlowGap 4, end at 5 with 2 stored"},
	} {
		if table, got := run(t, c.gapOK, c.positions...); got != c.want || table.Len() != 0 {
			t.Errorf("%v, gaps %t: %s; %d open", c.positions, c.gapOK, got, table.Len())
		}
	}
}

func TestIdleBatchIsClosed(t *testing.T) {
	table, _ := run(t, false, 1, 2)
	if table.Expire(11); table.Len() != 1 || table.Deadline() != 12 {
		t.Fatalf("before the timeout: %d open, deadline %d", table.Len(), table.Deadline())
	}
	if table.Expire(12); table.Len() != 0 || table.Deadline() != 0 {
		t.Fatalf("at the timeout: %d open, deadline %d", table.Len(), table.Deadline())
	}
}
