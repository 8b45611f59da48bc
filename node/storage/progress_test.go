package storage

import (
	"errors"
	"fmt"
	"testing"

	"weir/disk/memfs"
	"weir/node/event"
)

type advances int

func (a *advances) Advance(event.DiskQueue) { *a++ }

func TestDropReportsProgressForEachFile(t *testing.T) {
	const files = 50
	var count advances
	disk := memfs.New(memfs.Options{SectorBytes: 4096})
	s, _, err := Open(disk, "data", Options{Progress: &count})
	if err != nil {
		t.Fatal(err)
	}

	dir := "data/" + GroupDir(7) + "/" + blocksDir
	err = disk.MkdirAll(dir)
	for i := range files {
		err = errors.Join(err, replaceFile(disk, fmt.Sprint(dir, "/", i), nil))
	}
	if err != nil {
		t.Fatal(err)
	}

	count = 0
	done := s.Do([]event.Op{{Kind: event.Drop, Group: 7, Reap: true}}, nil)
	if done[0].Err != nil || count < files {
		t.Errorf("got %d reports and error %v, want at least %d and none", count, done[0].Err, files)
	}
}
