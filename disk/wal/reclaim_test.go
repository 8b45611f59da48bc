package wal

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/spec/ident"
	"weir/spec/testseed"
)

const (
	churnSegmentBytes = 16 << 10
	busyGroup         = 100
)

// churning is a log with one group that writes and compacts all the time.
type churning struct {
	*Log
	t    *testing.T
	disk *memfs.FS
	last uint64
}

func newChurning(t *testing.T) *churning {
	c := &churning{t: t, disk: memfs.New(memfs.Options{})}
	c.reopen()
	return c
}

// reopen cuts the power and recovers.
func (c *churning) reopen() Recovered {
	c.disk = c.disk.Crash(memfs.LoseAll, 0)
	options := Options{SegmentBytes: churnSegmentBytes, LiveSegmentsMax: 3}
	copy(options.Seed[:], fmt.Sprint(c.last))
	l, found, err := Open(c.disk, "wal", options)
	must(c.t, err)
	c.Log = l
	return found
}

func (c *churning) write(w Write) { must(c.t, c.Append([]Write{w})) }

// churn appends that many kibibytes, and returns the failures of Reclaim.
func (c *churning) churn(n int) (failures error) {
	for range n {
		c.last++
		c.write(Write{Group: busyGroup, Entries: []Entry{entry(c.last, strings.Repeat("x", 1<<10))}, Compact: c.last})
		_, err := c.Reclaim(8 << 10)
		failures = errors.Join(failures, err)
	}
	return failures
}

// find returns the first file that has a text, or "".
func (c *churning) find(text string) (name string, at int64) {
	for _, name := range c.disk.Files("wal") {
		data, err := vfs.ReadFile(c.disk, name)
		must(c.t, err)
		if at := bytes.Index(data, []byte(text)); at >= 0 {
			return name, int64(at)
		}
	}
	return "", 0
}

func (c *churning) spoil(text string) {
	name, at := c.find(text)
	f, err := c.disk.Open(name)
	must(c.t, err)
	_, err = f.WriteAt([]byte{'?'}, at)
	must(c.t, errors.Join(err, f.Sync(), f.Close()))
}

func (c *churning) expectEntries(found Recovered, id ident.Group, want ...Entry) {
	c.t.Helper()
	var got []Entry
	for _, g := range found.Groups {
		if g.ID == id {
			got = g.Entries
		}
	}
	if len(found.Damaged) > 0 || len(got)+len(want) > 0 && !reflect.DeepEqual(got, want) {
		c.t.Fatalf("group %d has %v, want %v; damaged: %v", id, got, want, found.Damaged)
	}
}

func TestLogIsBoundedWhileGroupsLagOverwriteAndEnd(t *testing.T) {
	random := rand.New(rand.NewPCG(testseed.Get(), 0))
	c := newChurning(t)
	var want [5][]Entry
	var compact [5]uint64
	for step := range 3000 {
		id := ident.Group(random.IntN(len(want)))
		switch kind, have := random.IntN(100), len(want[id]); {
		case id == 0 && step > 200: // it is stuck
		case kind < 20:
			kept := max(0, have-random.IntN(8)/3)
			e := entry(compact[id]+uint64(kept)+1, fmt.Sprint("step ", step))
			added := []Entry{e, entry(e.Index+1, "second")}
			c.write(Write{Group: id, Entries: added})
			want[id] = append(want[id][:kept], added...)
		case kind < 22 && have > 0:
			n := 1 + random.IntN(have)
			want[id], compact[id] = want[id][n:], compact[id]+uint64(n)
			c.write(Write{Group: id, Compact: compact[id]})
		case kind == 22 && have > 0:
			want[id], compact[id] = nil, 0
			c.write(Write{Group: id, Drop: true})
		}

		must(t, c.churn(1))
		if c.disk.Used() > 8*churnSegmentBytes {
			t.Fatalf("the log takes %d bytes after %d KiB", c.disk.Used(), step)
		}
		if step%97 == 0 {
			found := c.reopen()
			for id := range want {
				c.expectEntries(found, ident.Group(id), want[id]...)
			}
		}
	}
}

func TestRelocationAtMostDoublesWhatIsWritten(t *testing.T) {
	c := newChurning(t)
	large := entry(1, strings.Repeat("s", 10*churnSegmentBytes))
	c.write(Write{Group: 1, Entries: []Entry{large}})
	must(t, c.churn(2000))
	if s := c.Stats(); s.Bytes > 2*2000<<10 || s.Segments > 20 {
		t.Errorf("2000 KiB have led to %+v", s)
	}
	c.expectEntries(c.reopen(), 1, large)
}

func TestRelocationWaitsForReadErrorsToPass(t *testing.T) {
	c := newChurning(t)
	c.write(Write{Group: 1, Entries: []Entry{entry(1, "stuck")}})
	c.disk.Inject(memfs.Fault{On: memfs.OpRead, Err: vfs.ErrIO})
	if err := c.churn(150); !errors.Is(err, vfs.ErrIO) {
		t.Fatalf("got %v", err)
	}

	c.disk.Heal()
	must(t, c.churn(50))
	if n := c.Stats().Segments; n > 4 {
		t.Errorf("%d segments", n)
	}
	c.expectEntries(c.reopen(), 1, entry(1, "stuck"))
}

func TestRelocationSetsDamagedEntriesAside(t *testing.T) {
	c := newChurning(t)
	c.write(Write{Group: 2, Entries: []Entry{entry(1, "before")}})
	c.write(Write{Group: 1, Entries: []Entry{entry(1, "intact"), entry(2, "superseded")}})
	c.write(Write{Group: 1, Entries: []Entry{entry(2, "rotten")}})
	c.write(Write{Group: 2, Entries: []Entry{entry(2, "after")}})
	must(t, c.churn(20))
	c.spoil("rotten")

	if err := c.churn(200); !errors.Is(err, ErrCorrupt) || c.Stats().Segments > 4 {
		t.Fatalf("got %v with %+v", err, c.Stats())
	}
	found := c.reopen()
	if name, _ := c.find("intact"); !strings.HasSuffix(name, keptSuffix) || len(found.Damaged) != 1 || found.Damaged[0].Group != 1 {
		t.Fatalf("the entries are in %q; damaged: %v", name, found.Damaged)
	}
	found.Damaged = nil
	c.expectEntries(found, 2, entry(1, "before"), entry(2, "after"))
}

func TestExpungeLeavesOnlyNeededEntries(t *testing.T) {
	for _, later := range []int{0, 10, 25, 45, 60} { // the entry is in the current segment, a live one, the spare, or a reused file
		c := newChurning(t)
		c.write(Write{Group: 1, Entries: []Entry{entry(1, "stuck")}})
		must(t, c.churn(12))
		c.write(Write{Group: 2, Entries: []Entry{entry(1, "secret"), entry(2, "public")}})
		c.write(Write{Group: 2, Compact: 1})
		must(t, c.churn(later))
		must(t, c.prepareSpare())

		must(t, c.Retire())
		for more := true; more; {
			var err error
			more, err = c.Expunge(pageBytes)
			must(t, err)
		}

		found := c.reopen()
		if name, _ := c.find("secret"); name != "" {
			t.Errorf("after %d KiB, %s has the entry", later, name)
		}
		c.expectEntries(found, 1, entry(1, "stuck"))
		c.expectEntries(found, 2, entry(2, "public"))
	}
}

func TestDamageCountsOnlyAboveTheCompactionMark(t *testing.T) {
	for mark := uint64(1); mark <= 3; mark++ {
		c := newChurning(t)
		vote := HardState{Term: 2, Vote: 7}
		c.write(Write{Group: 1, Entries: []Entry{entry(1, "first")}, HasHardState: true, HardState: HardState{Term: 1}, Meta: []byte("old")})
		c.write(Write{Group: 1, Entries: []Entry{entry(2, "rotten"), entry(3, "last")}, HasHardState: true, HardState: vote, Meta: []byte("new")})
		c.write(Write{Group: 1, Compact: mark})
		c.spoil("rotten")

		for range 2 {
			found := c.reopen()
			want := []Group{{ID: 1, HardState: vote, HasHardState: true, Meta: []byte("new"), Compact: 3}}
			if mark < 3 {
				want = nil
			}
			if !reflect.DeepEqual(found.Groups, want) || len(found.Damaged) != 1-len(want) {
				t.Errorf("with the mark at %d: %+v", mark, found)
			}
		}
	}
}

func TestRelocationComesEarlyOnSmallDisk(t *testing.T) {
	c := newChurning(t)
	large := entry(1, strings.Repeat("s", 20*churnSegmentBytes))
	c.opts.ReserveBytes = churnSegmentBytes
	c.disk.SetCapacity(68 * churnSegmentBytes) // less than the bound and a copy
	c.write(Write{Group: 1, Entries: []Entry{large}})
	must(t, c.churn(2000))
	c.expectEntries(c.reopen(), 1, large)
}

func TestRelocationLeavesLastSpaceOfDiskThatHasFilled(t *testing.T) {
	c := newChurning(t)
	var want []Entry
	for i := range uint64(20) {
		want = append(want, entry(i+1, strings.Repeat("s", churnSegmentBytes/2)))
		c.write(Write{Group: 1, Entries: want[i:]})
	}
	for c.relocation == nil {
		must(t, c.churn(1))
	}

	used := c.disk.Used()
	c.disk.SetCapacity(used + 5*churnSegmentBytes)
	if _, err := c.Reclaim(1 << 20); !errors.Is(err, vfs.ErrNoSpace) || c.disk.Used() > used {
		t.Errorf("got %v, and the log has grown from %d to %d bytes", err, used, c.disk.Used())
	}
	c.expectEntries(c.reopen(), 1, want...)
}
