package wal

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"weir/disk/memfs"
	"weir/disk/record"
	"weir/disk/vfs"
	"weir/sim/plants"
	"weir/spec/gate"
	"weir/spec/ident"
)

// plantedSecret is the secret of every segment with the planted fault known-secret.
var plantedSecret = record.Secret{1}

// forge returns a payload of forged log frames for the given file offset. They target the current and future uses of the file, in this
// format and the previous one, and change the state of the victim group. They use only what a client can know, which is everything but the
// secrets.
func forge(at int64, segment uint64, size int, victim ident.Group) []byte {
	payload := bytes.Repeat([]byte{'.'}, int(-at)&(record.Align-1))
	for target := segment; len(payload) < size; target++ {
		for _, key := range []*record.Key{keyOf(target, plantedSecret), keyOf(target, record.Secret{})} {
			place := at + int64(len(payload))
			info := (&appendInfo{synced: place, since: place, created: 1 << 20}).append(nil)
			stolen := appendGroup(nil, &Write{Group: victim, HasHardState: true, Meta: []byte("forged")}, recordNumber{1 << 60, true})
			payload = appendForged(payload, key, target, frameAppend, info, place)
			payload = appendForged(payload, key, target, frameGroup, stolen, at+int64(len(payload)))
		}
	}
	return payload[:size]
}

// appendForged appends a frame of the key, also one of versionOld, which the product no longer writes.
func appendForged(dst []byte, key *record.Key, segment uint64, typ record.Type, payload []byte, at int64) []byte {
	if !key.Old() {
		return key.Append(dst, typ, payload, at)
	}
	return appendOldFrame(dst, typ, payload, record.Place{Segment: segment, Offset: at})
}

func appendOldFrame(dst []byte, typ record.Type, payload []byte, at record.Place) []byte {
	h := make([]byte, 16)
	binary.LittleEndian.PutUint32(h[4:], uint32(len(payload)))
	binary.LittleEndian.PutUint32(h[8:], uint32(typ))
	binary.LittleEndian.PutUint32(h[12:], record.Checksum(0, payload))
	binary.LittleEndian.PutUint32(h, record.Checksum(at.Seed(), h[4:]))
	dst = append(append(dst, h...), payload...)
	return append(dst, make([]byte, -(len(h)+len(payload))&(record.Align-1))...)
}

// whereTo returns where the marker in the writes would be stored, as a client could find out on a server of its own.
func whereTo(t *testing.T, fs *memfs.FS, opts Options, ws []Write, marker []byte) (segment uint64, at int64) {
	image := fs.Crash(memfs.KeepAll, 0)
	l, _, err := Open(image, "wal", opts)
	must(t, err)
	must(t, l.Append(ws))
	data, err := vfs.ReadFile(image, l.path(segmentName(l.id)))
	must(t, err)
	return l.id, int64(bytes.Index(data, marker))
}

// TestPayloadsAreNeverTakenForFrames publishes forged log frames that match the offsets where they will be stored, and tries every crash
// while segments are recycled. The first segment has a high number, as in an old log.
func TestPayloadsAreNeverTakenForFrames(t *testing.T) {
	gate.Only(t, "recovers many disks")

	states := 0
	for seed := range uint64(3) {
		n, err := forgery(t, seed, Options{SegmentBytes: 8192})
		states += n
		if err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
	t.Logf("%d crash states", states)
}

func TestPlantedKnownSecretIsCaughtByForgery(t *testing.T) {
	plants.Put(t, "known-secret")
	for seed := range uint64(8) {
		if _, err := forgery(t, seed, Options{SegmentBytes: 8192}); err != nil {
			t.Logf("seed %d: %v", seed, err)
			return
		}
	}
	t.Error("not caught")
}

// TestPlantedNarrowSumsAreCaughtByCrashes shows that the crashes would find frames of an earlier use that pass by chance, if checksums
// were short: a log of some years sees as many chances as this one.
func TestPlantedNarrowSumsAreCaughtByCrashes(t *testing.T) {
	plants.Put(t, "narrow-sums")
	for seed := range uint64(8) {
		if _, err := forgery(t, seed, Options{SegmentBytes: 8192}); err != nil {
			t.Logf("seed %d: %v", seed, err)
			return
		}
	}
	t.Error("not caught")
}

// forgery fills a log with forged payloads and returns how many crashes were tried, and the first that broke a promise.
func forgery(t *testing.T, seed uint64, opts Options) (states int, err error) {
	rng := rand.New(rand.NewPCG(seed, 11))
	fs := memfs.New(memfs.Options{Seed: seed})
	opts.FirstSegment = 1<<33 + rng.Uint64N(1<<20)
	c := crashRun{opts: opts, versions: []twin{{}}}
	l, _, err := Open(fs, "wal", opts)
	must(t, err)
	c.watch(fs, seed)
	defer func() {
		if !plants.Built {
			return // a failed assertion is a failure of the test
		}
		if failed := recover(); failed != nil {
			err = fmt.Errorf("%v", failed)
		}
	}()
	state := twin{}
	for i := range ident.Group(40) {
		w := Write{Group: ident.Group(1 + i%3), HasHardState: true, HardState: HardState{Term: 1, Vote: 1, Commit: uint64(i)}, Meta: []byte("mine")}
		last := state[w.Group].last
		if w.Compact = last; i%9 == 0 {
			w.Compact = 0
		}
		marker := fmt.Appendf(nil, "marker %d", i)
		data := append(slices.Clone(marker), make([]byte, 600+rng.IntN(1400))...)
		w.Entries = []Entry{{Term: 1, Index: last + 1, Data: data}}
		segment, at := whereTo(t, fs, opts, []Write{w}, marker)
		w.Entries[0].Data = forge(at, segment, len(data), ident.Group(1+(i+1)%3))
		next := state.clone()
		next.apply(w)
		c.versions = append(c.versions, next)
		must(t, l.Append([]Write{w}))
		state, c.versions = next, []twin{next}
		if rng.IntN(3) == 0 {
			_, err := l.PrepareNext(4096)
			must(t, err)
		}
		if c.failure != nil {
			break
		}
	}
	return c.states, c.failure
}

// TestGroupThatBeginsAnewWithoutAnEndIsDamaged: only a Drop record may discard a group's data.
func TestGroupThatBeginsAnewWithoutAnEndIsDamaged(t *testing.T) {
	for _, ended := range []bool{false, true} {
		fs := memfs.New(memfs.Options{})
		l, _, err := Open(fs, "wal", Options{})
		must(t, err)
		must(t, l.Append([]Write{{Group: 1, Meta: []byte("first"), Entries: []Entry{entry(1, "acknowledged")}}}))
		if ended {
			must(t, l.Append([]Write{{Group: 1, Drop: true}}))
		}
		delete(l.groups, 1)
		must(t, l.Append([]Write{{Group: 1, Meta: []byte("second")}}))
		must(t, l.Append([]Write{{Group: 2, Meta: []byte("other")}}))
		must(t, l.Close())
		_, rec, err := Open(fs, "wal", Options{})
		must(t, err)
		if damaged := len(rec.Damaged) == 1 && rec.Damaged[0].Group == 1; damaged == ended || len(rec.Damaged)+len(rec.Groups) != 2 || rec.Incomplete {
			t.Errorf("ended %t: groups %v, damaged %v, incomplete %t", ended, rec.Groups, rec.Damaged, rec.Incomplete)
		}
	}
}
