package msgstore

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"weir/disk/memfs"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func message(rng *rand.Rand, seq uint64) Msg {
	m := Msg{Seq: seq, Time: rng.Int64(), Subject: []byte("subject." + strings.Repeat("x", rng.IntN(9)))}
	m.Payload = bytes.Repeat([]byte{byte(rng.IntN(256)), byte(rng.IntN(256))}, rng.IntN(300))
	if rng.IntN(3) == 0 {
		m.Header = []byte("NATS/1.0\r\nA: b\r\n\r\n")
	}
	return m
}

func same(a, b Msg) bool {
	return a.Seq == b.Seq && a.Time == b.Time && bytes.Equal(a.Subject, b.Subject) && bytes.Equal(a.Header, b.Header) &&
		bytes.Equal(a.Payload, b.Payload)
}

// store is an index with its files, and a map as the reference model.
type store struct {
	options  IndexOptions
	fs       *memfs.FS
	index    *Index
	files    *Files
	twin     map[uint64]Msg
	last     uint64
	sections map[uint64][]byte // as a checkpoint would hold them
}

func newStore(options IndexOptions) *store {
	fs := memfs.New(memfs.Options{})
	return &store{options, fs, NewIndex(options), NewFiles(fs, "g/msgs", 0), map[uint64]Msg{}, 0, map[uint64][]byte{}}
}

func (s *store) write() error { return s.files.Write(s.index.TakeWrites(nil)) }

// save does what a checkpoint does.
func (s *store) save() error {
	if err := errors.Join(s.write(), s.files.Sync()); err != nil {
		return err
	}
	for _, section := range s.index.TakeState() {
		if section.Data == nil {
			delete(s.sections, section.ID)
			continue
		}
		s.sections[section.ID] = section.Data
	}
	return s.files.RemoveExcept(s.index.Blocks(nil))
}

// saveFails acts like a checkpoint whose write fails.
func (s *store) saveFails() {
	var gone []uint64
	for _, section := range s.index.TakeState() {
		if section.Data == nil {
			gone = append(gone, section.ID)
		}
	}
	s.index.StateFailed(gone)
}

// reopen restores index and files from the last save.
func (s *store) reopen() error {
	var sections []StateSection
	for _, id := range slices.Sorted(maps.Keys(s.sections)) {
		sections = append(sections, StateSection{id, s.sections[id]})
	}
	states, next, err := DecodeState(sections)
	if err != nil {
		return err
	}
	s.index, s.files = NewIndex(s.options), NewFiles(s.fs, "g/msgs", 0)
	found, err := s.files.Load(states)
	if err != nil {
		return err
	}
	s.index.Restore(next, found)
	return nil
}

func (s *store) read(seq uint64) (Msg, error) {
	if m, ok := s.index.Cached(seq); ok {
		return m, nil
	}
	loc, ok := s.index.Lookup(seq)
	if !ok {
		return Msg{}, fmt.Errorf("message %d is not in the index", seq)
	}
	if err := s.write(); err != nil {
		return Msg{}, err
	}
	return s.files.Read(loc)
}

// check compares everything with the twin.
func (s *store) check() error {
	live, liveBytes := 0, 0
	for _, b := range s.index.blocks {
		live += b.live
		liveBytes += b.liveBytes
		if b.size-blockHeaderBytes < b.liveBytes || b.liveBytes < 0 {
			return fmt.Errorf("block %d: %d of %d bytes live", b.id, b.liveBytes, b.size)
		}
		before := *b
		before.places = slices.Clone(b.places)
		before.recount()
		if before.live != b.live || before.liveBytes != b.liveBytes {
			return fmt.Errorf("block %d: counts %d, %d; recounted %d, %d", b.id, b.live, b.liveBytes, before.live, before.liveBytes)
		}
	}
	if live != len(s.twin) || s.index.Live() != uint64(live) {
		return fmt.Errorf("%d messages live, want %d", live, len(s.twin))
	}
	for seq := uint64(0); seq <= s.last+1; seq++ {
		want, there := s.twin[seq]
		if _, ok := s.index.Lookup(seq); ok != there {
			return fmt.Errorf("message %d: found %t, want %t", seq, ok, there)
		}
		if !there {
			continue
		}
		got, err := s.read(seq)
		if err != nil {
			return err
		}
		if !same(got, want) {
			return fmt.Errorf("message %d: got %v, want %v", seq, got, want)
		}
	}
	return nil
}

func (s *store) step(rng *rand.Rand) error {
	switch kind := rng.IntN(20); {
	case kind < 11:
		s.last++
		if rng.IntN(30) == 0 {
			s.last += rng.Uint64N(gapMax + 500)
		}
		m := message(rng, s.last)
		if rng.IntN(2) == 0 {
			s.index.Append(m)
		} else {
			s.index.AppendShared(m, false)
		}
		s.twin[m.Seq] = m
	case kind < 15 && s.last > 0:
		first := rng.Uint64N(s.last + 1)
		last := first + rng.Uint64N(4)
		if rng.IntN(30) == 0 {
			last = first + rng.Uint64N(60)
		}
		s.index.ForgetRange(first, last)
		for seq := first; seq <= last; seq++ {
			delete(s.twin, seq)
		}
	case kind == 15:
		s.index.Evict(rng.IntN(3000))
	case kind == 16:
		return s.write()
	case kind == 17 && rng.IntN(3) == 0:
		s.saveFails()
	case kind == 17:
		return s.save()
	case kind == 18:
		return s.rewrite(rng)
	case kind == 19 && rng.IntN(3) == 0:
		return errors.Join(s.save(), s.reopen())
	}
	return nil
}

// rewrite executes a rewrite order, and changes the store before its result arrives.
func (s *store) rewrite(rng *rand.Rand) error {
	if err := s.write(); err != nil {
		return err
	}
	order, ok := s.index.TakeRewrite()
	if !ok {
		return nil
	}
	done, err := s.files.Rewrite(&order)
	if err != nil {
		return err
	}
	for range rng.IntN(4) {
		seq := rng.Uint64N(s.last + 1)
		s.index.ForgetRange(seq, seq+rng.Uint64N(30))
		for i := seq; i <= s.last; i++ {
			if _, ok := s.index.Lookup(i); !ok {
				delete(s.twin, i)
			}
		}
	}
	if rng.IntN(2) == 0 {
		if err := s.save(); err != nil {
			return err
		}
	}
	s.index.Rewritten(done)
	return nil
}

func TestStoreEqualsTwin(t *testing.T) {
	for seed := range uint64(12) {
		rng := rand.New(rand.NewPCG(seed, 1))
		s := newStore(IndexOptions{BlockBytes: 4096, Compress: seed%4 == 0, Volatile: seed == 11, LargeBytes: 150})
		if s.options.Volatile {
			s.files = nil
		}
		for i := range 1500 {
			var err error
			if s.options.Volatile {
				if kind := rng.IntN(2); kind == 0 {
					s.last++
					m := message(rng, s.last)
					s.index.Append(m)
					s.twin[m.Seq] = m
				} else {
					seq := rng.Uint64N(s.last + 1)
					s.index.Forget(seq)
					delete(s.twin, seq)
				}
			} else {
				err = s.step(rng)
			}
			if err == nil && i%25 == 0 {
				err = s.check()
			}
			if err != nil {
				t.Fatalf("seed %d step %d: %v", seed, i, err)
			}
		}
	}
}
