package points

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"weir/model/archive"
	"weir/model/seqset"
	"weir/node/admin/blob"
	"weir/spec/gate"
	_ "weir/spec/testseed"
)

func TestPatchGivesTheNewText(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		pieces := rapid.SliceOfN(rapid.SliceOfN(rapid.ByteMax(3), 50, 200), 1, 5).Draw(t, "pieces")
		texts := rapid.SliceOf(rapid.SampledFrom(pieces))
		old, text := slices.Concat(texts.Draw(t, "old")...), slices.Concat(texts.Draw(t, "new")...)
		if got, err := apply(old, diff(old, text)); err != nil || !bytes.Equal(got, text) {
			t.Fatal(got, err)
		}
		if _, err := apply(nil, diff(old, old)); err == nil && len(old) >= blockBytes {
			t.Fatal("a patch fits the wrong text")
		}
	})
}

// There are many idle streams, and one with scattered sequences and large MQTT records, of which each run changes a little.
func TestCostFollowsTheChange(t *testing.T) {
	gate.Only(t, "builds a large state")

	ctx, dir, noise := t.Context(), t.TempDir(), rand.NewChaCha8([32]byte{})
	r, random, sessions := must(Create(ctx, blob.Dir(dir), nil)), rand.New(noise), make([]byte, 200_000)
	must(noise.Read(sessions))

	var live seqset.Set
	for run := range 20 {
		now := epoch.Add(time.Duration(run) * time.Minute)
		d := must(r.Begin(ctx, now))
		for i := range 40 {
			if name := fmt.Sprint("IDLE", i); !d.Carry(name) {
				check(d.AddStream(name, fmt.Appendf(nil, `{"description":"%x"}`, sessions[400*i:][:400])).Close(ctx, archive.State{}, nil))
			}
		}

		w, added := d.AddStream("S", []byte("{}")), 30_000
		if run > 0 {
			live.Remove(live.Select(1 + random.Uint64N(live.Len())))
			check(w.Continue(ctx, &live))
			added = 1
		}
		for range added {
			seq, _ := live.Last()
			seq += 1 + random.Uint64N(50)
			live.Add(seq)
			check(w.Add(ctx, &archive.Message{Seq: seq, Subject: []byte("s"), Payload: payloadOf(seq)}))
		}
		sessions = slices.Insert(sessions, random.IntN(len(sessions)), 7)
		check(w.Close(ctx, archive.State{MQTT: sessions, Once: sessions}, nil))
		check(d.Commit(ctx, now))
		must(r.Collect(ctx, d.Retention(now, 3*time.Minute)))

		if cost := d.Written + must(r.store.Size(ctx, manifestName(d.Number))); run > 0 && cost > 6000 {
			t.Errorf("run %d writes %d bytes", run, cost)
		}
	}

	check(os.Remove(must(filepath.Glob(dir + "/data/*/*.table"))[0]))
	for _, number := range must(r.Numbers(ctx)) {
		if got := must(read(t, r, number)); uint64(len(got)) != live.Len() || number < 17 {
			t.Errorf("point %d has %d messages", number, len(got))
		}
	}
	if head := must(r.Head(ctx, must(r.Point(ctx, 20)).Stream("S"))); !bytes.Equal(head.State.MQTT, sessions) ||
		!bytes.Equal(head.State.Once, sessions) {
		t.Error("the records of MQTT or of Weir-Once differ")
	}
}
