package natsstore

import (
	"archive/tar"
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"weir/model/archive"
	"weir/model/consumer"
	"weir/model/jsapi"
)

// These tests write files of a stream S that a real server leaves only by chance.

type contents = map[string][]byte

const plainConfig = `{"name":"S"}`

func appendRecord(dst []byte, block int, seq uint64, header string) []byte {
	le := binary.LittleEndian
	stamp := le.AppendUint64(le.AppendUint64(nil, seq), uint64(block))
	dst = le.AppendUint32(dst, uint32(recordHeadBytes+1+4+len(header)+sumBytes)|hasHeader)
	dst = append(append(dst, stamp...), 1, 0, 's')
	dst = append(le.AppendUint32(dst, uint32(len(header))), header...)
	return append(dst, checksum(fmt.Sprint("S-", block), append(stamp, "s"+header...))...)
}

// records returns a block whose messages have its number as their time.
func records(block int, seqs ...uint64) (data []byte) {
	for _, seq := range seqs {
		data = appendRecord(data, block, seq, "")
	}
	return data
}

// indexOf returns an index that has the messages from first to last in block 1.
func indexOf(block []byte, first, last byte) []byte {
	data := []byte{indexMagic, 1, last - first + 1, 0, first, 0, last, 0, 0, 1, 1, 0, first, 0, last, 0, 0, 1}
	data = append(data, block[len(block)-sumBytes:]...)
	return append(data, checksum("S", data)...)
}

func sumOf(name, text string) []byte { return hex.AppendEncode(nil, checksum(name, []byte(text))) }

var testLocation = Location{"A", "S"}

func directoryOf(files contents) fstest.MapFS {
	all := contents{configFile: []byte(plainConfig), sumFile: sumOf("S", plainConfig)}
	maps.Copy(all, files)
	fsys := fstest.MapFS{}
	for name, data := range all {
		fsys[testLocation.Dir()+"/"+name] = &fstest.MapFile{Data: data}
	}
	return fsys
}

func pack(t testing.TB, members contents, order ...string) []byte {
	var plain bytes.Buffer
	w := tar.NewWriter(&plain)
	for _, name := range order {
		if data, ok := members[name]; ok {
			check(t, w.WriteHeader(&tar.Header{Name: name, Size: int64(len(data))}))
			_, err := w.Write(data)
			check(t, err)
		}
	}
	check(t, w.Close())
	return compress(plain.Bytes())
}

func untar(t testing.TB, plain []byte) contents {
	members := contents{}
	for r := tar.NewReader(bytes.NewReader(plain)); ; {
		member, err := r.Next()
		if err == io.EOF {
			return members
		}
		check(t, err)
		members[member.Name], err = io.ReadAll(r)
		check(t, err)
	}
}

// describe lists the messages as sequence@block, the last sequence, and the damage.
func describe(t *testing.T, s *Stream) (text string) {
	all := messages(t, s)
	for _, seq := range slices.Sorted(maps.Keys(all)) {
		text += fmt.Sprintf("%d@%s ", seq, strings.Fields(all[seq])[1])
	}
	text += fmt.Sprint("last ", s.State.LastSeq)

	for _, d := range s.Damage {
		kind := "damaged"
		if d.Torn {
			kind = "torn"
		}
		text += fmt.Sprintf("; %s %s %d-%d", kind, strings.TrimPrefix(d.File, "A/streams/S/"), d.First, d.Last)
	}
	return text
}

func TestWhatCrashesLeave(t *testing.T) {
	const one, two, index = "msgs/1.blk", "msgs/2.blk", "msgs/index.db"
	three := records(1, 1, 2, 3)
	size := len(three) / 3
	flipped := func(at int) []byte {
		data := slices.Clone(three)
		data[at] ^= 1
		return data
	}
	inBatch := appendRecord(nil, 1, 1, "NATS/1.0\r\nNats-Batch-Id: b\r\n\r\n")

	for _, c := range []struct {
		name  string
		files contents
		want  string
	}{
		{"blocks by number", contents{"msgs/9.blk": records(9, 1), "msgs/10.blk": records(10, 2), "msgs/9.blk.tmp": {1}}, "1@9 2@10 last 2"},
		{"removals", contents{one: records(1, 1, 2, 3|erased), two: records(2, 1|tombstone)}, "2@1 last 3"},
		{"only a tombstone", contents{two: records(2, 7|tombstone)}, "last 7"},
		{"truncated", contents{one: three, two: records(2, 2|tombstone, 3|tombstone, 2, 3)}, "1@1 2@2 3@2 last 3"},
		{"overlap", contents{one: three, two: records(2, 3, 4)}, "1@1 2@1 3@1 4@2 last 4; damaged msgs/2.blk 3-3"},

		{"current index", contents{one: three, index: indexOf(three, 2, 3)}, "2@1 3@1 last 3"},
		{"stale index", contents{one: three, index: indexOf(three[:2*size], 2, 2)}, "1@1 2@1 3@1 last 3"},
		{"bad index", contents{one: three, index: {1}}, "1@1 2@1 3@1 last 3; torn msgs/index.db 0-0"},
		{"hole", contents{"msgs/0.blk": nil, two: records(2, 4), index: indexOf(three, 1, 3)}, "4@2 last 4; torn msgs/1.blk 1-3"},
		{"index ahead", contents{one: three[:size], index: indexOf(three, 1, 3)}, "1@1 last 3; damaged msgs/1.blk 2-3"},

		{"torn write", contents{one: three[:3*size-1]}, "1@1 2@1 last 2; torn msgs/1.blk 3-0"},
		{"zeros", contents{one: append(records(1, 1), make([]byte, 512)...)}, "1@1 last 1; torn msgs/1.blk 2-0"},
		{"older block cut off", contents{one: three[:size+5], two: records(2, 4)}, "1@1 4@2 last 4; damaged msgs/1.blk 2-3"},
		{"bad subject", contents{one: flipped(size + recordHeadBytes)}, "1@1 3@1 last 3; damaged msgs/1.blk 2-2"},
		{"bad length", contents{one: flipped(size + 1)}, "1@1 last 3; damaged msgs/1.blk 2-3"},
		{"bad last record", contents{one: flipped(3*size - 1)}, "1@1 2@1 last 2; damaged msgs/1.blk 3-0"},
		{"bad removed message", contents{one: flipped(recordHeadBytes), index: indexOf(three, 2, 3)}, "2@1 3@1 last 3; torn msgs/1.blk 1-1"},

		{"purged", contents{one: three, "__new_msgs__/2.blk": records(2, 3|tombstone)}, "last 3"},
		{"not yet purged", contents{one: three, two: {1}, "__new_msgs__/2.key": {1}}, "1@1 2@1 3@1 last 3"},
		{"updated", contents{one: three, configFile: {1}, "meta.inf.new": []byte(plainConfig)}, "1@1 2@1 3@1 last 3"},
		{"half a batch", contents{one: inBatch, "batches/x/meta.inf": {1}}, "1@1 last 1; damaged batches 2-0"},
		{"deleted consumer", contents{"obs/c/o.dat": {1}}, "last 0"},
		{
			"bad consumer", contents{"obs/c/meta.inf": []byte("{}"), "obs/c/meta.sum": sumOf("S/c", "{}"), "obs/c/o.dat": {fileMagic, 2, 1}},
			"last 0; damaged obs/c/o.dat 0-0",
		},
	} {
		s, err := Open(directoryOf(c.files), testLocation)
		check(t, err)
		if got := describe(t, s); got != c.want || (s.Err() != nil) != strings.Contains(c.want, "damaged") {
			t.Errorf("%s: %q, want %q; %v", c.name, got, c.want, s.Err())
		}
	}
}

func TestIndexThatListsRemovedMessagesIsNoDamage(t *testing.T) {
	block := records(1, 1, 2, 1|tombstone)
	index := indexOf(block, 1, 2)
	index = index[:len(index)-sumBytes]
	index[2] = 1 // messages

	s, err := Open(directoryOf(contents{"msgs/1.blk": block, "msgs/index.db": append(index, checksum("S", index)...)}), testLocation)
	check(t, err)
	if got := describe(t, s); got != "2@1 last 2" {
		t.Error(got)
	}
}

func TestInterestStreamKeepsOnlyWhatIsOwed(t *testing.T) {
	const config = `{"name":"S","retention":"interest"}`
	files := contents{configFile: []byte(config), sumFile: sumOf("S", config), "msgs/1.blk": records(1, 1, 2, 3, 4, 5)}
	add := func(name, config string, state ...byte) {
		files["obs/"+name+"/meta.inf"] = []byte(config)
		files["obs/"+name+"/meta.sum"] = sumOf("S/"+name, config)
		files["obs/"+name+"/o.dat"] = append([]byte{fileMagic, 2}, state...)
	}
	add("done", `{}`, 5, 5, 5, 5, 0, 0)
	add("other", `{"filter_subject":"t"}`, 0, 0, 0, 0, 0, 0)
	// It has delivered four. The first is listed although the ack floor covers it, the second is pending, and the third has failed.
	add("slow", `{"max_deliver":2}`, 1, 1, 5, 4, 2, 0, 0, 0, 0, 1, 1, 0, 1, 2, 1)

	s, err := Open(directoryOf(files), testLocation)
	check(t, err)
	if got := describe(t, s); got != "2@1 3@1 5@1 last 5" {
		t.Error(got)
	}
}

func TestConsumerWhoseStateWasEmptiedSkipsNothing(t *testing.T) {
	const config = `{"deliver_policy":"new"}`
	files := contents{"msgs/1.blk": records(1, 1, 2, 3), "obs/emptied/o.dat": {}}
	want := map[string]uint64{"emptied": 0, "unused": 3}
	for name := range want {
		files["obs/"+name+"/meta.inf"], files["obs/"+name+"/meta.sum"] = []byte(config), sumOf("S/"+name, config)
	}

	s, err := Open(directoryOf(files), testLocation)
	check(t, err)
	got := map[string]uint64{}
	for _, c := range s.Consumers {
		got[c.Name] = c.Progress.Delivered.Stream
	}
	if !maps.Equal(got, want) {
		t.Errorf("the consumers go on after %v, want %v", got, want)
	}
}

func TestListLeavesOutDeletedStreams(t *testing.T) {
	fsys := fstest.MapFS{"A/streams/S/meta.inf": {}, "A/streams/.T/meta.inf": {}, "A/streams/U/msgs/1.blk": {}, "identity": {}}
	if streams, err := List(fsys); err != nil || !slices.Equal(streams, []Location{testLocation}) {
		t.Errorf("%v, %v", streams, err)
	}
}

func TestBlockThatChangesBetweenThePassesIsAnError(t *testing.T) {
	fsys := directoryOf(contents{"msgs/1.blk": records(1, 1, 2)})
	s, err := Open(fsys, testLocation)
	check(t, err)

	fsys["A/streams/S/msgs/1.blk"].Data = records(1, 1)
	if _, err := io.ReadAll(s.Archive(1)); err == nil || !strings.Contains(err.Error(), "message 2") {
		t.Error(err)
	}
}

// The index is added last. Its newest message may have replaced one that the blocks hold, and is not in them itself.
func TestBackupOfABusyStreamEndsWithItsBlocks(t *testing.T) {
	members := contents{configFile: []byte(plainConfig), "msgs/1.blk": records(1, 1), "msgs/index.db": indexOf(records(1, 1, 2), 2, 2)}
	s, err := openBytes(pack(t, members, configFile, "msgs/1.blk", "msgs/index.db"))
	check(t, err)
	if got := describe(t, s); got != "1@1 last 1" {
		t.Error(got)
	}
}

func TestBackupsThatAreRefused(t *testing.T) {
	announcing := func(name string, size int64) []byte {
		var plain bytes.Buffer
		check(t, tar.NewWriter(&plain).WriteHeader(&tar.Header{Name: name, Size: size}))
		return compress(plain.Bytes())
	}
	members := contents{
		configFile: []byte(plainConfig), failureFile: []byte("no disk"), "msgs/1.blk": nil, "msgs/2.blk": nil,
		"obs/c/meta.inf": make([]byte, 2*blockBytesMax/decodedBytes),
	}

	for want, data := range map[string][]byte{
		"no disk":                   pack(t, members, configFile, failureFile),
		"precedes meta.inf":         pack(t, members, "msgs/1.blk", configFile),
		"follows msgs/2.blk":        pack(t, members, configFile, "msgs/2.blk", "msgs/1.blk"),
		"times its size":            pack(t, members, configFile, "obs/c/meta.inf"),
		`1.blk" has 75497473 bytes`: announcing("msgs/1.blk", blockBytesMax+1),
		"and the maximum is":        announcing("msgs/index.db", fileBytesMax),
	} {
		if _, err := openBytes(data); !errors.Is(err, archive.ErrMalformed) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// unreadable fails to open blocks.
type unreadable struct{ fs.FS }

func (u unreadable) Open(name string) (fs.File, error) {
	if strings.HasSuffix(name, ".blk") {
		return nil, fs.ErrPermission
	}
	return u.FS.Open(name)
}

func TestFailureToReadIsNotDamage(t *testing.T) {
	if _, err := Open(unreadable{directoryOf(contents{"msgs/1.blk": nil})}, testLocation); !errors.Is(err, fs.ErrPermission) {
		t.Error(err)
	}
}

func TestPositionsFromHeadersOfEveryRelease(t *testing.T) {
	config, err := jsapi.ParseStreamConfig([]byte(`{"sources":[{"name":"O","filter_subject":"a"},
		{"name":"O","subject_transforms":[{"src":"b.*","dest":"{{partition(3, 1)}}"}]}]}`))
	check(t, err)

	p := NewPositions(config.Sources)
	for i, c := range []struct{ field, want string }{
		{"P 1", "0 false 0 false"},
		{"O 2", "2 true 2 true"},
		{"O 3 a >", "3 true 2 true"},
		{"O 4 b.* {{partition(3, 1)}}", "3 true 4 true"},
		{"O 5 b.* {{partition(3, 1)}} b.x", "3 true 5 true"},
		{"O 6 b.* {{partition(3,\v1)}} b.x", "3 true 6 false"},
		{"O 7 other > other", "3 true 6 false"},
		{"O 1 a > a identity", "1 false 6 false"}, // the origin was created again
	} {
		p.Note(&archive.Message{Seq: uint64(i + 1), Header: []byte("NATS/1.0\r\nNats-Stream-Source: " + c.field + "\r\n\r\n")})
		a, _ := p.Get(config.Sources[0])
		b, _ := p.Get(config.Sources[1])
		if got := fmt.Sprint(a.Seq, a.OldForm, b.Seq, b.OldForm); got != c.want {
			t.Errorf("after %q: %s, want %s", c.field, got, c.want)
		}
	}
}

func TestPositionsOutliveTheMessages(t *testing.T) {
	at := Location{"$G", "SOURCING"}
	files := recorded(t, "2.15").files
	whole, err := Open(files, at)
	check(t, err)

	maps.DeleteFunc(files, func(name string, _ *fstest.MapFile) bool { return strings.Contains(name, "/msgs/") })
	emptied, err := Open(files, at)
	check(t, err)
	if got, want := emptied.State.SourceSeqs, whole.State.SourceSeqs; len(got) != 1 || !maps.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestRedeliveredMessagesAreOrdered(t *testing.T) {
	for _, c := range [][2][]uint64{{{2, 5, 9}, {2, 5, 9}}, {{9, 4, 5}, {3, 4, 5}}, {{0, 0, 0}, {1, 2, 3}}, {{3, 20, 20}, {3, 8, 9}}} {
		p := consumer.Progress{Delivered: consumer.Position{Consumer: 9}}
		for _, seq := range c[0] {
			p.Pending = append(p.Pending, consumer.Outstanding{ConsumerSeq: seq})
		}

		OrderDeliveries(&p)
		if !slices.EqualFunc(p.Pending, c[1], func(o consumer.Outstanding, seq uint64) bool { return o.ConsumerSeq == seq }) {
			t.Errorf("%v became %v", c[0], p.Pending)
		}
	}
}

// FuzzRecords gets past the checksums: each byte is a record with its flags, or begins a block.
func FuzzRecords(f *testing.F) {
	f.Add([]byte{1, 2, 3, 0xff, 0x43, 3, 0x84, 0xff, 2, 9})
	f.Fuzz(func(t *testing.T, script []byte) {
		files := contents{}
		for i, block := range bytes.Split(script, []byte{0xff}) {
			name := blockName(uint64(i + 1))
			for _, b := range block {
				files[name] = appendRecord(files[name], i+1, uint64(b>>6)<<62|uint64(b&15), "")
			}
		}

		s, err := Open(directoryOf(files), testLocation)
		check(t, err)
		messages(t, s)
	})
}
