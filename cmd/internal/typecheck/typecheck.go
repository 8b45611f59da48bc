// Package typecheck finds out in seconds whether a special build would compile, which would itself take minutes. With it, the gate checks
// the builds that only the soak and the targets of maintainers.mk make: those for other systems, and those with rewritten files.
//
// It relies on the gate to compile the ordinary build. So it checks the declarations of all packages, but function bodies only where they can
// mean something else than in the ordinary build: in the packages of Weir that differ, and in those that import a package that differs.
package typecheck

import (
	"cmp"
	"errors"
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

// Build describes a call of the go command.
type Build struct {
	// Root is the directory of the checkout, and Packages are patterns in it.
	Root     string
	Packages []string
	// Tests includes the tests of these packages.
	Tests bool
	// OS and Arch name the system. By default, it is the one that runs this program.
	OS, Arch string
	// Overlay has the texts of the files that the build replaces or adds, by their paths from Root.
	Overlay map[string]string
}

// Check returns the errors that the compiler would report, with their positions.
func (b Build) Check() error {
	root, err := filepath.Abs(b.Root)
	if err != nil {
		return err
	}
	b.OS, b.Arch = cmp.Or(b.OS, runtime.GOOS), cmp.Or(b.Arch, runtime.GOARCH)
	c := &checker{
		sizes: types.SizesFor("gc", b.Arch), overlay: map[string][]byte{},
		positions: token.NewFileSet(), syntax: map[string]*ast.File{}, differing: map[string]bool{},
	}
	for name, text := range b.Overlay {
		c.overlay[filepath.Join(root, name)] = []byte(text)
	}

	listed, err := packages.Load(&packages.Config{
		Mode: packages.NeedName | packages.NeedFiles | packages.NeedImports | packages.NeedDeps | packages.NeedModule | packages.NeedForTest,
		Dir:  root, Tests: b.Tests, Overlay: c.overlay,
		Env: append(os.Environ(), "GOOS="+b.OS, "GOARCH="+b.Arch, "CGO_ENABLED=0"),
	}, b.Packages...)
	if err != nil {
		return err
	}
	if len(listed) == 0 {
		return fmt.Errorf("%v matches no package", b.Packages)
	}

	// Go generates the main package of each test, so that package cannot be wrong.
	listed = slices.DeleteFunc(listed, func(p *packages.Package) bool { return strings.HasSuffix(p.ID, ".test") })
	for p := range packages.Postorder(listed) {
		c.check(p)
	}

	// A file is checked both with and without the tests of its package.
	slices.Sort(c.problems)
	if len(c.problems) > 0 {
		return errors.New(strings.Join(slices.Compact(c.problems), "\n"))
	}
	return nil
}

// checker is the state of one Check.
type checker struct {
	sizes     types.Sizes
	positions *token.FileSet
	// overlay and syntax are indexed by absolute paths.
	overlay map[string][]byte
	syntax  map[string]*ast.File
	// differing says for the ID of each checked package whether it differs from the ordinary build.
	differing map[string]bool
	problems  []string
}

// check sets the types of a package whose imports have been checked.
func (c *checker) check(p *packages.Package) {
	if p.PkgPath == "unsafe" {
		p.Types = types.Unsafe
		return
	}
	for _, err := range p.Errors {
		c.report(err)
	}

	c.differing[p.ID] = c.differs(p)
	var files []*ast.File
	for _, name := range p.GoFiles {
		files = append(files, c.parse(name))
	}
	config := types.Config{Importer: importer{p}, Sizes: c.sizes, IgnoreFuncBodies: !c.needsBodies(p), Error: c.report}
	p.Types, _ = config.Check(p.PkgPath, c.positions, files, nil) // config.Error has got each error
}

func (c *checker) report(err error) { c.problems = append(c.problems, err.Error()) }

// differs reports whether a package may declare something else than in the ordinary build.
func (c *checker) differs(p *packages.Package) bool {
	if p.Module == nil {
		// The rest of the standard library offers the same names on every system.
		return p.PkgPath == "syscall" || p.PkgPath == "log/syslog"
	}
	rewritten := func(name string) bool { return c.overlay[name] != nil }
	added := func(name string) bool { return !isOrdinary(name) }
	return slices.ContainsFunc(p.GoFiles, rewritten) || slices.ContainsFunc(p.GoFiles, added) || slices.ContainsFunc(p.IgnoredFiles, isOrdinary)
}

// isOrdinary reports whether the ordinary build compiles a file.
func isOrdinary(name string) bool {
	matches, err := build.Default.MatchFile(filepath.Split(name))
	return matches && err == nil
}

func (c *checker) needsBodies(p *packages.Package) bool {
	if p.Module == nil || !p.Module.Main {
		return false
	}
	// Go lists a package again for each test that lies between it and one of its imports.
	if p.ForTest != "" && p.ForTest != strings.TrimSuffix(p.PkgPath, "_test") {
		return false
	}
	for _, imported := range p.Imports {
		if c.differing[imported.ID] {
			return true
		}
	}
	return c.differing[p.ID]
}

func (c *checker) parse(name string) *ast.File {
	if c.syntax[name] == nil {
		var source any // without one, the parser reads the file
		if text := c.overlay[name]; text != nil {
			source = text
		}
		file, err := parser.ParseFile(c.positions, name, source, parser.SkipObjectResolution)
		if err != nil {
			c.report(err)
		}
		c.syntax[name] = cmp.Or(file, &ast.File{Name: ast.NewIdent("_")})
	}
	return c.syntax[name]
}

// importer finds the imports of one package.
type importer struct{ of *packages.Package }

// Import implements types.Importer.
func (i importer) Import(path string) (*types.Package, error) {
	imported := i.of.Imports[path]
	if imported == nil || imported.Types == nil {
		return nil, fmt.Errorf("the go command does not list it for %s", i.of.ID)
	}
	return imported.Types, nil
}
