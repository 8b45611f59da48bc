package crash

import (
	"archive/tar"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path"
	"strconv"
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/disk/wal"
	"weir/node/storage"
	"weir/spec/gate"
	"weir/spec/ident"
)

// oldDisks reads the disks in testdata/version1.tar.gz: what workloads left that ran on the storage of version 1, after an orderly end
// or a power loss, each with the ledger of what had been acknowledged.
func oldDisks(t *testing.T) (map[uint64]*memfs.FS, map[uint64]*ledger) {
	file, err := os.Open("testdata/version1.tar.gz")
	must(t, err)
	defer file.Close()
	unzipped, err := gzip.NewReader(file)
	must(t, err)
	disks, ledgers := map[uint64]*memfs.FS{}, map[uint64]*ledger{}
	for r := tar.NewReader(unzipped); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return disks, ledgers
		}
		must(t, err)
		data, err := io.ReadAll(r)
		must(t, err)
		first, name, _ := strings.Cut(h.Name, "/")
		number, err := strconv.ParseUint(first, 10, 64)
		must(t, err)
		if name == "ledger" {
			var groups []struct {
				ID                  ident.Group
				Last, Term, Pending uint64
				Dropping, Dropped   bool
			}
			must(t, json.Unmarshal(data, &groups))
			l := &ledger{seed: memfs.Hash(number, "crash")}
			for _, g := range groups {
				l.groups = append(l.groups, acknowledged{g.ID, g.Last, g.Term, g.Pending, g.Dropping, g.Dropped})
			}
			disks[number], ledgers[number] = memfs.New(memfs.Options{Seed: number}), l
			continue
		}
		must(t, vfs.MakeDir(disks[number], path.Dir(name)))
		f, err := disks[number].Create(name)
		must(t, err)
		_, err = f.WriteAt(data, 0)
		must(t, errors.Join(err, f.Sync(), f.Close(), disks[number].SyncDir(path.Dir(name))))
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestDataOfVersion1IsReadAndMovesOn starts on disks of version 1, runs on, with crashes on the way, and looks for what is left of
// version 1 in the end.
func TestDataOfVersion1IsReadAndMovesOn(t *testing.T) {
	gate.Only(t, "recovers many disks")

	options := storage.Options{Log: wal.Options{SegmentBytes: segmentBytes, LiveSegmentsMax: 4}}
	disks, ledgers := oldDisks(t)
	for number, fs := range disks {
		l := ledgers[number]
		for key := range uint64(4) {
			e := enumerator{number: number, options: options, report: &Report{}, failuresMax: 1, seen: map[uint64]bool{}}
			if err := e.recover(fs.Crash(memfs.KeepAll, key), l.clone(), memfs.Hash(number, "old", key), true); err != nil {
				t.Errorf("disk %d, key %d: %v", number, key, err)
			}
		}
		n, damaged, err := start(fs, l.seed, number, options)
		must(t, err)
		must(t, l.verify(n, damaged, false))
		l.adopt(n, damaged)
		s := script{node: n, ledger: l, key: number, steps: 150, nextID: l.newest()}
		must(t, s.run())
		for _, g := range n.groups {
			must(t, n.save(g))
		}
		must(t, errors.Join(l.verify(n, nil, false), n.storage.Close()))
		for _, name := range fs.Files("data") {
			data, err := vfs.ReadFile(fs, name)
			must(t, err)
			framed := strings.HasSuffix(name, ".seg") || strings.HasSuffix(name, ".ckpt") && !strings.Contains(name, "/dropped/")
			unused := len(strings.Trim(string(data), "\x00")) == 0
			if framed && !unused && !strings.HasPrefix(string(data), "WEIRrec2") {
				t.Errorf("disk %d: %s is still of version 1", number, name)
			}
		}
	}
	if len(disks) < 6 {
		t.Errorf("%d disks", len(disks))
	}
}
