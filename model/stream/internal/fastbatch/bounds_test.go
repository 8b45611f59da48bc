package fastbatch

import (
	"fmt"
	"testing"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/effect"
	"weir/model/fields"
	"weir/model/jsapi"
	"weir/model/stream/internal/section"
)

func TestOpenBatchesAroundTheirBound(t *testing.T) {
	entry, stored := &consumer.Batch{Time: 1, Out: &effect.List{}}, &fakeStream{}
	table := New(entry, section.NewDirty())
	publish := func(id int, seq uint64, op command.FastOp) *jsapi.Error {
		entry.Out.Reset()
		table.Publish(&command.Command{Fast: command.Fast{ID: fmt.Append(nil, id), Seq: seq, Flow: 10, Op: op, IdleNanos: 10}}, stored)
		for _, e := range entry.Out.Effects {
			if e.Err != nil {
				return e.Err
			}
		}
		return nil
	}
	for id := range OpenMax {
		if err := publish(id, 1, command.FastStart); err != nil {
			t.Fatalf("batch %d: %v", id, err)
		}
	}
	if err := publish(OpenMax, 1, command.FastStart); !jsapi.CodeBatchPublishTooManyInflight.Is(err) || stored.last != OpenMax {
		t.Fatalf("one batch too many: %v; %d messages are stored", err, stored.last)
	}

	data, _ := table.AppendSection(nil)
	loaded, r := New(entry, section.NewDirty()), fields.NewReader(data)
	if loaded.ReadSection(&r); r.Failed() || loaded.Digest(0) != table.Digest(0) {
		t.Errorf("the checkpoint of a full table gives %d batches", loaded.Len())
	}

	// With more batches than flowMax, each still has a share.
	if err := publish(OpenMax-1, 2, command.FastAppend); err != nil || table.open[OpenMax-1].flow != 1 {
		t.Errorf("a batch in a full table: %v, flow %d", err, table.open[OpenMax-1].flow)
	}
	if commit, next := publish(1, 2, command.FastCommit), publish(OpenMax, 1, command.FastStart); commit != nil || next != nil {
		t.Errorf("a commit: %v; a new batch in its place: %v", commit, next)
	}
	if table.Expire(11); table.Len() != 0 || len(table.byID) != 0 || table.sum != 0 {
		t.Errorf("%d batches outlast their timeout", table.Len())
	}
}
