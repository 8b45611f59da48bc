package arch

import (
	"go/ast"
	"go/constant"
	"go/types"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

// untriedBounds lists the bounds that nothing refers to, each under the reason why.
const untriedBounds = "testdata/bounds.txt"

// checkBounds requires that every named bound of the server is used by a test, the simulator or the hostile clients, or else is listed
// in untriedBounds. Bugs gather at bounds, and random sizes rarely hit one. A use does not prove that the sizes around it are tried.
func checkBounds(t *testing.T, m *module) {
	bounds, used, listed := namedBounds(m), usedNames(m), listedBounds(t)
	// A subsystem repeats the bounds of its private parts for tests. Such a constant is no bound of its own.
	for alias, original := range aliasedBounds(m) { // order-free: sets
		bounds = slices.DeleteFunc(bounds, func(name string) bool { return name == alias })
		used[original] = used[original] || used[alias]
	}
	for _, name := range bounds {
		switch {
		case !used[name] && !listed[name]:
			t.Errorf("nothing tries sizes around %s; add a test that uses the constant, or list it in %s", name, untriedBounds)
		case used[name] && listed[name]:
			t.Errorf("%s is used by a test; remove it from %s", name, untriedBounds)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		if !slices.Contains(bounds, name) {
			t.Errorf("there is no bound %s; remove it from %s", name, untriedBounds)
		}
	}
	t.Logf("%d bounds, of which %d are listed", len(bounds), len(listed))
}

// namedBounds returns the server's numeric package-level constants whose names end in Max, as "directory.name".
func namedBounds(m *module) (bounds []string) {
	for _, s := range m.sources {
		top, _, _ := strings.Cut(s.dir, "/")
		if s.test || isAdmin(s.dir) || !slices.Contains([]string{"model", "node", "disk", "transport"}, top) {
			continue
		}
		for n := range ast.Preorder(s.file) {
			name, ok := n.(*ast.Ident)
			if !ok || !strings.HasSuffix(name.Name, "Max") {
				continue
			}
			if c, ok := s.info.Defs[name].(*types.Const); ok && c.Parent() == c.Pkg().Scope() && c.Val().Kind() != constant.String {
				bounds = append(bounds, s.dir+"."+name.Name)
			}
		}
	}
	return bounds
}

// aliasedBounds maps each constant that is declared as a bound of another package to that bound, both as "directory.name".
func aliasedBounds(m *module) map[string]string {
	aliases := map[string]string{}
	for _, s := range m.sources {
		for n := range ast.Preorder(s.file) {
			spec, ok := n.(*ast.ValueSpec)
			if s.test || !ok || len(spec.Values) != 1 {
				continue
			}
			value, ok := spec.Values[0].(*ast.SelectorExpr)
			if !ok || !strings.HasSuffix(value.Sel.Name, "Max") {
				continue
			}
			if c, ok := s.info.Uses[value.Sel].(*types.Const); ok && strings.Contains(c.Pkg().Path(), s.dir+"/internal/") {
				aliases[s.dir+"."+spec.Names[0].Name] = strings.TrimPrefix(c.Pkg().Path(), m.path+"/") + "." + c.Name()
			}
		}
	}
	return aliases
}

// usedNames returns the names in tests, in the simulator and in the hostile clients, as "directory.name". Tests are loaded without
// types, so a name without a qualifier is taken to belong to the file's own package.
func usedNames(m *module) map[string]bool {
	used := map[string]bool{}
	for _, s := range m.sources {
		if !s.test && !strings.HasPrefix(s.name, "sim/") && s.dir != "spec/hostile" {
			continue
		}
		imported := map[string]string{}
		for _, i := range s.file.Imports {
			dir := strings.TrimPrefix(strings.Trim(i.Path.Value, `"`), m.path+"/")
			name := path.Base(dir)
			if i.Name != nil {
				name = i.Name.Name
			}
			imported[name] = dir
		}
		selected := map[*ast.Ident]bool{}
		for n := range ast.Preorder(s.file) {
			switch n := n.(type) {
			case *ast.SelectorExpr:
				selected[n.Sel] = true
				if from, ok := n.X.(*ast.Ident); ok {
					used[imported[from.Name]+"."+n.Sel.Name] = true
				}
			case *ast.Ident:
				if !selected[n] {
					used[s.dir+"."+n.Name] = true
				}
			}
		}
	}
	return used
}

// listedBounds reads untriedBounds. Each paragraph has a reason in lines that begin with "#", and then lines with a directory and names.
func listedBounds(t *testing.T) map[string]bool {
	text, err := os.ReadFile(untriedBounds)
	if err != nil {
		t.Fatal(err)
	}
	listed := map[string]bool{}
	for paragraph := range strings.SplitSeq(string(text), "\n\n") {
		if !strings.HasPrefix(paragraph, "#") {
			t.Errorf("%s gives no reason for %.60q", untriedBounds, paragraph)
		}
		for line := range strings.Lines(paragraph) {
			if fields := strings.Fields(line); len(fields) > 0 && fields[0] != "#" {
				for _, name := range fields[1:] {
					listed[fields[0]+"."+name] = true
				}
			}
		}
	}
	return listed
}
