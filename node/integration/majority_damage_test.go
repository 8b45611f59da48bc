package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/node/storage"
	"weir/spec/gate"
	"weir/spec/ident"
)

// damagedGroups returns the groups that are found damaged when a server starts on a copy of the disk.
func damagedGroups(t *testing.T, disk *memfs.FS) (damaged []ident.Group) {
	t.Helper()
	_, groups, err := storage.Open(disk.Crash(memfs.KeepAll, 0), "data", storage.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for i := range groups {
		if groups[i].Damage != nil {
			damaged = append(damaged, groups[i].ID)
		}
	}
	return damaged
}

// damageLog corrupts the log at a position that damages only the given group.
func damageLog(t *testing.T, disk *memfs.FS, group ident.Group) {
	t.Helper()
	for _, name := range disk.Files("data/wal") {
		for off := int64(64); strings.HasSuffix(name, ".seg") && off < disk.Size(name); off += 64 {
			image := disk.Crash(memfs.KeepAll, 0)
			if image.Damage(name, memfs.RotBit, off) != nil {
				continue
			}
			if found := damagedGroups(t, image); len(found) == 1 && found[0] == group {
				if err := disk.Damage(name, memfs.RotBit, off); err != nil {
					t.Fatal(err)
				}
				return
			}
		}
	}
	t.Fatalf("no place of the log costs group %d alone", group)
}

// TestDamagedReplicasOfAMajorityKeepWhatTheyHave damages the logs of two of three replicas. Neither discards its remaining data for a new
// replica, which could never become a member. A single damaged replica does.
func TestDamagedReplicasOfAMajorityKeepWhatTheyHave(t *testing.T) {
	gate.Only(t, "runs servers for many steps")

	const group = 16
	for _, victims := range [][]int{{0}, {0, 1}, {1, 2}, {0, 1, 2}} {
		c := newCluster(t, 3)
		c.create("S", 3)
		for i := range 20 {
			if got := c.request(0, "S", fmt.Sprint(i)); !strings.Contains(got, `"seq"`) {
				t.Fatal(got)
			}
		}
		c.run(20)
		for _, i := range victims {
			c.kill(i)
			damageLog(t, c.rigs[i].disk, group)
			c.rigs[i].forgetRequestConn()
		}
		for _, i := range victims {
			c.restart(i)
		}
		c.run(300)
		alone := len(victims) == 1
		for _, i := range victims {
			if kept := len(damagedGroups(t, c.rigs[i].disk)) == 1; kept == alone {
				t.Errorf("with damage on servers %v, server %d keeps what is left: %v", victims, i, kept)
			}
		}
		if got := c.request(2, "$JS.API.STREAM.INFO.S", ""); alone != strings.Contains(got, `"messages":20,`) {
			t.Errorf("with damage on servers %v: %s", victims, got)
		}
	}
}
