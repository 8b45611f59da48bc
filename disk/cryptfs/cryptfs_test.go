package cryptfs

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"weir/disk/memfs"
	"weir/disk/record"
	"weir/disk/vfs"
	"weir/disk/vfs/vfstest"
	_ "weir/spec/testseed"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newFS(base vfs.FS, c Cipher, seed byte) *FS {
	keys := &Keyring{Cipher: c}
	keys.AddKey(record.Seed{1})
	return New(base, keys, record.Seed{seed})
}

func TestIsAFileSystem(t *testing.T) {
	for _, c := range []Cipher{ChaCha, AES} {
		if err := vfstest.Run(newFS(memfs.New(memfs.Options{}), c, 0)); err != nil {
			t.Errorf("%v: %v", c, err)
		}
	}
}

func TestSizes(t *testing.T) {
	for size := range int64(3 * pageBytes) {
		if got := contentSize(storedSize(size)); got != size || contentSize(size+1) < contentSize(size) {
			t.Fatalf("size %d reads back as %d, or sizes are not monotonic there", size, got)
		}
	}
}

func TestBehavesLikeAPlainFileAndRepeatsNoNonce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		base := memfs.New(memfs.Options{})
		fs := newFS(base, AES, 0)
		plain, f := must(base.Create("plain")), must(fs.Create("f"))
		cells := map[string]string{} // by label and nonce
		for step := range byte(30) {
			off, n := rapid.Int64Range(0, 9000).Draw(t, "offset"), rapid.IntRange(1, 5000).Draw(t, "length")
			switch rapid.IntRange(0, 5).Draw(t, "operation") {
			case 0:
				must(0, errors.Join(plain.Truncate(off), f.Truncate(off)))
			case 1:
				fs = newFS(base, Cipher(step%2), step+1)
				fallthrough
			case 2:
				f = must(fs.Open("f"))
			default:
				data := bytes.Repeat([]byte{step, 1, 2, 3, 4, 5, 6}, n)[:n]
				must(plain.WriteAt(data, off))
				must(f.WriteAt(data, off))
			}
			want, got := make([]byte, n), make([]byte, n)
			wantN, wantErr := plain.ReadAt(want, off/2)
			if gotN, err := f.ReadAt(got, off/2); gotN != wantN || !errors.Is(err, wantErr) || !bytes.Equal(got, want) {
				t.Fatalf("read %d bytes (%v), want %d (%v), or they differ", gotN, err, wantN, wantErr)
			}
			if !bytes.Equal(must(vfs.ReadFile(fs, "f")), must(vfs.ReadFile(base, "plain"))) {
				t.Fatal("the contents differ")
			}
			for rest := string(must(vfs.ReadFile(base, "f"))); len(rest) >= CellBytes; rest = rest[CellBytes:] {
				if old, ok := cells[rest[:headBytes]]; ok && old != rest[:CellBytes] {
					t.Fatal("two cells have the same key and nonce")
				}
				cells[rest[:headBytes]] = rest[:CellBytes]
			}
		}
	})
}

func TestModifiedOrMovedCellReadsAsZeros(t *testing.T) {
	base := memfs.New(memfs.Options{})
	fs, content := newFS(base, ChaCha, 0), bytes.Repeat([]byte{7}, 2*contentBytes)
	must(must(fs.Create("f")).WriteAt(content, 0))
	stored := must(vfs.ReadFile(base, "f"))
	clear(content[:contentBytes])
	replacements := [][]byte{stored[CellBytes : 2*CellBytes]}
	for i := range CellBytes {
		cell := slices.Clone(stored[:CellBytes])
		cell[i] ^= 1
		replacements = append(replacements, cell)
	}
	for i, cell := range replacements {
		must(must(base.Open("f")).WriteAt(cell, 0))
		if !bytes.Equal(must(vfs.ReadFile(fs, "f")), content) {
			t.Fatalf("replacement %d was accepted, or affected the next cell", i)
		}
	}
}

func TestEncryptIsIdempotent(t *testing.T) {
	base := memfs.New(memfs.Options{})
	fs, content := newFS(base, AES, 0), bytes.Repeat([]byte("a long secret"), chunkBytes/5)
	plain := must(base.Create("f"))
	must(plain.WriteAt(content, 0))
	must(0, errors.Join(plain.Close(), fs.Encrypt("f"), fs.Encrypt("f")))
	if !bytes.Equal(must(vfs.ReadFile(fs, "f")), content) || bytes.Contains(must(vfs.ReadFile(base, "f")), []byte("secret")) {
		t.Fatal("the contents changed, or are readable without the key")
	}
	must(must(fs.Open("f")).WriteAt(content, 5))
	if !bytes.Equal(must(vfs.ReadFile(fs, "f"))[5:], content) {
		t.Error("an unaligned write of several chunks reads back differently")
	}
}

func TestKeyringDistinguishesDamageFromAWrongKey(t *testing.T) {
	sealed := must(newFS(nil, AES, 0).keys.Seal("right", 1, record.Seed{2}))
	if _, err := OpenKeyring(sealed, "wrong"); !errors.Is(err, ErrWrongKey) {
		t.Errorf("wrong key: %v", err)
	}
	for i := range sealed {
		flipped := slices.Clone(sealed)
		flipped[i] ^= 0x80
		for _, damaged := range [][]byte{flipped, sealed[:i]} {
			if _, err := OpenKeyring(damaged, "right"); !errors.Is(err, record.ErrCorrupt) {
				t.Errorf("damage at %d: %v", i, err)
			}
		}
	}
}

func TestAllocateAndPunchLeaveOtherBytesAlone(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		fs := newFS(memfs.New(memfs.Options{}), AES, 1)
		f := must(fs.Create("f"))
		kept := rapid.IntRange(0, 9000).Draw(t, "kept")
		must(f.WriteAt(bytes.Repeat([]byte{1}, kept+100), 0))
		size := kept + rapid.IntRange(1, 9000).Draw(t, "more")
		off := rapid.IntRange(0, size).Draw(t, "off")
		end := rapid.IntRange(off, size).Draw(t, "end")
		if err := errors.Join(f.Truncate(int64(kept)), vfs.Allocate(f, int64(size)), vfs.Punch(f, int64(off), int64(end-off))); err != nil {
			t.Fatal(err)
		}
		want := append(bytes.Repeat([]byte{1}, kept), make([]byte, size-kept)...)
		got := must(vfs.ReadFile(fs, "f"))
		if len(got) != size || !bytes.Equal(got[:off], want[:off]) || !bytes.Equal(got[end:], want[end:]) {
			t.Fatalf("a file of %d bytes reads otherwise", len(got))
		}
	})
}

// lostOnDevice is a file that only the cache still has.
type lostOnDevice struct{ vfs.File }

func (lostOnDevice) ReadDeviceAt([]byte, int64) (int, error) { return 0, vfs.ErrIO }

func TestReadsFromTheDevicePassThrough(t *testing.T) {
	base := memfs.New(memfs.Options{})
	f := must(newFS(base, AES, 0).wrap(lostOnDevice{must(base.Create("f"))}, nil))
	must(f.WriteAt([]byte("x"), 0))

	must(f.ReadAt(make([]byte, 1), 0))
	if _, err := vfs.FromDevice(f).ReadAt(make([]byte, 1), 0); !errors.Is(err, vfs.ErrIO) {
		t.Errorf("got %v, want the error of the device", err)
	}
}

// hintedFile records the range of the last StartWriteback.
type hintedFile struct {
	vfs.File
	from, to int64
}

func (f *hintedFile) StartWriteback(off, size int64) { f.from, f.to = off, off+size }

func TestWritebackCoversTheCellsOfItsRange(t *testing.T) {
	stored := &hintedFile{}
	vfs.StartWriteback(&file{File: stored}, 2*pageBytes, 3*pageBytes)

	const storedPage = cellsPerPage * CellBytes
	if stored.from != 2*storedPage || stored.to != 5*storedPage {
		t.Errorf("the bytes [%d, %d) are written back, want [%d, %d)", stored.from, stored.to, 2*storedPage, 5*storedPage)
	}
}

// evictionFS records where the last eviction from any of its files has begun.
type evictionFS struct {
	vfs.FS
	from int64
}

type evictionFile struct {
	vfs.File
	fs *evictionFS
}

func (e *evictionFS) Open(name string) (vfs.File, error) {
	f, err := e.FS.Open(name)
	return evictionFile{f, e}, err
}

func (f evictionFile) Evict(from, _ int64) { f.fs.from = from }

// Linux keeps a unit of its cache that an eviction covers only in part, and the cells shift the contents against those units.
func TestConfirmEvictsTheCacheUnitInWhichTheFileContinues(t *testing.T) {
	const unitBytes = 2 << 20

	stored := &evictionFS{FS: memfs.New(memfs.Options{})}
	fs := newFS(stored, AES, 0)
	must(must(fs.Create("f")).WriteAt(make([]byte, 2*unitBytes), 0))

	for end := int64(0); end <= 2*unitBytes; end += unitBytes / 8 {
		must(vfs.Confirm(fs, "f", "copy", end, end))
		if unit := cellAt(end) * CellBytes / unitBytes * unitBytes; stored.from > unit {
			t.Errorf("offset %d is cached in the unit at %d, but the eviction begins at %d", end, unit, stored.from)
		}
	}
}
