package storage

import (
	"path"
	"slices"
	"testing"

	"weir/disk/memfs"
	"weir/disk/vfs"
)

// TestSetAsideThatWasCutOffIsRepeated cuts the power at every call. The next start is the old server, which tries again, or a new one.
func TestSetAsideThatWasCutOffIsRepeated(t *testing.T) {
	const before, after = 6, 7
	used := memfs.New(memfs.Options{})
	s, _, err := Open(used, "data", Options{NewServer: before})
	must(t, err)
	must(t, s.Close())
	for _, strategy := range memfs.Strategies() {
		for call, done := uint64(1), false; !done; call++ {
			fs := used.Crash(memfs.KeepAll, call)
			fs.StopAfter(call)
			aside, err := SetAside(fs, "data")
			done = err == nil
			fs = fs.Crash(strategy, call)
			s, _, err := Open(fs, "data", Options{NewServer: after})
			if err == nil && s.Server() == before && !done {
				must(t, s.Close())
				aside, err = SetAside(fs, "data")
				must(t, err)
				s, _, err = Open(fs, "data", Options{NewServer: after})
			}
			if err != nil || s.Server() != after {
				t.Fatalf("%v at call %d: no new server: %v", strategy, call, err)
			}
			if aside == "" {
				continue
			}
			if _, err := vfs.ReadFile(fs, path.Join(aside, IdentityFile)); err != nil {
				t.Fatalf("%v at call %d: %v", strategy, call, err)
			}
		}
	}
}

// TestSetAsideLeavesWhatIsNotTheServersData covers the accounts of a resolver, and an operator's files in a store_dir named jetstream.
func TestSetAsideLeavesWhatIsNotTheServersData(t *testing.T) {
	c := newCopy(t, 1)
	c.store(10)
	must(t, c.save())
	must(t, c.s.Close())
	others := []string{"accounts", "jwt", "keystore"}
	for _, name := range others {
		must(t, c.fs.MkdirAll("data/"+name))
	}
	aside, err := SetAside(c.fs, "data")
	must(t, err)
	left, err := c.fs.List("data")
	must(t, err)
	left = slices.DeleteFunc(left, func(name string) bool { return name == LockFile || "data/"+name == aside })
	if !slices.Equal(left, others) {
		t.Errorf("the data directory still has %v, want %v", left, others)
	}
}
