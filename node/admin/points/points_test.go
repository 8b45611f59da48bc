package points

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/model/archive"
	"weir/model/seqset"
	"weir/node/admin/blob"
)

var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func payloadOf(seq uint64) []byte { return fmt.Appendf(nil, "secret %d", seq) }

// draft writes the stream S with some messages of the previous point and some new ones.
func draft(t *testing.T, r *Repository, now time.Time, kept []uint64, added ...uint64) *Draft {
	d := must(r.Begin(t.Context(), now))
	w := d.AddStream("S", []byte(`{"name":"S"}`))
	if kept != nil {
		var set seqset.Set
		for _, seq := range kept {
			set.Add(seq)
		}
		check(w.Continue(t.Context(), &set))
	}

	for _, seq := range added {
		check(w.Add(t.Context(), &archive.Message{Seq: seq, Time: 1, Subject: []byte("s"), Payload: payloadOf(seq)}))
	}
	check(w.Close(t.Context(), archive.State{}, nil))
	return d
}

func commit(t *testing.T, r *Repository, now time.Time, kept []uint64, added ...uint64) *Point {
	d := draft(t, r, now, kept, added...)
	check(d.Commit(t.Context(), now))
	must(r.Collect(t.Context(), d.Retention(now, time.Hour)))
	return &d.Point
}

func read(t *testing.T, r *Repository, number uint64) (seqs []uint64, err error) {
	p, err := r.Point(t.Context(), number)
	if err != nil {
		return nil, err
	}
	if _, err := r.Head(t.Context(), p.Stream("S")); err != nil {
		return nil, err
	}

	err = r.Messages(t.Context(), p.Stream("S"), func(m *archive.Message) error {
		if !bytes.Equal(m.Payload, payloadOf(m.Seq)) {
			t.Errorf("message %d is %q", m.Seq, m.Payload)
		}
		seqs = append(seqs, m.Seq)
		return nil
	})
	return seqs, err
}

func files(dir string) []string {
	return append(must(filepath.Glob(dir+"/data/*/*")), must(filepath.Glob(dir+"/points/*"))...)
}

func TestDamageOfEveryObjectIsNamed(t *testing.T) {
	for _, key := range []*Key{nil, must(NewKey())} {
		dir := t.TempDir()
		r := must(Create(t.Context(), blob.Dir(dir), key))
		commit(t, r, epoch, nil, 3, 5)
		if got := must(read(t, r, 1)); !slices.Equal(got, []uint64{3, 5}) {
			t.Fatal(got)
		}

		for _, path := range files(dir) {
			data := must(os.ReadFile(path))
			if key != nil && !bytes.HasPrefix(data, []byte("age-encryption.org/v1")) {
				t.Errorf("%s is not encrypted", path)
			}
			bad := bytes.Clone(data)
			bad[len(bad)/2] ^= 1
			check(os.WriteFile(path, bad, 0o600))
			if _, err := read(t, r, 1); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), filepath.Base(path)) {
				t.Errorf("%s: %v", path, err)
			}
			check(os.WriteFile(path, data, 0o600))
		}
	}
}

func TestOpenRefuses(t *testing.T) {
	plain, sealed, later := t.TempDir(), t.TempDir(), t.TempDir()
	must(Create(t.Context(), blob.Dir(plain), nil))
	must(Create(t.Context(), blob.Dir(sealed), must(NewKey())))
	check(blob.Dir(later).Put(t.Context(), markerName, []byte(`{"version":2}`)))

	other := must(NewKey())
	for _, c := range []struct {
		dir  string
		key  *Key
		want string
	}{{plain, other, "is not encrypted"}, {sealed, nil, "name its key"}, {sealed, other, "wrong key"}, {later, nil, "layout version 2"}} {
		if _, err := Create(t.Context(), blob.Dir(c.dir), c.key); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}

func TestSecondWriterLosesAlsoIfItsNumberIsFreeAgain(t *testing.T) {
	for _, ahead := range []int{1, 4} {
		store := blob.Dir(t.TempDir())
		r := must(Create(t.Context(), store, nil))
		commit(t, r, epoch, nil, 1)
		slow := draft(t, must(Open(t.Context(), store, nil)), epoch, nil, 9)
		for day := range ahead {
			commit(t, r, epoch.AddDate(0, 0, day+1), []uint64{1})
		}

		if err := slow.Commit(t.Context(), epoch); !errors.Is(err, ErrSecondWriter) {
			t.Fatal(err)
		}
		slow.Discard(t.Context())
		for _, number := range must(r.Numbers(t.Context())) {
			if got := must(read(t, r, number)); !slices.Equal(got, []uint64{1}) {
				t.Errorf("point %d has %v", number, got)
			}
		}
	}
}

func TestEmptiedStoreIsNoticed(t *testing.T) {
	dir := t.TempDir()
	r := must(Create(t.Context(), blob.Dir(dir), nil))
	commit(t, r, epoch, nil, 1)
	check(os.RemoveAll(dir))

	if err := draft(t, r, epoch, []uint64{1}).Commit(t.Context(), epoch); err == nil || len(files(dir)) > 0 {
		t.Fatalf("%v, with the files %v", err, files(dir))
	}
}

func TestRemovedMessageLeavesAnIdleBackup(t *testing.T) {
	dir := t.TempDir()
	r := must(Create(t.Context(), blob.Dir(dir), nil))
	commit(t, r, epoch, nil, 1, 2, 3)
	commit(t, r, epoch, []uint64{1, 3})
	commit(t, r, epoch.Add(deadTime), []uint64{1, 3})
	commit(t, r, epoch.Add(deadTime+time.Hour), []uint64{1, 3})
	p := commit(t, r, epoch.Add(deadTime+2*time.Hour), []uint64{1, 3})

	segments := must(r.index(t.Context(), p.Stream("S"))).Segments
	if stored := must(filepath.Glob(dir + "/data/*/*.segment")); len(stored) != 1 || segments[0].Messages != 2 {
		t.Fatalf("%v hold %+v", stored, segments)
	}
}

// listCounter counts the listings of a store, and the objects in their ranges, which a bucket holds in memory.
type listCounter struct {
	blob.Store
	lists, objects int
}

func (c *listCounter) List(ctx context.Context, dir, after, before string, visit func(string) bool) error {
	c.lists++
	if dir == dataDir {
		check(c.Store.List(ctx, dir, after, before, func(string) bool {
			c.objects++
			return true
		}))
	}
	return c.Store.List(ctx, dir, after, before, visit)
}

func TestCollectListsNothingUntilAPointIsOverdue(t *testing.T) {
	store := &listCounter{Store: blob.Dir(t.TempDir())}
	r := must(Create(t.Context(), store, nil))
	commit(t, r, epoch, nil, 1)

	now := epoch.Add(30 * time.Minute)
	d := draft(t, r, now, []uint64{1})
	check(d.Commit(t.Context(), now))
	store.lists = 0
	must(r.Collect(t.Context(), d.Retention(now, time.Hour)))
	if store.lists > 0 {
		t.Errorf("%d listings, although no point is overdue", store.lists)
	}

	commit(t, r, epoch.Add(time.Hour), []uint64{1})
	commit(t, r, epoch.Add(100*time.Minute), []uint64{1})
	if numbers := must(r.Numbers(t.Context())); !slices.Equal(numbers, []uint64{2, 3, 4}) {
		t.Errorf("the points are %v, want 2 to 4", numbers)
	}
}

func TestCollectListsNoObjectsOfLaterPoints(t *testing.T) {
	listedWith := func(laterPoints int) int {
		store := &listCounter{Store: blob.Dir(t.TempDir())}
		r := must(Create(t.Context(), store, nil))
		commit(t, r, epoch, nil, 1)
		commit(t, r, epoch.Add(time.Minute), nil, 2)
		for i := range laterPoints {
			commit(t, r, epoch.Add(30*time.Minute), nil, uint64(3+i))
		}

		store.objects = 0
		commit(t, r, epoch.Add(70*time.Minute), nil, 100)
		if first := must(r.Numbers(t.Context()))[0]; first != 2 {
			t.Fatalf("the oldest point is %d, want 2", first)
		}
		return store.objects
	}
	if few, many := listedWith(1), listedWith(5); few == 0 || many != few {
		t.Errorf("to expire a point, %d objects are listed with one later point, and %d with five", few, many)
	}
}

func TestSmallSegmentsAreMerged(t *testing.T) {
	r := must(Create(t.Context(), blob.Dir(t.TempDir()), nil))
	var all []uint64
	var p *Point
	for seq := uint64(1); seq <= 3*mergeCount; seq++ {
		p = commit(t, r, epoch, all, seq)
		all = append(all, seq)
	}

	count := len(must(r.index(t.Context(), p.Stream("S"))).Segments)
	if got := must(read(t, r, p.Number)); !slices.Equal(got, all) || count > mergeCount+1 {
		t.Fatalf("%d segments hold %v", count, got)
	}
}

func TestDamagedMarkerLocksNothing(t *testing.T) {
	dir, key := t.TempDir(), must(NewKey())
	commit(t, must(Create(t.Context(), blob.Dir(dir), key)), epoch, nil, 1)
	for _, text := range []string{"", `{"version":1}`, `{"version":1,"key_check":"AAAA"}`} {
		check(os.WriteFile(filepath.Join(dir, markerName), []byte(text), 0o600))
		must(read(t, must(Open(t.Context(), blob.Dir(dir), key)), 1))
		if _, err := Open(t.Context(), blob.Dir(dir), must(NewKey())); err == nil {
			t.Errorf("%q lets another key pass", text)
		}
	}
}

func TestDamagedIndexStopsNoRetention(t *testing.T) {
	dir := t.TempDir()
	r := must(Create(t.Context(), blob.Dir(dir), nil))
	commit(t, r, epoch, nil, 1)
	damaged := commit(t, r, epoch, []uint64{1}, 2)
	commit(t, r, epoch.Add(time.Hour), []uint64{1, 2}, 3)
	check(os.Remove(filepath.Join(dir, damaged.Streams[0].Index.Name)))

	commit(t, r, epoch.Add(90*time.Minute), []uint64{1, 2, 3})
	if got := must(r.Numbers(t.Context())); got[0] != 2 || len(must(read(t, r, 3))) != 3 {
		t.Errorf("the points are %v", got)
	}
}

// unlistable is a store behind an endpoint that knows neither objects nor listings.
type unlistable struct{ blob.Store }

func (unlistable) List(context.Context, string, string, string, func(string) bool) error {
	return errUnreachable
}

func TestFailedListingIsNotBlamedOnTheKey(t *testing.T) {
	store := unlistable{blob.Dir(t.TempDir())}
	_, openErr := Open(t.Context(), store, nil)
	_, createErr := Create(t.Context(), store, nil)
	if openErr != errUnreachable || createErr != errUnreachable {
		t.Errorf("Open: %v; Create: %v", openErr, createErr)
	}
}
