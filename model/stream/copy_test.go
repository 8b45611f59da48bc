package stream

import (
	"encoding/binary"
	"strings"
	"testing"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/stream/internal/section"
	"weir/model/subject"
)

func newMirror(t *testing.T) *Machine {
	t.Helper()
	config := unlimited()
	config.Name, config.Mirror = "M", &jsapi.StreamSource{Name: "O"}
	return New(Options{Account: "A", Name: "M", Config: &config, Incarnation: 3})
}

// TestOldHeadsAreRead derives older heads by dropping zero bytes: the max_age cursor for version 3, also the number of sweeps for version
// 2, and also the mirror's position for version 1. All have the partial digest.
func TestOldHeadsAreRead(t *testing.T) {
	for version, lacks := range map[byte]int{1: 4, 2: 2, 3: 1, 4: 0} { // order-free: the versions are independent
		restoreOldHead(t, version, lacks)
	}
}

func restoreOldHead(t *testing.T, version byte, lacks int) {
	t.Helper()
	config := unlimited()
	config.Name, config.Subjects = "S", []string{"s"}
	options := Options{Account: "A", Name: "S", Config: &config, Incarnation: 3}
	m := New(options)
	var out effect.List
	m.Apply(1, command.AppendPublish(command.AppendHeader(nil, 5, 0), []byte("s"), nil, []byte("x")), &out)
	restored := New(options)
	for _, id := range m.Sections(nil) {
		data, _ := m.AppendSection(nil, id)
		data[0] = version
		if id == section.Rows && version < section.VersionTTL {
			data[len(data)-1] /= 4 // sizes had one flag bit, not three
		}
		if id == section.Head {
			const digestBytes = 8
			at := len(data) - digestBytes
			data = binary.LittleEndian.AppendUint64(data[:at-lacks], m.partialDigest())
		}
		if err := restored.RestoreSection(id, data); err != nil {
			t.Fatal(err)
		}
	}
	if err := restored.Restored(); err != nil {
		t.Fatal(err)
	}
	if restored.Digest() != m.Digest() {
		t.Fatalf("digest %#x, want %#x", restored.Digest(), m.Digest())
	}
}

// TestWhatAMirrorCopiedComesBack restores the position of a mirror, which its digest covers.
func TestWhatAMirrorCopiedComesBack(t *testing.T) {
	m := newMirror(t)
	var out effect.List
	batch := command.AppendHeader(nil, 9, 0)
	for _, c := range []command.Command{
		command.FollowArgs{Incarnation: 20, After: 6}.Command(),
		{Kind: command.Copy, Origin: command.Origin{Incarnation: 20, After: 6, Seq: 9, Time: 4}, Subject: []byte("a")},
		{Kind: command.Copy, Origin: command.Origin{Incarnation: 20, After: 9, Seq: 12}},
	} {
		batch = command.Append(batch, &c)
	}
	before := m.Digest()
	m.Apply(1, batch, &out)
	restored := copyOf(t, m)
	want := Copied{Incarnation: 20, Through: 12}
	if restored.Copied() != want || m.Copied() != want || m.Digest() == before {
		t.Fatalf("copied %+v, restored %+v, digests %#x and %#x", m.Copied(), restored.Copied(), before, m.Digest())
	}
	m.mirror.Through++
	if m.Digest() == restored.Digest() {
		t.Fatal("the digest does not cover what is copied")
	}
}

// TestCheckpointOfBeforeTheSources loads a checkpoint without sources into a machine whose configuration has some. That happens when a
// replica receives a snapshot during an update.
func TestCheckpointOfBeforeTheSources(t *testing.T) {
	config := unlimited()
	config.Name, config.Subjects = "S", []string{"s"}
	m := New(Options{Account: "A", Name: "S", Config: &config, Incarnation: 3})
	var out effect.List
	m.Apply(1, command.AppendPublish(command.AppendHeader(nil, 5, 0), []byte("s"), nil, []byte("x")), &out)
	later := config
	later.Sources = []*jsapi.StreamSource{{Name: "O"}}
	restored := New(Options{Account: "A", Name: "S", Config: &later, Incarnation: 3})
	for _, id := range m.Sections(nil) {
		data, _ := m.AppendSection(nil, id)
		if err := restored.RestoreSection(id, data); err != nil {
			t.Fatal(err)
		}
	}
	if err := restored.Restored(); err != nil {
		t.Fatal(err)
	}
}

// TestScanLooksAtNoMoreThanItMay checks the limit of Scan and the position that it returns.
func TestScanLooksAtNoMoreThanItMay(t *testing.T) {
	config := unlimited()
	config.Name, config.Subjects = "S", []string{"s.*"}
	m := New(Options{Account: "A", Name: "S", Config: &config})
	var out effect.List
	batch := command.AppendHeader(nil, 1, 0)
	for i := range 10 {
		batch = command.AppendPublish(batch, []byte{'s', '.', 'a' + byte(i%2)}, nil, nil)
	}
	batch = command.Append(batch, new(command.DeleteMsgArgs{Seq: 10}.Command()))
	m.Apply(1, batch, &out)
	scan := func(filter string, seq uint64, limit, most int) (seqs []uint64, through uint64) {
		through = m.Scan(subject.NewPatterns(strings.Fields(filter)), seq, limit, func(known Meta) bool {
			if len(seqs) == most {
				return false
			}
			seqs = append(seqs, known.Seq)
			return true
		})
		return seqs, through
	}
	for _, c := range []struct {
		filter      string
		seq         uint64
		limit, most int
		count       int
		through     uint64
	}{
		{"", 1, 100, 100, 9, 10}, {"s.b", 1, 100, 100, 4, 10}, {"s.b", 1, 3, 100, 1, 3}, {"", 1, 100, 4, 4, 4}, {"s.b", 1, 100, 1, 1, 3},
		{"", 10, 100, 100, 0, 10}, {"", 11, 100, 100, 0, 10}, {"", 40, 100, 100, 0, 39}, {"s.none", 1, 2, 100, 0, 2},
	} {
		if seqs, through := scan(c.filter, c.seq, c.limit, c.most); len(seqs) != c.count || through != c.through {
			t.Errorf("scan %+v: %v through %d", c, seqs, through)
		}
	}
	for seq, want := range map[uint64]uint64{0: 9, 8: 1, 9: 0, 10: 0, 20: 0} { // order-free: each is asked on its own
		if got := m.Behind(seq); got != want {
			t.Errorf("%d are behind %d, want %d", got, seq, want)
		}
	}
}

// TestMirrorThatBeginsAnewExpires follows a recreated origin whose sequences are below the max_age cursor.
func TestMirrorThatBeginsAnewExpires(t *testing.T) {
	m := newMirror(t)
	config := *m.config
	config.MaxAge = 10
	apply := func(now int64, commands ...command.Command) {
		var out effect.List
		entry := command.AppendHeader(nil, now, 0)
		for i := range commands {
			entry = command.Append(entry, &commands[i])
		}
		m.Apply(m.Applied()+1, entry, &out)
	}
	apply(5, command.PutStreamArgs{Version: 9, Config: config.AppendJSON(nil)}.Command(),
		command.FollowArgs{Incarnation: 20, After: 6}.Command(),
		command.Command{Kind: command.Copy, Origin: command.Origin{Incarnation: 20, After: 6, Seq: 9, Time: 5}, Subject: []byte("a")})
	apply(15, command.Command{Kind: command.Tick})
	apply(15, command.FollowArgs{Incarnation: 21, Previous: 20}.Command(),
		command.Command{Kind: command.Copy, Origin: command.Origin{Incarnation: 21, Seq: 1, Time: 15}, Subject: []byte("a")})
	if m.State().Msgs != 1 || m.Deadline() != 25 {
		t.Fatalf("%d messages, deadline %d", m.State().Msgs, m.Deadline())
	}
	apply(25, command.Command{Kind: command.Tick})
	if m.State().Msgs != 0 {
		t.Fatalf("%d messages outlive max_age", m.State().Msgs)
	}
}
