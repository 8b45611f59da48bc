package salvage

import (
	"compress/gzip"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"weir/cmd/internal/datadir"
	"weir/disk/memfs"
	"weir/disk/msgstore"
	"weir/disk/wal"
	"weir/model/archive"
	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/spec/gate"
	"weir/spec/ident"
	_ "weir/spec/testseed"
)

const releases = "../../../node/integration/testdata/releases/"

// recording has the directories that a release has written, and what its clients saw last.
type recording struct {
	Key   string
	Disks []map[string]struct {
		Size int64
		Data []byte // without the zeros at the end
	}
	Seen []struct{ Subject, Response string }
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func load(name string) (r recording) {
	f := must(os.Open(name))
	defer f.Close()
	check(json.NewDecoder(must(gzip.NewReader(f))).Decode(&r))
	return r
}

// disk returns the directory of the first server, without the files whose names contain one of lost.
func (r *recording) disk(lost ...string) *memfs.FS {
	fs := memfs.New(memfs.Options{})
	for name, file := range r.Disks[0] {
		if slices.ContainsFunc(lost, func(part string) bool { return strings.Contains(name, part) }) {
			continue
		}
		check(fs.MkdirAll(path.Dir(name)))
		f := must(fs.Create(name))
		must(f.WriteAt(file.Data, 0))
		check(f.Truncate(min(file.Size, int64(len(file.Data))/4096*4096+64<<10)))
		check(f.Sync())
		check(f.Close())
	}
	return fs
}

// lastAppend returns the newest segment of the log, and the offset at which its last append begins.
func (r *recording) lastAppend() (name string, offset int64) {
	scan := func(fs *memfs.FS) wal.SegmentInfo {
		dir := datadir.Dir{Files: fs}
		segments := must(wal.Scan(must(dir.Decrypted(r.Key)), "wal", nil)).Segments
		return segments[len(segments)-1]
	}
	whole := scan(r.disk())
	name = fmt.Sprintf("wal/%016x.seg", whole.ID)
	size := len(r.Disks[0][name].Data)

	scanPrefix := func(kept int) wal.SegmentInfo {
		fs := r.disk("wal/mark")
		f := must(fs.Open(name))
		must(f.WriteAt(make([]byte, size-kept), int64(kept)))
		check(f.Close())
		return scan(fs)
	}
	needed := sort.Search(size, func(kept int) bool { return scanPrefix(kept).Appends == whole.Appends })
	return name, scanPrefix(needed - 1).End
}

type result struct {
	*Stream
	messages map[uint64]archive.Message
	logEnd   uint64
}

// salvageAll returns the streams of a directory by group.
func salvageAll(fs *memfs.FS, key string) map[uint64]result {
	d := must(Open(datadir.Dir{Files: fs}, key))
	all := map[uint64]result{}
	for _, f := range must(d.Streams()) {
		r := result{must(d.Salvage(f)), map[uint64]archive.Message{}, d.ends[f.Group]}
		check(r.Messages(func(m *archive.Message) error {
			r.messages[m.Seq] = *m
			return nil
		}))
		all[uint64(f.Group)] = r
	}
	return all
}

func text(m archive.Message) string {
	return fmt.Sprintf("%d %s %s %s", m.Time, m.Subject, m.Header, m.Payload)
}

func covers(ranges []Range, seq uint64) bool {
	return slices.ContainsFunc(ranges, func(r Range) bool { return r.First <= seq && seq <= r.Last })
}

func TestIntactDirectoriesOfAllReleasesGiveWhatClientsSaw(t *testing.T) {
	for _, name := range must(filepath.Glob(releases + "*servers1*")) {
		r := load(name)
		want, got := map[string]string{}, map[string]string{}
		for _, seen := range r.Seen {
			var response struct {
				Message struct {
					Seq     uint64
					Subject string
					Data    []byte
				}
			}
			check(json.Unmarshal([]byte(seen.Response), &response))
			if m := response.Message; m.Seq != 0 {
				want[fmt.Sprint(seen.Subject, " ", m.Seq)] = m.Subject + " " + string(m.Data)
			}
		}

		for _, s := range salvageAll(r.disk(), r.Key) {
			if !s.Complete() {
				t.Errorf("%s: stream %s is not complete: %v, gaps %v", name, s.Config.Name, s.Notes, s.Gaps)
			}
			if len(s.State.MQTT) > 0 {
				continue // the recorded clients did not read this stream
			}
			for seq, m := range s.messages {
				got[fmt.Sprint("STREAM.MSG.GET.", s.Config.Name, " ", seq)] = string(m.Subject) + " " + string(m.Payload)
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-clients +salvage):\n%.1500s", name, diff)
		}
	}
}

// payloads returns every payload in the log and the blocks of an intact directory, with those of removed messages.
func payloads(r *recording) map[string]bool {
	d := must(Open(datadir.Dir{Files: r.disk()}, r.Key))
	all := map[string]bool{"": true} // delete markers
	for _, group := range must(d.groups()) {
		records := must(d.recordsOf(group))
		must(scanBlocks(d.fs, records, func(m *msgstore.Msg) bool {
			all[string(m.Payload)] = true
			return true
		}))
		for _, m := range must(d.Salvage(must(d.identify(group)))).logged {
			all[string(m.Payload)] = true // those of MQTT are only a part of their commands
		}
		for _, e := range records.log.Entries {
			batch, _ := command.Read(e.Data)
			for c := new(command.Command); e.Type == 0 && batch.Next(c); {
				all[string(c.Payload)] = true
			}
		}
	}
	return all
}

func TestRandomDamageInventsNothingAndHidesNoLoss(t *testing.T) {
	gate.Only(t, "salvages many directories")

	for _, name := range must(filepath.Glob(releases + "format[16]-servers1*")) {
		r := load(name)
		intact, published := salvageAll(r.disk(), r.Key), payloads(&r)
		files := slices.DeleteFunc(slices.Sorted(maps.Keys(r.Disks[0])), func(name string) bool {
			return !strings.Contains(name, "/") || len(r.Disks[0][name].Data) == 0
		})
		segment, lastAppend := r.lastAppend()
		killed := strings.Contains(name, "killed")

		t.Run(path.Base(name), rapid.MakeCheck(func(t *rapid.T) {
			lost := rapid.SliceOfN(rapid.SampledFrom(files), 0, 2).Draw(t, "lost")
			fs := r.disk(lost...)
			marked, torn := !killed && !slices.Contains(lost, "wal/mark"), false
			for _, name := range rapid.SliceOfN(rapid.SampledFrom(rapid.Permutation(files).Draw(t, "order")), 1, 8).Draw(t, "damaged") {
				at := rapid.Int64Range(0, 999).Draw(t, "per mille") * 617 % 1000 * int64(len(r.Disks[0][name].Data)) / 1000
				if !slices.Contains(lost, name) && at < fs.Size(name) {
					kind := memfs.Rot(rapid.IntRange(0, int(memfs.RotUnreadable)).Draw(t, "kind"))
					check(fs.Damage(name, kind, at))
					marked = marked && name != "wal/mark"
					if kind != memfs.RotBit {
						at |= sectorBytes - 1 // the last byte that is damaged
					}
					torn = torn || name == segment && at >= lastAppend && kind != memfs.RotUnreadable
				}
			}

			before := fs.Digest()
			for group, got := range salvageAll(fs, r.Key) {
				// Only the mark can prove that the last append was synced. Without that proof, wrong bytes there are just what a power
				// failure leaves of a write that nobody was told about, so nothing can show that the stream had a later state.
				if torn && !marked && got.logEnd < intact[group].logEnd {
					got.Exact = false
				}
				if want, ok := intact[group]; ok {
					judge(t, want, got, published)
				}
			}
			if fs.Digest() != before {
				t.Error("the directory has changed")
			}
		}))
	}
}

func judge(t *rapid.T, want, got result, published map[string]bool) {
	name := want.Config.Name
	for seq, m := range got.messages {
		original, live := want.messages[seq]
		if live && !covers(got.Renumbered, seq) {
			if text(m) != text(original) {
				t.Fatalf("%s: message %d is %.80q, want %.80q", name, seq, text(m), text(original))
			}
		} else if !published[string(m.Payload)] {
			t.Fatalf("%s: message %d was never published: %.80q", name, seq, text(m))
		} else if got.Exact {
			t.Fatalf("%s: message %d is back without a warning", name, seq)
		}
	}

	for seq := range want.messages {
		mayBeNewest := !got.Exact && seq > got.State.LastSeq
		if !got.Saved.Contains(seq) && !covers(got.Gaps, seq) && !mayBeNewest {
			t.Fatalf("%s: message %d is lost, and not in the gaps %v", name, seq, got.Gaps)
		}
	}
}

func TestAnUnreadableEndOfTheLogIsNotTakenForATornWrite(t *testing.T) {
	r := load(releases + "format1-servers1-killed-0.json.gz")
	segment, lastAppend := r.lastAppend()
	fs := r.disk()
	check(fs.Damage(segment, memfs.RotUnreadable, lastAppend))

	// The sector had the publish of message 60 and the removal of message 38.
	const group = 0x12
	if got := salvageAll(fs, r.Key)[group]; got.Complete() {
		t.Errorf("stream %s is called complete with the messages %v", got.Config.Name, rangesOf(&got.Saved))
	}
}

func TestBlocksAloneGiveTheirMessages(t *testing.T) {
	r := load(releases + "format6-servers1-stopped-0.json.gz")
	const group = 0x10
	got := salvageAll(r.disk("wal/", ".ckpt", "format"), r.Key)[group]

	// The later messages of this stream were only in the log.
	if want := []Range{{1, 20}}; !slices.Equal(got.Unlisted, want) || got.Config.Name != "SALVAGED_10" || got.Complete() {
		t.Errorf("stream %s has %v, want %v", got.Config.Name, got.Unlisted, want)
	}
}

func TestALogFromItsFirstEntryReplacesAllOtherFiles(t *testing.T) {
	r := load(releases + "format6-servers1-stopped-0.json.gz")
	for _, lost := range []string{"groups/", ".blk"} {
		got := salvageAll(r.disk(lost), r.Key)
		for group, want := range salvageAll(r.disk(), r.Key) {
			if !got[group].Complete() || len(got[group].messages) != len(want.messages) || !cmp.Equal(got[group].Consumers, want.Consumers) {
				t.Errorf("without %s, stream %s has %d of %d messages", lost, want.Config.Name, len(got[group].messages), len(want.messages))
			}
		}
	}
}

func TestOnlyExceededLimitsAreLifted(t *testing.T) {
	r := load(releases + "format6-servers1-stopped-0.json.gz")
	s := salvageAll(r.disk("wal/", ".ckpt", "format"), r.Key)[0x10]
	s.Config.MaxMsgs, s.Config.MaxBytes, s.Config.MaxMsgsPerSubject = 19, 1<<30, 1

	check(s.liftLimits())
	if c := s.Config; c.MaxMsgs != -1 || c.MaxBytes != 1<<30 || c.MaxMsgsPerSubject != 1 {
		t.Errorf("20 messages have the limits %d, %d and %d", c.MaxMsgs, c.MaxBytes, c.MaxMsgsPerSubject)
	}
}

func TestOnlyAStreamThatBelongsHereCountsAsLost(t *testing.T) {
	here, elsewhere := ident.Server(1), ident.Server(2)
	file, memory := &jsapi.StreamConfig{Storage: jsapi.FileStorage}, &jsapi.StreamConfig{Storage: jsapi.MemoryStorage}
	on := func(server ident.Server) []meta.Replica { return []meta.Replica{{Server: server}} }
	for _, c := range []struct {
		name   string
		owner  *ident.Server
		stream meta.Stream
		want   bool
	}{
		{name: "single server", owner: &here, stream: meta.Stream{Config: file}, want: true},
		{name: "memory of a single server", owner: &here, stream: meta.Stream{Config: memory}},
		{name: "memory in a cluster", owner: &here, stream: meta.Stream{Config: memory, Replicas: on(here)}, want: true},
		{name: "on another server", owner: &here, stream: meta.Stream{Config: file, Replicas: on(elsewhere)}},
		{name: "moving away", owner: &here, stream: meta.Stream{Config: file, Replicas: on(elsewhere), Former: on(here)}, want: true},
		{name: "identity lost", stream: meta.Stream{Config: file, Replicas: on(elsewhere)}, want: true},
	} {
		if got := (&Directory{server: c.owner}).ShouldHold(&c.stream); got != c.want {
			t.Errorf("%s: got %t", c.name, got)
		}
	}
}
