package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"weir/cmd/internal/typecheck"
	"weir/spec/gate"
)

const example = `package example

type queue struct {
	items []int
	limit int
	stats struct{ refused int }
}

func (q *queue) push(item int) bool {
	const always = 1 < 2
	if len(q.items) >= q.limit || item == 0 {
		q.stats.refused++
		return false
	}
	if item < 0 {
		panic("negative")
	}
	q.items = append(q.items, item)
	q.limit = max(q.limit, item)
	defer func() { q.limit-- }()
	switch {
	case item > 9 && always:
		return false
	}
	return true
}

func (q *queue) String() string {
	q.limit = 0
	return ""
}
`

func exampleSites(t *testing.T, negates bool) []site {
	t.Helper()
	sites, err := findSites("example.go", example, func() bool { return negates })
	if err != nil {
		t.Fatal(err)
	}
	return sites
}

func TestSitesLeaveOutConstantsAndBookkeeping(t *testing.T) {
	var got []string
	for _, s := range exampleSites(t, false) {
		got = append(got, fmt.Sprintf("%d %s %s", s.line, s.change, s.excerpt))
	}
	want := []string{
		"18 skip q.items = append(q.items, item)",
		"19 skip the assignment q.limit = max(q.limit, item)",
		"20 skip defer func() { q.limit-- }()",
		"11 take as false len(q.items) >= q.limit",
		"11 take as false item == 0",
		"11 move the boundary of len(q.items) >= q.limit",
		"20 skip q.limit--",
		"22 take as true item > 9",
		"22 take as true always",
		"22 move the boundary of item > 9",
	}
	if !slices.Equal(got, want) {
		t.Errorf("the sites are\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestNestedMutantsKeepTheirLines(t *testing.T) {
	for negates, line11 := range map[bool]string{
		false: "if (!mutant.On(3) && mutant.Evaluated(3, false, mutant.AtLeast(5, len(q.items) , q.limit))) || " +
			"(!mutant.On(4) && mutant.Evaluated(4, false, item == 0)) {",
		true: "if mutant.Negate(3, mutant.AtLeast(5, len(q.items) , q.limit)) || mutant.Negate(4, item == 0) {",
	} {
		text, err := rewrite("example.go", example, append(exampleSites(t, negates), site{file: "another.go"}))
		if err != nil {
			t.Fatal(err)
		}
		lines := strings.Split(text, "\n")
		if len(lines) != strings.Count(example, "\n")+1 || strings.TrimSpace(lines[10]) != line11 {
			t.Errorf("lines have moved, or line 11 is not %s:\n%s", line11, text)
		}
	}
}

// A sample may contain any site, so the source must still compile with all of them.
func TestEveryPossibleMutantCompiles(t *testing.T) {
	gate.Only(t, "checks the types of the whole server")
	const root = "../../.."
	_, total, err := sample(os.DirFS(root), 1, 0)
	if err != nil {
		t.Fatal(err)
	}
	all, _, _ := sample(os.DirFS(root), 1, total)
	t.Log(total, "sites")

	texts, err := rewriteAll(os.DirFS(root), all)
	if err != nil {
		t.Fatal(err)
	}
	build := typecheck.Build{Root: root, Packages: []string{trialCommand}, Tests: true, Overlay: texts}
	for _, s := range suitesFor(all) {
		build.Packages = append(build.Packages, "./"+s.dir)
	}
	if err := build.Check(); err != nil {
		t.Error(err)
	}
}

func TestASeedChoosesItsSampleFromTheFilesInScope(t *testing.T) {
	file := &fstest.MapFile{Data: []byte(example)}
	checkout := fstest.MapFS{
		tourPage:                    {Data: []byte("| [node/core.go](node/core.go) | Is read first. |\n| [sim/rules.go](sim/rules.go) | Only checks. |\n")},
		"node/core.go":              file,
		"node/other.go":             file,
		"disk/wal/log_test.go":      file,
		"disk/wal/audit.go":         file,
		"disk/wal/testdata/some.go": file,
	}
	for _, tree := range mutatedTrees {
		checkout[tree+"/code.go"] = file
	}
	draw := func(seed uint64) []site {
		chosen, total, err := sample(checkout, seed, 20)
		if want := (len(mutatedTrees) + 1) * len(exampleSites(t, true)); err != nil || total != want || len(chosen) != 20 {
			t.Fatalf("chose %d of %d sites with error %v, want 20 of %d", len(chosen), total, err, want)
		}
		return chosen
	}
	if !slices.Equal(draw(1), draw(1)) || slices.Equal(draw(1), draw(2)) {
		t.Error("a sample must depend on its seed, and on nothing else")
	}
	if _, _, err := sample(checkout, 1, 1000); err == nil {
		t.Error("drew more mutants than there are sites")
	}
}

// A tree that is moved, or a table that gets another form, would otherwise shrink the scope in silence.
func TestTheScopeFitsTheCheckout(t *testing.T) {
	names, err := filesInScope(os.DirFS("../../.."))
	if err != nil || !slices.Contains(names, "node/engine/engine.go") || !slices.Contains(names, "node/replica/replica.go") {
		t.Errorf("the scope lacks core files, with error %v: %v", err, names)
	}
}
