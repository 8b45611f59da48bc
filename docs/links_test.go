package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

var (
	// link finds the file that a Markdown link leads to, unless it is on the web.
	link = regexp.MustCompile(`\]\(([^):#]+)[#)]`)
	// sourcePath finds a file or directory of the module in backquotes.
	sourcePath = regexp.MustCompile("`((?:cmd|disk|docs|linearizability|model|node|sim|spec|transport)/[a-z0-9_/-]+(?:\\.(?:go|md|txt))?)`")
)

func TestLinksAndPathsInDocumentsExist(t *testing.T) {
	for _, pattern := range []string{"../*.md", "*.md", "internals/*.md", "../sim/explorer/*.md"} {
		files, err := filepath.Glob(pattern)
		if err != nil || len(files) == 0 {
			t.Fatalf("no documents match %s: %v", pattern, err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			checkTargets(t, file, filepath.Dir(file), link.FindAllSubmatch(text, -1))
			checkTargets(t, file, "..", sourcePath.FindAllSubmatch(text, -1))
		}
	}
}

func checkTargets(t *testing.T, file, base string, matches [][][]byte) {
	t.Helper()
	for _, match := range matches {
		if _, err := os.Stat(filepath.Join(base, string(match[1]))); err != nil {
			t.Errorf("%s names %s, which does not exist", file, match[1])
		}
	}
}
