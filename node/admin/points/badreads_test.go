package points

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/model/archive"
	"weir/model/seqset"
	"weir/node/admin/blob"
	"weir/spec/gate"
	"weir/spec/soak"
	"weir/spec/testseed"
)

// A lie is the wrong answer to a read or a listing. It changes either the content of an object or the names of a listing.
type lie struct {
	name    string
	content func([]byte) ([]byte, error)
	names   func([]string) ([]string, error)
	// lasting repeats the lie for every later read of the same object.
	lasting bool
}

var errUnreachable = errors.New("the store is unreachable")

func liesAboutContent() (all []lie) {
	flip := func(data []byte) ([]byte, error) {
		data = append(bytes.Clone(data), 0)[:max(len(data), 1)]
		data[len(data)/2] ^= 1
		return data, nil
	}
	for _, lasting := range []bool{false, true} {
		all = append(all,
			lie{name: "fails", lasting: lasting, content: func([]byte) ([]byte, error) { return nil, errUnreachable }},
			lie{name: "is not found", lasting: lasting, content: func([]byte) ([]byte, error) { return nil, blob.ErrNotFound }},
			lie{name: "is empty", lasting: lasting, content: func([]byte) ([]byte, error) { return nil, nil }},
			lie{name: "has a wrong bit", lasting: lasting, content: flip},
		)
	}
	return all
}

func liesAboutNames(count int) []lie {
	all := []lie{{name: "fails", names: func([]string) ([]string, error) { return nil, errUnreachable }}}
	omit := func(from, to int) {
		all = append(all, lie{name: fmt.Sprintf("omits [%d:%d]", from, to), names: func(names []string) ([]string, error) {
			return slices.Delete(names, min(from, len(names)), min(to, len(names))), nil
		}})
	}
	for i := 0; i < count; i += 1 + count/12 {
		omit(i, i+1)
		omit(i, count)
		omit(0, i+1)
	}
	return all
}

// readRequest is a request that a lie can answer.
type readRequest struct {
	name string
	// listed is the length of a listing, and -1 for the read of an object.
	listed int
}

// lyingStore is a store in memory, for one goroutine. It tells a lie at the read with the index at.
type lyingStore struct {
	objects map[string][]byte
	// full refuses writes until something is deleted.
	full bool

	reads []readRequest
	lie   *lie
	at    int
}

func (s *lyingStore) String() string { return "memory" }

func (s *lyingStore) lies(request readRequest) bool {
	s.reads = append(s.reads, request)
	if s.lie == nil || len(s.reads) <= s.at {
		return false
	}
	return len(s.reads) == s.at+1 || s.lie.lasting && s.reads[s.at] == request
}

func (s *lyingStore) Get(_ context.Context, name string) ([]byte, error) {
	data, found := s.objects[name]
	if s.lies(readRequest{name: name, listed: -1}) {
		return s.lie.content(data)
	}
	if !found {
		return nil, blob.ErrNotFound
	}
	return data, nil
}

func (s *lyingStore) Size(ctx context.Context, name string) (int64, error) {
	data, err := s.Get(ctx, name)
	return int64(len(data)), err
}

func (s *lyingStore) List(_ context.Context, dir, after, before string, visit func(string) bool) (err error) {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(s.objects)), func(name string) bool {
		return !strings.HasPrefix(name, dir+"/") || name <= after || before != "" && name >= before
	})
	if s.lies(readRequest{name: dir, listed: len(names)}) {
		names, err = s.lie.names(names)
	}
	for _, name := range names {
		if !visit(name) {
			break
		}
	}
	return err
}

func (s *lyingStore) Put(_ context.Context, name string, data []byte) error {
	if present, found := s.objects[name]; found && !bytes.Equal(present, data) {
		return blob.ErrExists
	}
	if s.full {
		return blob.ErrFull
	}
	s.objects[name] = bytes.Clone(data)
	return nil
}

func (s *lyingStore) Delete(_ context.Context, names ...string) error {
	for _, name := range names {
		delete(s.objects, name)
		s.full = s.full && !strings.HasPrefix(name, pointsDir)
	}
	return nil
}

func (s *lyingStore) clone() *lyingStore {
	return &lyingStore{objects: maps.Clone(s.objects), full: s.full}
}

// moment has the sequences that each stream holds.
type moment map[string][]uint64

// fill adds the streams of a moment to a draft.
func (m moment) fill(ctx context.Context, d *Draft) error {
	for _, name := range slices.Sorted(maps.Keys(m)) {
		w := d.AddStream(name, []byte(`{}`))
		var kept seqset.Set
		if previous := d.Previous.Stream(name); previous != nil {
			x, err := d.repository.index(ctx, previous)
			if err != nil {
				return err
			}
			for _, seq := range m[name] {
				if x.live.Contains(seq) {
					kept.Add(seq)
				}
			}
			if err := w.Continue(ctx, &kept); err != nil {
				return err
			}
		}

		for _, seq := range m[name][kept.Len():] {
			if err := w.Add(ctx, &archive.Message{Seq: seq, Time: 1, Subject: []byte("s"), Payload: payloadOf(seq)}); err != nil {
				return err
			}
		}
		if err := w.Close(ctx, archive.State{}, nil); err != nil {
			return err
		}
	}
	return nil
}

// backUp does with a store what a run of the command does.
func (m moment) backUp(ctx context.Context, store blob.Store, now time.Time, keep time.Duration) (kept []Kept, _ error) {
	r, err := Create(ctx, store, nil)
	if err != nil {
		return nil, err
	}
	d, err := r.Begin(ctx, now)
	if err != nil {
		return nil, err
	}
	if err = m.fill(ctx, d); err == nil {
		err = d.Commit(ctx, now)
	}
	d.Discard(ctx)
	if err != nil && !errors.Is(err, blob.ErrFull) {
		return nil, err
	}

	kept, failed := r.Collect(ctx, d.Retention(now, keep))
	return kept, cmp.Or(err, failed)
}

// restorable returns what each listed point gives. It fails if one is incomplete.
func restorable(ctx context.Context, store *lyingStore) (map[uint64]string, error) {
	r := must(Open(ctx, store.clone(), nil))
	all := map[uint64]string{}
	for _, number := range must(r.Numbers(ctx)) {
		p, err := r.Point(ctx, number)
		if err != nil {
			return nil, err
		}

		found := moment{}
		for i := range p.Streams {
			s := &p.Streams[i]
			_, headErr := r.Head(ctx, s)
			err := r.Messages(ctx, s, func(m *archive.Message) error {
				found[s.Name] = append(found[s.Name], m.Seq)
				return nil
			})
			if err := cmp.Or(headErr, err); err != nil {
				return nil, fmt.Errorf("point %d: %w", number, err)
			}
		}
		all[number] = fmt.Sprint(found)
	}
	return all, nil
}

const (
	historyStep = 20 * time.Minute
	historyKeep = time.Hour
)

// randomHistory returns a store with points of which some are overdue, and the moment and the time of the next run. The bits of variant
// add a point whose clock was set back, the leftovers of a failed attempt, and a full store.
func randomHistory(ctx context.Context, random *rand.Rand, variant uint64) (*lyingStore, moment, time.Time) {
	store, now := &lyingStore{objects: map[string][]byte{}}, epoch
	m := moment{"IDLE": {1, 2}, "LOG": {1}, "QUEUE": {1}}
	change := func() {
		now = now.Add(historyStep)
		if random.IntN(3) > 0 {
			m["LOG"] = append(m["LOG"], uint64(len(m["LOG"])+1))
		}
		last := slices.Max(m["QUEUE"])
		m["QUEUE"] = []uint64{last, last + 1}[random.IntN(2):]
	}

	const count = 9
	for i := range count {
		clock, keep := now, time.Duration(0)
		if variant&1 != 0 && i == count-1 {
			clock = epoch.AddDate(-1, 0, 0)
		}
		if i == 5 { // so that the first points are gone, and others need their objects
			keep = historyKeep
		}
		must(m.backUp(ctx, store, clock, keep))
		change()
	}
	if variant&1 != 0 { // a run does not trust a clock that has leapt
		must(m.backUp(ctx, store, now, 0))
		change()
	}

	if variant&2 != 0 {
		d := must(must(Open(ctx, store, nil)).Begin(ctx, now.Add(-historyStep)))
		check(m.fill(ctx, d))
		m["QUEUE"] = []uint64{slices.Max(m["QUEUE"]) + 1}
	}
	store.full = variant&4 != 0
	return store, m, now
}

func TestNoBadReadCostsAPointThatIsKept(t *testing.T) {
	gate.Only(t, "makes thousands of runs")

	ctx := t.Context()

	// Among the first four variants, any two bits have all their combinations.
	variants := []uint64{1, 2, 4, 7, 0, 3, 5, 6}
	for _, variant := range variants[:soak.Cases(4, 8)] {
		start, next, now := randomHistory(ctx, rand.New(rand.NewPCG(testseed.Get(), variant)), variant)
		before := must(restorable(ctx, start))

		// The points that two runs keep if nothing goes wrong.
		honest := start.clone()
		_, _ = next.backUp(ctx, honest, now, historyKeep) // it fails if the store is full
		reads := slices.Clone(honest.reads)
		must(next.backUp(ctx, honest, now, historyKeep))
		want := must(restorable(ctx, honest))
		maps.DeleteFunc(want, func(number uint64, _ string) bool { return before[number] == "" })
		if len(want) < 2 || len(want) == len(before) {
			t.Fatalf("variant %d keeps %d of %d points, and so tests nothing", variant, len(want), len(before))
		}

		for at, request := range reads {
			lies := liesAboutContent()
			if request.listed >= 0 {
				lies = liesAboutNames(request.listed)
			}
			for _, lie := range lies {
				store := start.clone()
				store.lie, store.at = &lie, at
				if err := checkRunsKeep(ctx, store, next, now, want); err != nil {
					t.Fatalf("variant %d: read %d, of %s, %s (lasting: %t): %v", variant, at, request.name, lie.name, lie.lasting, err)
				}
			}
		}
	}
}

// checkRunsKeep makes a run that is lied to, and then one that is not. After each, all listed points have to be whole, and to include want.
func checkRunsKeep(ctx context.Context, store *lyingStore, next moment, now time.Time, want map[uint64]string) error {
	for range 2 {
		_, _ = next.backUp(ctx, store, now, historyKeep) // the run may fail, but must not do harm
		store.lie = nil

		got, err := restorable(ctx, store)
		if err != nil {
			return err
		}
		for number, content := range want {
			if got[number] != content {
				return fmt.Errorf("point %d gives %q, want %q", number, got[number], content)
			}
		}
	}
	return nil
}

// segmentsOf counts the stored segments of a stream.
func segmentsOf(store *lyingStore, stream string) (count int) {
	tag := (&Repository{}).ownerTag(stream, "segment")
	for name := range store.objects {
		if strings.Contains(name, "/"+tag) {
			count++
		}
	}
	return count
}

func TestCorruptIndexProtectsOnlyWhatItMayReferTo(t *testing.T) {
	ctx, store := t.Context(), &lyingStore{objects: map[string][]byte{}}
	for seq := range uint64(6) {
		must(moment{"IDLE": {1}, "BIG": {seq + 1}, "OTHER": {seq + 1}}.backUp(ctx, store, epoch, 0))
	}
	r := must(Open(ctx, store, nil))
	newest := must(r.Point(ctx, 6))
	store.objects[newest.Stream("IDLE").Index.Name] = nil
	store.objects[newest.Stream("BIG").Index.Name] = nil
	untagged := newName(1, "segment")
	store.objects[untagged] = nil

	// A full store gets no new point, so the corrupt indexes stay the only ones.
	store.full = true
	kept, err := moment{"OTHER": {7}}.backUp(ctx, store, epoch.Add(2*historyKeep), historyKeep)
	if !errors.Is(err, blob.ErrFull) || len(kept) != 2 || !strings.Contains(kept[0].Text, "BIG") ||
		!strings.Contains(kept[1].Text, newest.Stream("IDLE").Index.Name) {
		t.Fatalf("%v, and the run says %q", err, kept)
	}
	for stream, want := range map[string]int{"IDLE": 1, "BIG": 2, "OTHER": 1} {
		if got := segmentsOf(store, stream); got != want {
			t.Errorf("%s has %d segments, want %d", stream, got, want)
		}
	}
	if _, found := store.objects[untagged]; !found {
		t.Error("a segment of release 0.3.0, which may be of any stream, was deleted")
	}

	// What was kept goes with the points that have the corrupt indexes.
	for hours := range 3 {
		kept = must(moment{"OTHER": {7}}.backUp(ctx, store, epoch.Add(time.Duration(2+hours)*historyKeep), historyKeep))
	}
	if _, found := store.objects[untagged]; found || len(kept)+segmentsOf(store, "IDLE")+segmentsOf(store, "BIG") > 0 {
		t.Errorf("the run says %q, and the store has %q", kept, slices.Sorted(maps.Keys(store.objects)))
	}
}

func TestMisdatedPointDoesNotExpireAnUnreadableOne(t *testing.T) {
	ctx, store, m := t.Context(), &lyingStore{objects: map[string][]byte{}}, moment{"S": {1}}
	for _, clock := range []time.Time{epoch, epoch.AddDate(-1, 0, 0), epoch} {
		must(m.backUp(ctx, store, clock, 0))
	}
	store.objects[manifestName(1)] = nil

	kept := must(m.backUp(ctx, store, epoch, historyKeep))
	if _, found := store.objects[manifestName(1)]; !found || len(kept) != 1 || !strings.Contains(kept[0].Text, manifestName(1)) {
		t.Errorf("point 1 stays: %t, and the run says %q", found, kept)
	}
}
