package journal

import (
	"testing"
	"time"

	"weir/disk/msgstore"
	"weir/disk/wal"
	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/stream"
	"weir/node/event"
	"weir/node/internal/budget"
	"weir/node/replica"
)

const smallestDraft = 4096

// draftingGroup is a Group whose cluster allows drafts.
type draftingGroup struct{ index *msgstore.Index }

func (g draftingGroup) Index() *msgstore.Index      { return g.index }
func (draftingGroup) Account() (*SyncAccount, bool) { return nil, false }
func (draftingGroup) ReplicasMayDraft() bool        { return true }

func emptyStream() *stream.Machine {
	return stream.New(stream.Options{Name: "S", Config: &jsapi.StreamConfig{Name: "S"}})
}

// persistLargeMessage lets a follower write a message that fills a draft, behind a backlog of unapplied messages.
func persistLargeMessage(t *testing.T, j *Journal, machine replica.Machine, backlog int) *Writer {
	t.Helper()
	publish := command.Command{Kind: command.Publish, Subject: []byte("s")}
	earlier := command.AppendHeader(nil, 1, 1)
	for range backlog {
		earlier = command.Append(earlier, &publish)
	}
	publish.Payload = make([]byte, smallestDraft)
	large := command.Append(command.AppendHeader(nil, 2, 2), &publish)
	entries := []wal.Entry{{Index: 1, Term: 1, Data: earlier}, {Index: 2, Term: 1, Data: large}}

	r, err := replica.New(replica.Config{
		Group: 2, ID: 1, Members: []replica.Member{{ID: 1, Server: 1}, {ID: 2, Server: 2}}, Machine: machine, Load: j.Load(),
		Log: wal.Group{HardState: wal.HardState{Term: 1}, Entries: entries},
	})
	if err != nil {
		t.Fatal(err)
	}
	group := draftingGroup{msgstore.NewIndex(msgstore.IndexOptions{Group: 2})}
	j.drafting.usualBytes = smallestDraft
	w := j.NewWriter(r, group, nil)
	w.Persist(wal.Write{Group: 2, Entries: entries[1:]})
	return w
}

func TestGatheredMessageIsDraftedOnlyIfItsSequenceIsKnown(t *testing.T) {
	for _, c := range []struct {
		name    string
		machine replica.Machine
		backlog int
		wantSeq uint64 // 0 for no draft
	}{
		{name: "longest backlog that is counted", machine: emptyStream(), backlog: unappliedMessages - 1, wantSeq: unappliedMessages},
		{name: "longer backlog", machine: emptyStream(), backlog: unappliedMessages + 1},
		{name: "no state of a stream", machine: meta.New()},
	} {
		s := &stage{}
		j := New(&s.step, s, 1e9)
		persistLargeMessage(t, j, c.machine, c.backlog)
		var out event.Outputs
		j.Flush(&out, false)

		var seq uint64
		if drafts := out.Storage[0].Drafts; len(drafts) > 0 {
			seq = drafts[0].Messages[0].Seq
		}
		if seq != c.wantSeq {
			t.Errorf("%s: the draft has the sequence %d, want %d", c.name, seq, c.wantSeq)
		}
	}
}

func TestGatheringEndsAtTheMemoryLimit(t *testing.T) {
	const limit budget.Budget = 32 << 20
	for syncingBytes, wantAppends := range map[int]int{1: 1, limit.Fit(budget.Appends, backlogBytes) - 1: 2} {
		s := &stage{}
		s.step.Budget = limit
		j := New(&s.step, s, 1e9)
		var out event.Outputs
		j.Append(wal.Write{Group: 3, Entries: []wal.Entry{{Data: make([]byte, syncingBytes)}}})
		j.Flush(&out, false)

		persistLargeMessage(t, j, emptyStream(), 0)
		j.Flush(&out, false)
		if len(out.Storage) != wantAppends {
			t.Errorf("while %d bytes are being synced, %d appends have left, want %d", syncingBytes, len(out.Storage), wantAppends)
		}
	}
}

func TestChangeDuringAGatheringCancelsItsDraft(t *testing.T) {
	for name, change := range map[string]func(*Writer){
		"stopped replica": func(w *Writer) { w.replica.Fail(wal.ErrCorrupt) },
		"dropped index":   func(w *Writer) { w.group = draftingGroup{} },
	} {
		s := &stage{}
		j := New(&s.step, s, 1e9)
		change(persistLargeMessage(t, j, emptyStream(), 0))
		var out event.Outputs
		j.Flush(&out, false)
		if len(out.Storage[0].Drafts) > 0 {
			t.Errorf("%s: the append has a draft", name)
		}
	}
}

func TestReplicasGetNoDraftsWhileSlowSyncsLimitTheDisk(t *testing.T) {
	type timed struct {
		bytes int
		took  time.Duration
	}
	const small, large, long = PrewriteBytesDefault - 1, PrewriteBytesDefault, bandwidthBoundSyncs * slowSync
	for _, c := range []struct {
		name      string
		appends   []timed
		anyDisk   bool
		wantDraft bool
	}{
		{name: "slow syncs", appends: []timed{{1, slowSync}, {large, long - 1}}},
		{name: "slow syncs and low bandwidth", appends: []timed{{1, slowSync}, {large, long}}, wantDraft: true},
		{name: "slow syncs and no large append yet", appends: []timed{{1, slowSync}, {small, slowSync}}, wantDraft: true},
		{name: "bandwidth that falls", appends: []timed{{large, slowSync}, {large, long}, {small, slowSync}}, wantDraft: true},
		{name: "bandwidth that returns", appends: []timed{{1, slowSync}, {large, long}, {large, slowSync}, {small, long}}},
		{name: "append without entries", appends: []timed{{0, 1}, {large, slowSync}}},
		{name: "fast syncs", appends: []timed{{1, slowSync}, {1, slowSync - 1}, {large, slowSync}}, wantDraft: true},
		{name: "syncs too fast for the clock", appends: []timed{{1, 0}, {large, slowSync}}, wantDraft: true},
		{name: "slow syncs in a simulation", appends: []timed{{large, slowSync}}, anyDisk: true, wantDraft: true},
	} {
		s := &stage{}
		j := New(&s.step, s, 1e9)
		s.journal = j
		for _, a := range c.appends {
			var out event.Outputs
			j.Append(wal.Write{Group: 3, Entries: []wal.Entry{{Data: make([]byte, a.bytes)}}})
			j.Flush(&out, false)
			s.step.Mono += int64(a.took)
			j.Persisted(&event.Completion{Kind: event.Persist, Ticket: out.Storage[0].Ticket})
		}

		j.drafting.anyDisk = c.anyDisk
		persistLargeMessage(t, j, emptyStream(), 0)
		var out event.Outputs
		j.Flush(&out, false)
		if got := len(out.Storage[0].Drafts) > 0; got != c.wantDraft {
			t.Errorf("%s: the append has a draft: %v", c.name, got)
		}
	}
}

func TestFollowerAwaitsTheRestOfAWindowOnlyWhileBandwidthIsTheLimit(t *testing.T) {
	for _, scarce := range []bool{false, true} {
		s := &stage{}
		j := New(&s.step, s, 1e9)
		if scarce {
			j.drafting.bandwidth = bandwidth{boundBytes: 1, boundUntil: int64(time.Second)}
		}
		w := persistLargeMessage(t, j, emptyStream(), 0)
		j.drafting.usualBytes = 4 * smallestDraft
		w.gather(w.replica.Unapplied()[1:])
		j.gathering.writes = len(j.writes)

		var out event.Outputs
		j.Flush(&out, false)
		if waits := len(out.Storage) == 0; waits != scarce || waits != (j.Deadline() == int64(nextEntryWait)) {
			t.Errorf("with scarce bandwidth %v, %d appends have left, and the deadline is %d", scarce, len(out.Storage), j.Deadline())
		}
		s.step.Mono = int64(nextEntryWait)
		if j.Flush(&out, false); len(out.Storage) != 1 || j.Deadline() != 0 {
			t.Errorf("after the wait, %d appends have left, and the deadline is %d", len(out.Storage), j.Deadline())
		}
	}
}

func TestFollowerOfManyStreamsDoesNotAwaitAllTheirWindows(t *testing.T) {
	const usualBytes = 4 * smallestDraft
	s := &stage{}
	j := New(&s.step, s, 1e9)
	j.drafting.bandwidth = bandwidth{boundBytes: 1, boundUntil: int64(time.Second)}

	// Each stream adds half of a draft, just before the wait for the previous stream ends.
	for streams := 1; streams <= 2*gatheredDrafts; streams++ {
		w := persistLargeMessage(t, j, emptyStream(), 0)
		j.drafting.usualBytes = usualBytes
		w.Persist(wal.Write{Group: 2, Entries: w.replica.Unapplied()[1:]})

		var out event.Outputs
		j.Flush(&out, false)
		if left := len(out.Storage) > 0; left != (streams == 2*gatheredDrafts) {
			t.Errorf("with the entries of %d streams, %d appends have left", streams, len(out.Storage))
		}
		s.step.Mono += int64(nextEntryWait) - 1
	}
}
