package backup

import (
	"testing"

	"weir/model/command"
	"weir/model/seqset"
)

func TestManyFinishedJobsAreRestoredInParts(t *testing.T) {
	var jobs, restored seqset.Set
	for seq := uint64(1); seq < 2_000_000; seq += 3 {
		jobs.Add(seq)
	}
	commands := appendFinishedJobs(nil, new(jobs.Clone()))
	for _, encoded := range commands {
		c, err := command.Parse(encoded)
		if err != nil {
			t.Fatal(err)
		}
		var part seqset.Set
		data := c.Args.(command.RestoreFinishedArgs).Jobs
		if _, err := part.Decode(data); err != nil || len(data) > finishedJobsBytesMax {
			t.Fatalf("a part has %d bytes, and the error %v", len(data), err)
		}
		restored.Unite(&part)
	}
	if string(restored.AppendBinary(nil)) != string(jobs.AppendBinary(nil)) || len(commands) < 2 {
		t.Errorf("%d commands have %d of %d jobs", len(commands), restored.Len(), jobs.Len())
	}
}
