package natsstore

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/klauspost/compress/s2"

	"weir/model/archive"
)

// The recordings are made by cmd/internal/natsdata, which also compares all that clients see of them.
var releases = []string{"2.9", "2.10", "2.11", "2.12", "2.14", "2.15"}

const recordedKey = "secret"

type recording struct {
	files    fstest.MapFS
	Backups  map[string]struct{ Data []byte }
	BackedUp map[string]struct{ Messages map[uint64]string }
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func recorded(t testing.TB, release string) *recording {
	packed, err := zip.OpenReader("testdata/" + release + ".zip")
	check(t, err)
	defer packed.Close()

	r := &recording{files: fstest.MapFS{}}
	for _, file := range packed.File {
		if file.Mode().IsDir() {
			continue
		}
		data, err := fs.ReadFile(packed, file.Name)
		check(t, err)
		if name, ok := strings.CutPrefix(file.Name, "jetstream/"); ok {
			r.files[name] = &fstest.MapFile{Data: data}
		} else {
			check(t, json.Unmarshal(data, r))
		}
	}
	return r
}

// messages reads a stream through its archive, which must be valid, and describes the messages as the recordings do.
func messages(t testing.TB, s *Stream) map[uint64]string {
	t.Helper()
	data, err := io.ReadAll(s.Archive(1))
	check(t, err)
	var r archive.Reader
	r.Feed(data)

	all := map[uint64]string{}
	for more := true; more; {
		batch, err := r.Read()
		check(t, err)
		for _, m := range batch.Messages {
			all[m.Seq] = fmt.Sprintf("%s %d %x %x", m.Subject, m.Time, crc32.ChecksumIEEE(m.Header), crc32.ChecksumIEEE(m.Payload))
		}
		more = batch.More
	}
	check(t, r.Complete())
	if uint64(len(all)) != s.State.Msgs {
		t.Fatalf("%d messages, and the state has %d", len(all), s.State.Msgs)
	}
	return all
}

func openBytes(data []byte) (*Stream, error) {
	return OpenBackup(bytes.NewReader(data), int64(len(data)))
}

func compress(plain []byte) []byte { return archive.AppendFrames(archive.AppendFrameStart(nil), plain) }

func decompress(t testing.TB, data []byte) []byte {
	plain, err := io.ReadAll(s2.NewReader(bytes.NewReader(data)))
	check(t, err)
	return plain
}

func TestBackupsHoldWhatTheServerShowed(t *testing.T) {
	for _, release := range releases {
		r := recorded(t, release)
		for name, backup := range r.Backups {
			if _, known := IsBackup(backup.Data[:20]); known {
				t.Errorf("%s, %s: the format is known from half a frame", release, name)
			}
			old, known := IsBackup(backup.Data)
			if !known || old != (release != "2.15") {
				t.Fatalf("%s, %s: old %v, known %v", release, name, old, known)
			}
			if !old {
				continue
			}

			s, err := openBytes(backup.Data)
			check(t, err)
			if got, want := messages(t, s), r.BackedUp[name].Messages; !maps.Equal(got, want) || len(s.Damage) > 0 {
				t.Errorf("%s, %s: damage %v, messages\n%v, want\n%v", release, name, s.Damage, got, want)
			}
		}
	}
}

func TestBackupThatIsCutOffIsRefused(t *testing.T) {
	data := recorded(t, "2.10").Backups["QUEUE"].Data
	plain := decompress(t, data)
	cuts := [][]byte{nil, data[:len(data)/2], data[:len(data)-1]}
	for n := 0; n < len(plain); n += 512 { // also between two members
		cuts = append(cuts, compress(plain[:n]))
	}

	for i, cut := range cuts {
		if _, err := openBytes(cut); !errors.Is(err, archive.ErrMalformed) {
			t.Errorf("cut %d of %d: %v", i, len(cuts), err)
		}
	}
}

func TestEitherKeyOpensAndNoOther(t *testing.T) {
	at := Location{"$G", "BASE"}
	for _, release := range []string{"2.9", "2.10", "2.11"} {
		files := recorded(t, release).files
		for _, keys := range [][]string{nil, {"wrong", ""}} {
			if _, err := Open(files, at, keys...); !errors.Is(err, ErrKey) {
				t.Errorf("%s with %q: %v", release, keys, err)
			}
		}
		if s, err := Open(files, at, "new", recordedKey); err != nil || s.Err() != nil {
			t.Errorf("%s with the previous key: %v", release, err)
		}
	}
}

// After an orderly stop, a message that is lost by damage to its block or key is reported with its file and sequence.
func TestEveryLossIsReported(t *testing.T) {
	at := Location{"$G", "BASE"}
	for _, release := range []string{"2.9", "2.10", "2.11", "2.14", "2.15"} {
		files := recorded(t, release).files
		maps.DeleteFunc(files, func(name string, _ *fstest.MapFile) bool { return !strings.HasPrefix(name, at.Dir()) })
		s, err := Open(files, at, recordedKey)
		check(t, err)
		want := messages(t, s)

		names, _ := fs.Glob(files, at.Dir()+"/msgs/*.[bk]*")
		if len(want) == 0 || len(names) == 0 || len(s.Damage) > 0 {
			t.Fatalf("%s: %d messages in %v, damage %v", release, len(want), names, s.Damage)
		}
		for _, name := range names {
			for how, file := range damagedCopies(files[name].Data) {
				changed := maps.Clone(files)
				if changed[name] = file; file == nil {
					delete(changed, name)
				}
				s, err := Open(changed, at, recordedKey)
				check(t, err)

				if seq := unreported(s, strings.TrimSuffix(name, path.Ext(name))+".blk", messages(t, s), want); seq != 0 {
					t.Errorf("%s, %s %s: message %d is affected, but the damage is %#v", release, name, how, seq, s.Damage)
				}
			}
		}
	}
}

func damagedCopies(data []byte) map[string]*fstest.MapFile {
	copies := map[string]*fstest.MapFile{"removed": nil}
	for _, at := range []int{0, 1, 2, 5, 12, len(data) / 3, len(data) / 2, len(data) - 9, len(data) - 1} {
		flipped := slices.Clone(data)
		flipped[at] ^= 0x10
		copies[fmt.Sprint("flipped at ", at)] = &fstest.MapFile{Data: flipped}
		copies[fmt.Sprint("cut at ", at)] = &fstest.MapFile{Data: data[:at]}
	}
	return copies
}

// unreported returns a message that has changed, or is missing without being named as damage of the file.
func unreported(s *Stream, file string, got, want map[uint64]string) uint64 {
	for seq := range want {
		named := slices.ContainsFunc(s.Damage, func(d Damage) bool {
			encloses := d.First > 0 && d.First <= seq && (seq <= d.Last || d.Last == 0)
			return encloses && !d.Torn && d.File == file
		})
		if got[seq] != want[seq] && (got[seq] != "" || !named) {
			return seq
		}
	}
	return 0
}

// FuzzBackup replaces one file of a backup. Whatever opens must yield a valid archive.
func FuzzBackup(f *testing.F) {
	names := []string{configFile, "msgs/1.idx", "msgs/1.blk", "msgs/2.blk", "msgs/index.db", sourcesFile, "obs/c0/meta.inf", "obs/c0/o.dat"}
	var bases []map[string][]byte
	for i, release := range releases[:5] {
		members := untar(f, decompress(f, recorded(f, release).Backups["ROLLUP"].Data))
		bases = append(bases, members)
		for j, name := range names {
			f.Add(uint8(i), uint8(j), members[name])
		}
	}

	f.Fuzz(func(t *testing.T, base, file uint8, content []byte) {
		members := maps.Clone(bases[int(base)%len(bases)])
		members[names[int(file)%len(names)]] = content
		if s, err := openBytes(pack(t, members, names...)); err == nil {
			messages(t, s)
		}
	})
}

// FuzzDirectory replaces one file of an encrypted and compressed stream.
func FuzzDirectory(f *testing.F) {
	at := Location{"$G", "QUEUE"}
	files := recorded(f, "2.10").files
	maps.DeleteFunc(files, func(name string, _ *fstest.MapFile) bool { return !strings.HasPrefix(name, at.Dir()) })
	names := slices.Sorted(maps.Keys(files))
	for i, name := range names {
		f.Add(uint8(i), files[name].Data)
	}

	f.Fuzz(func(t *testing.T, file uint8, content []byte) {
		changed := maps.Clone(files)
		changed[names[int(file)%len(names)]] = &fstest.MapFile{Data: content}
		if s, err := Open(changed, at, recordedKey); err == nil {
			messages(t, s)
		}
	})
}
