package plants

import (
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// source reads files of this module.
func source(name string) (string, error) {
	data, err := os.ReadFile(filepath.Join("..", "..", filepath.FromSlash(name)))
	return string(data), err
}

func TestEveryPlantFitsTheSource(t *testing.T) {
	// All only asserts that the files are well formed. This says which one is not, and why.
	names, _ := filepath.Glob("catalog/*.plant")
	for _, name := range names {
		text, _ := os.ReadFile(name)
		if _, err := parse(name, string(text)); err != nil {
			t.Fatal(err)
		}
	}

	files, err := Overlay(source)
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		if _, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution); err != nil {
			t.Error(err)
		}
	}
	for _, p := range All() {
		for _, other := range p.With {
			if _, ok := Find(other); !ok {
				t.Errorf("%s goes with %s, which does not exist", p.Name, other)
			}
		}
	}
}

const example = `forgets what it read
checker: lost-message
nodes: 3
scenario: reload
profile: crashes
budget: 70
with: other

=== a.go
<<<
	keep(x)
---
	if !PLANTED {
		keep(x)
	}
>>>
+++ b.go
package a
`

func TestPlantIsParsedAndApplied(t *testing.T) {
	p, err := parse("forgetful", example)
	if err != nil {
		t.Fatal(err)
	}
	if p.What != "forgets what it read" || p.Checker != "lost-message" || p.Nodes != 3 || len(p.With) != 1 ||
		p.Scenario != "reload" || p.Profile != "crashes" || p.Budget != 70 {
		t.Fatalf("parsed %+v", p)
	}
	files, err := overlay([]Plant{p}, files(map[string]string{
		"a.go": "// Package a.\npackage a\n\nfunc f() {\n\tkeep(x)\n}\n",
	}))
	if err != nil {
		t.Fatal(err)
	}
	want := "// Package a.\npackage a; import \"weir/spec/planted\"\n\nfunc f() {\n" +
		"\tif !planted.Is(\"forgetful\") {\n\t\tkeep(x)\n\t}\n}\n"
	if files["a.go"] != want || files["b.go"] != "package a\n" {
		t.Fatalf("overlay %q", files)
	}
}

// files reads from a map.
func files(texts map[string]string) func(string) (string, error) {
	return func(name string) (string, error) {
		if text, ok := texts[name]; ok {
			return text, nil
		}
		return "", os.ErrNotExist
	}
}

func TestPlantsThatDoNotFitAreRefused(t *testing.T) {
	edit := "is wrong\n\n=== a.go\n<<<\nold\n---\nnew\n>>>\n"
	for name, test := range map[string]struct {
		plants []string
		source string
		want   string
	}{
		"gone":     {[]string{edit}, "other\n", "occurs 0 times"},
		"twice":    {[]string{edit}, "old\nold\n", "occurs 2 times"},
		"conflict": {[]string{edit, edit}, "old\n", "change the same lines"},
		"no file":  {[]string{strings.ReplaceAll(edit, "a.go", "b.go")}, "", "not exist"},
	} {
		var all []Plant
		for _, text := range test.plants {
			p, err := parse(name, text)
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, p)
		}
		_, err := overlay(all, files(map[string]string{"a.go": test.source}))
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %q", name, err, test.want)
		}
	}
	for _, text := range []string{"x\ncolour: red\n\n", "x\nnodes: many\n\n", "x\n\nstray\n"} {
		if _, err := parse("bad", text); err == nil {
			t.Errorf("accepted %q", text)
		}
	}
}
