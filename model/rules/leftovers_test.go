package rules_test

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"weir/model/rules"
)

var (
	declaration = regexp.MustCompile(`(?m)^\t(\w+) +(?:Change|Version) = (\d+)`)
	mention     = regexp.MustCompile(`\brules\.([A-Z]\w*)`)
)

// readsEveryFormat is the one file outside the state machines that has to know the old versions, because it recognizes their directories.
const readsEveryFormat = "node/storage/format.go"

// settledNames returns the changes and versions that are in force between all servers that may meet.
func settledNames(t *testing.T) (names []string) {
	t.Helper()
	for _, file := range []string{"changes.go", "rules.go"} {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range declaration.FindAllStringSubmatch(string(source), -1) {
			if version, _ := strconv.Atoi(match[2]); version <= int(rules.Oldest) {
				names = append(names, match[1])
			}
		}
	}
	if !slices.Contains(names, "VersionInState") || !slices.Contains(names, "V1") {
		t.Fatalf("the declarations of package rules are not recognized: %v", names)
	}
	return names
}

// When a new version begins, rules.Oldest moves with it, and this test lists the branches that no server can take any more.
func TestOnlyStateMachinesNameChangesUpToTheOldestVersion(t *testing.T) {
	settled, module := settledNames(t), os.DirFS("../..")
	for _, top := range []string{"node", "disk", "transport", "model/readrules"} {
		err := fs.WalkDir(module, top, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") || name == readsEveryFormat {
				return err
			}
			source, err := fs.ReadFile(module, name)
			for i, line := range strings.Split(string(source), "\n") {
				for _, match := range mention.FindAllStringSubmatch(line, -1) {
					if slices.Contains(settled, match[1]) {
						t.Errorf("%s:%d names %s, but no server serves below version %d: delete the check and its old branch",
							name, i+1, match[0], rules.Oldest)
					}
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
