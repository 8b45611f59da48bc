package storage

import (
	"slices"
	"testing"

	"weir/disk/memfs"
)

func TestStrayFilesInTheQuarantineDoNotPreventTheStart(t *testing.T) {
	fs := memfs.New(memfs.Options{})
	s, _ := open(t, fs)
	must(t, s.Close())
	must(t, fs.MkdirAll("data/dropped/1f-1/msgs"))
	for _, name := range []string{".DS_Store", "1f-1/msgs/block", "1f-1/stray", "bad", "notes.txt"} {
		f, err := fs.Create("data/dropped/" + name)
		must(t, err)
		must(t, f.Close())
	}
	s, _ = open(t, fs)
	must(t, s.Close())
	if left, err := fs.List("data/dropped"); err != nil || !slices.Equal(left, []string{".DS_Store", "notes.txt"}) {
		t.Errorf("%q are left, %v", left, err)
	}
}

func TestAForeignFolderInADeletedGroupIsReportedAndLeft(t *testing.T) {
	fs := memfs.New(memfs.Options{})
	s, _ := open(t, fs)
	must(t, s.Close())
	must(t, fs.MkdirAll("data/dropped/1f/msgs/@index"))
	must(t, fs.MkdirAll("data/dropped/20/msgs"))
	for _, name := range []string{"1f/msgs/@index/file", "1f/msgs/block", "20/msgs/block"} {
		f, err := fs.Create("data/dropped/" + name)
		must(t, err)
		must(t, f.Close())
	}

	s, _ = open(t, fs)
	must(t, s.Close())
	if left := fs.Files("data/dropped"); len(left) != 1 || len(s.Undeleted()) != 1 {
		t.Errorf("want only the foreign file left, and one report; got %v and %v", left, s.Undeleted())
	}
}
