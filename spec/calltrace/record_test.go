package calltrace

import (
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// call is one call of a function, recorded or documented.
type call struct {
	depth     int
	pkg, name string
	readOnly  bool
	caller    *call
}

// link sets the callers of calls from their depths.
func link(calls []*call) []*call {
	var top *call
	for _, c := range calls {
		for top != nil && top.depth >= c.depth {
			top = top.caller
		}
		c.caller, top = top, c
	}
	return calls
}

// parseCalls parses the output of package probe.
func parseCalls(t *testing.T, text string) (calls []*call) {
	t.Helper()
	for line := range strings.Lines(text) {
		c := &call{}
		if _, err := fmt.Sscan(line, &c.depth, &c.pkg, &c.name, &c.readOnly); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		calls = append(calls, c)
	}
	return link(calls)
}

// record runs the scenario on an instrumented node and returns the calls of the publish and of the delivery.
func record(t *testing.T) (publish, delivery []*call) {
	t.Helper()
	const root = "../../node/"
	dir, replace := t.TempDir(), map[string]string{}
	err := fs.WalkDir(os.DirFS(root), ".", func(path string, _ fs.DirEntry, err error) error {
		pkg := filepath.Base(filepath.Dir(path))
		if err != nil || pkg == "." || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(root + path)
		if err != nil {
			return err
		}
		replace[root+path] = filepath.Join(dir, strconv.Itoa(len(replace)))
		return os.WriteFile(replace[root+path], instrument(t, pkg, source), 0o600)
	})
	overlay := filepath.Join(dir, "overlay.json")
	data, jsonErr := json.Marshal(map[string]any{"Replace": replace})
	if err := errors.Join(err, jsonErr, os.WriteFile(overlay, data, 0o600)); err != nil {
		t.Fatal(err)
	}
	// Without optimization the packages compile faster.
	run := exec.Command("go", "run", "-overlay", overlay, "-gcflags=weir/node/...=-N -l -dwarf=false", "./testdata/scenario")
	run.Stderr = t.Output()
	out, err := run.Output()
	if err != nil {
		t.Fatal(err)
	}
	parts := strings.Split(string(out), "\n\n")
	return parseCalls(t, parts[0]), parseCalls(t, parts[1])
}

// instrument inserts a probe at the start of every function, including function literals.
func instrument(t *testing.T, pkg string, source []byte) (out []byte) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "", source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	copied := 0
	insert := func(at token.Pos, text string) {
		end := int(at - file.FileStart)
		out, copied = append(append(out, source[copied:end]...), text...), end
	}
	probe := func(name string, signature *ast.FuncType, body *ast.BlockStmt) {
		insert(body.Lbrace+1, fmt.Sprintf(`_probe.Enter("%s %s %t"); defer _probe.Leave();`, pkg, name, readOnly(signature, body)))
	}
	insert(file.Name.End(), `; import _probe "weir/spec/calltrace/testdata/probe"`)
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			name := n.Name.Name
			if n.Recv != nil {
				receiver, _, _ := strings.Cut(types.ExprString(n.Recv.List[0].Type), "[")
				name = strings.TrimPrefix(receiver, "*") + "." + name
			}
			probe(name, n.Type, n.Body)
		case *ast.FuncLit:
			probe("func", n.Type, n.Body)
		}
		return true
	})
	insert(file.FileEnd, "\nvar _ = _probe.Leave\n")
	return out
}

// readOnly reports whether a function returns a value, assigns only to plain variables, and discards the result of no call but an
// assertion. The functions that it calls are judged separately.
func readOnly(signature *ast.FuncType, body *ast.BlockStmt) bool {
	indirect := func(e ast.Expr) bool {
		_, plain := e.(*ast.Ident)
		return !plain
	}
	writes := signature.Results == nil
	for n := range ast.Preorder(body) {
		switch n := n.(type) {
		case *ast.AssignStmt:
			writes = writes || slices.ContainsFunc(n.Lhs, indirect)
		case *ast.IncDecStmt:
			writes = writes || indirect(n.X)
		case *ast.ExprStmt:
			writes = writes || !strings.HasPrefix(types.ExprString(n.X), "assert.")
		case *ast.DeferStmt:
			writes = true
		}
	}
	return !writes
}
