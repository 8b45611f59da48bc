package sysinfo

import (
	"os"
	"path/filepath"
	"testing"
)

func TestMemoryHighIsTheLowestOnTheWayToTheRoot(t *testing.T) {
	for name, test := range map[string]struct {
		cgroup, mountRoot string
		files             map[string]string
		want              uint64
		fails             bool
	}{
		"own":       {cgroup: "0::/a/b", mountRoot: "/", files: map[string]string{"a/b": "100", "a": "200"}, want: 100},
		"parent":    {cgroup: "0::/a/b", mountRoot: "/", files: map[string]string{"a/b": "max", "a": "200", "..": "1"}, want: 200},
		"container": {cgroup: "0::/", mountRoot: "/", files: map[string]string{".": "300"}, want: 300},
		"subtree":   {cgroup: "0::/a/b", mountRoot: "/a", files: map[string]string{"b": "400"}, want: 400},
		"elsewhere": {cgroup: "0::/other", mountRoot: "/a", files: map[string]string{".": "500"}},
		"version 1": {cgroup: "4:memory:/a", mountRoot: "/", files: map[string]string{"a": "600"}},
		"malformed": {cgroup: "0::/", mountRoot: "/", files: map[string]string{".": "much"}, fails: true},
	} {
		proc, mountPoint := t.TempDir(), filepath.Join(t.TempDir(), "cgroup")
		write := func(dir, file, line string) {
			if err := os.MkdirAll(dir, 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(dir, file), []byte(line+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		write(filepath.Join(proc, "7"), "cgroup", test.cgroup)
		write(filepath.Join(proc, "7"), "mountinfo", "46 36 0:42 "+test.mountRoot+" "+mountPoint+" rw,relatime - cgroup2 cgroup2 rw")
		for dir, high := range test.files {
			write(filepath.Join(mountPoint, dir), "memory.high", high)
		}

		if got, err := memoryHigh(proc, 7); got != test.want || (err != nil) != test.fails {
			t.Errorf("%s: memory.high is %d, want %d; error: %v", name, got, test.want, err)
		}
	}
}
