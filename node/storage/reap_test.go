//go:build unix

package storage

import (
	"os"
	"path/filepath"
	"testing"

	"weir/disk/osfs"
)

func TestDeletingAGroupFollowsOnlyTheLinkToItsBlocks(t *testing.T) {
	for link, wantFiles := range map[string]int{blocksDir: 0, "notes": 1} {
		root, elsewhere := t.TempDir(), t.TempDir()
		must(t, os.WriteFile(filepath.Join(elsewhere, "file"), nil, 0o600))
		must(t, os.Mkdir(filepath.Join(root, "group"), 0o700))
		must(t, os.Symlink(elsewhere, filepath.Join(root, "group", link)))
		fs, err := osfs.New(root)
		must(t, err)

		_, err = reapTree(fs, "group", 10)
		must(t, err)

		files, err := os.ReadDir(elsewhere)
		must(t, err)
		if len(files) != wantFiles {
			t.Errorf("%d files are left behind the link %q, want %d", len(files), link, wantFiles)
		}
	}
}
