// Command picktests lists the tests that use certain functions, directly or through the helpers in their package's test files. The short
// soak runs it to find the tests that the gate has skipped, and those that draw random cases:
//
//	picktests soak.Only,rapid ./sim ./cmd/weir
//
// The first argument names functions with their packages, or whole packages. The others are directories. Each line of the output has a
// directory and the name of a test. The command only follows names, so it can list too many tests.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
)

var testName = regexp.MustCompile(`^(Test|Example|Fuzz)`)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: picktests FUNCTION,PACKAGE,... DIRECTORY...")
		os.Exit(2)
	}
	for _, dir := range os.Args[2:] {
		tests, err := pick(os.DirFS(dir), strings.Split(os.Args[1], ","))
		if err != nil {
			fmt.Fprintf(os.Stderr, "picktests: %s: %v\n", dir, err)
			os.Exit(1)
		}
		for _, test := range tests {
			fmt.Println(dir, test)
		}
	}
}

// pick returns the sorted names of the tests in a directory that use one of the wanted names. What TestMain uses, all tests use.
func pick(dir fs.FS, wanted []string) ([]string, error) {
	g, err := readGraph(dir)
	if err != nil {
		return nil, err
	}

	reached := map[string]bool{}
	for queue := slices.Clone(wanted); len(queue) > 0; queue = queue[1:] {
		if name := queue[0]; !reached[name] {
			reached[name] = true
			queue = append(queue, g.users[name]...)
		}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(g.tests)), func(test string) bool { return !reached[test] && !reached["TestMain"] }), nil
}

// graph says which declarations of test files mention which names. A method counts as a part of its type.
type graph struct {
	users map[string][]string
	tests map[string]bool
	// locals are the mentions of local variables, which may have the names of declarations.
	locals map[*ast.Ident]bool
}

func readGraph(dir fs.FS) (*graph, error) {
	entries, err := fs.ReadDir(dir, ".")
	if err != nil {
		return nil, err
	}
	g := &graph{users: map[string][]string{}, tests: map[string]bool{}}
	for _, entry := range entries {
		if !strings.HasSuffix(entry.Name(), "_test.go") {
			continue
		}
		text, err := fs.ReadFile(dir, entry.Name())
		if err != nil {
			return nil, err
		}
		positions := token.NewFileSet()
		file, err := parser.ParseFile(positions, entry.Name(), text, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		g.locals = localsOf(positions, file)
		ast.Inspect(file, g.addDeclaration)
	}
	return g, nil
}

// localsOf returns the identifiers that stand for local variables, parameters and fields.
func localsOf(positions *token.FileSet, file *ast.File) map[*ast.Ident]bool {
	// Without its imports and the other files, the file is full of errors. The checker still resolves what the file itself declares.
	info := &types.Info{Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}}
	config := types.Config{Error: func(error) {}}
	_, _ = config.Check(file.Name.Name, positions, []*ast.File{file}, info)

	locals := map[*ast.Ident]bool{}
	maps.Copy(info.Uses, info.Defs)
	for identifier, object := range info.Uses {
		variable, ok := object.(*types.Var)
		locals[identifier] = ok && variable.Kind() != types.PackageVar && !variable.Embedded()
	}
	return locals
}

// addDeclaration adds a node if it declares a function, a type or variables, and otherwise asks for the nodes inside it.
func (g *graph) addDeclaration(node ast.Node) bool {
	switch n := node.(type) {
	case *ast.FuncDecl:
		name := n.Name.Name
		if n.Recv != nil {
			name, _, _ = strings.Cut(strings.TrimPrefix(types.ExprString(n.Recv.List[0].Type), "*"), "[")
		} else if testName.MatchString(name) && name != "TestMain" {
			g.tests[name] = true
		}
		g.addMentions(name, n.Type)
		if n.Body != nil {
			g.addMentions(name, n.Body)
		}
	case *ast.TypeSpec:
		g.addMentions(n.Name.Name, n.Type)
	case *ast.ValueSpec:
		for _, name := range n.Names {
			g.addMentions(name.Name, n)
		}
	default:
		return true
	}
	return false
}

func (g *graph) addMentions(user string, code ast.Node) {
	ast.Inspect(code, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.SelectorExpr:
			// The part after the dot is a field, a method or a name of another package, and so is no declaration of this one.
			name := types.ExprString(n)
			g.users[name] = append(g.users[name], user)
			g.addMentions(user, n.X)
			return false
		case *ast.Ident:
			if !g.locals[n] {
				g.users[n.Name] = append(g.users[n.Name], user)
			}
		}
		return true
	})
}
