package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"weir/cmd/internal/overlay"
	"weir/cmd/internal/typecheck"
	"weir/spec/census"
	"weir/spec/gate"
)

const exampleFile = "disk/wal/log.go"

// searchText searches a file with the given declarations.
func searchText(t *testing.T, name, declarations string) *search {
	t.Helper()
	s, err := searchFile(fstest.MapFS{name: {Data: []byte("package main\n" + declarations)}}, name)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// expect compares conditions with their descriptions.
func expect(t *testing.T, conditions []condition, want ...string) {
	t.Helper()
	var got []string
	for _, c := range conditions {
		got = append(got, fmt.Sprintf("%s: %s is %t #%d", c.function, c.text, c.firesWhen, c.ordinal))
	}
	if !slices.Equal(got, want) {
		t.Errorf("the conditions are\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestWhatCountsAsACondition(t *testing.T) {
	s := searchText(t, exampleFile, `
func (l *Log) Append() bool {
	const always = true && true
	assert.That(a || b)
	if a { panic("no") }
	if err != nil || l.Buggify.Now("site", 5) { return false }
	if a || (b && c) { l.n++ }
	switch { case a: }
	switch n { case one: }
	return d && !(e || f)
}
func (l *Log) String() string { if a { return "" } }`)
	expect(t, s.found, "Log.Append: a is true #1", "Log.Append: b is false #1", "Log.Append: c is false #1", "Log.Append: a is true #2",
		"Log.Append: d is false #1", "Log.Append: !(e || f) is false #1", "Log.Append: e is true #1", "Log.Append: f is true #1")
}

func TestOnlyRejectionsAndOlderVersionsAreCountedApart(t *testing.T) {
	for statement, want := range map[string][]class{
		`if !m.Version().Has(rules.X) || full { return }`:                   {olderVersion, ordinary},
		`if fw.speaks(to, rules.X) && full { return }`:                      {olderVersion, ordinary},
		`if v.Has(rules.X) { return }`:                                      {ordinary},
		`if !v.Has(rules.X) && full { return }`:                             {ordinary, ordinary},
		`if !set.Has(seq) { return }`:                                       {ordinary},
		`if short || long { r.Fail() }`:                                     {malformed, malformed},
		`if short && !last { r.Fail() }`:                                    {ordinary, ordinary},
		`if !(this || that) { r.Fail() }`:                                   {malformed, ordinary, ordinary},
		`switch { case short: return fmt.Errorf("%w", wire.ErrMalformed) }`: {malformed},
		`if short { return ErrCorrupt }`:                                    {ordinary},
		`if short { r.Fail(err) }`:                                          {ordinary},
		`if short { repair(); return ErrMalformed }`:                        {ordinary},
	} {
		var got []class
		for _, c := range searchText(t, exampleFile, "func f() {"+statement+"}").found {
			got = append(got, c.class)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s has the classes %v, want %v", statement, got, want)
		}
	}
}

func TestACountingBuildLogsExactlyTheConditionsThatFire(t *testing.T) {
	const name = "cmd/internal/unreached/example/main.go" // exists only in the overlay
	// A package may have a name that the package of the counters has too.
	s := searchText(t, name, `
type census struct{}
func main() {
	for n := range 4 {
		if n > 9 || n == 0 || n >= 0 && !(n == 2 || n == 7) { print(n) }
	}
}`)
	t.Chdir("../../..")
	dir := t.TempDir()
	build, program, log := overlay.Overlay(dir), filepath.Join(dir, "example.exe"), filepath.Join(dir, testLogFile)
	if err := build.Write(map[string]string{name: s.rewrite()}); err != nil {
		t.Fatal(err)
	}
	if err := build.Build("./"+filepath.Dir(name), program); err != nil {
		t.Fatal(err)
	}
	t.Setenv(census.LogVariable, log)
	if output, err := exec.Command(program).CombinedOutput(); string(output) != "013" || err != nil {
		t.Fatalf("the program printed %q with error %v, want 013", output, err)
	}

	left, err := withoutLogged(s.found, log)
	if err != nil {
		t.Fatal(err)
	}
	expect(t, left, "main: n > 9 is true #1", "main: n >= 0 is false #1", "main: n == 7 is true #1")
}

func TestTheCountingBuildOfTheCheckoutCompiles(t *testing.T) {
	gate.Only(t, "checks the types of the whole server")
	const root = "../../.."
	_, rewritten, err := survey(os.DirFS(root))
	if err != nil {
		t.Fatal(err)
	}
	build := typecheck.Build{Root: root, Packages: append(strings.Fields(testedPackages()), seedCommand), Tests: true, Overlay: rewritten}
	if err := build.Check(); err != nil {
		t.Error(err)
	}
}

func TestAMovedConditionIsNotNewButACopyIs(t *testing.T) {
	earlier := searchText(t, exampleFile, `
func (l *Log) get() {
	if _, ok := l.cache[k]; ok { return }
	if l.size > limit { return }
	if l.closed { return }
}
func (l *Log) drop() { if l.n == 0 { return } }
func removed() { if _, ok := old[k]; ok { return } }`).found
	current := slices.Concat(searchText(t, exampleFile, `
func (l *Log) get() {
	if _, ok := l.drafts[k]; ok { return }
	if _, ok := l.cache[k]; ok { return }
	if l.closed { return }
	if l.closed { return }
}`).found, searchText(t, "disk/wal/room.go", `
func (r *room) take() {
	if r.log.size > limit || r.closed { return }
	if _, ok := other[k]; ok { return }
}`).found, searchText(t, "node/storage/drop.go", `func (s *Store) Drop() { if s.n == 0 { return } }`).found)
	expect(t, added(earlier, current),
		"Log.get: ok is true #1", "Log.get: l.closed is true #2", "room.take: r.closed is true #1", "room.take: ok is true #1")
}

// A tree that is moved, or a function that is renamed, would otherwise change the shares in silence.
func TestTheScopeFitsTheCheckout(t *testing.T) {
	all, _, err := survey(os.DirFS("../../.."))
	if err != nil {
		t.Fatal(err)
	}
	ids, trees, classes := map[uint64]bool{}, map[string]bool{}, map[class]int{}
	for _, c := range all {
		ids[c.id()] = true
		trees[treeOf(c.file, countedTrees)] = true
		classes[c.class]++
	}
	if len(ids) != len(all) || len(trees) != len(countedTrees) || classes[malformed] == 0 || classes[olderVersion] == 0 {
		t.Errorf("%d conditions have %d IDs, the trees %v and the classes %v", len(all), len(ids), trees, classes)
	}
}
