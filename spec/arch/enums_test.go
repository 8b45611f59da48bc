package arch

import (
	"go/ast"
	"go/types"
	"strings"
)

// checkEnums requires a String method on every closed set: a small integer type with at least two constants. If stringer generated the
// method, it must know all of the constants.
func checkEnums(r *report, m *module) {
	generated := map[types.Object]bool{} // the types and constants that generated files mention
	for _, s := range m.sources {
		if s.test || !ast.IsGenerated(s.file) {
			continue
		}
		for n := range ast.Preorder(s.file) {
			if name, ok := n.(*ast.Ident); ok {
				generated[s.info.Uses[name]] = true
			}
		}
	}
	for _, s := range m.sources {
		if s.test {
			continue
		}
		for n := range ast.Preorder(s.file) {
			if spec, ok := n.(*ast.TypeSpec); ok && !spec.Assign.IsValid() {
				checkEnum(r, s, s.info.Defs[spec.Name], generated)
			}
		}
	}
}

func checkEnum(r *report, s *source, enum types.Object, generated map[types.Object]bool) {
	if basic, ok := enum.Type().Underlying().(*types.Basic); !ok || basic.Kind() != types.Uint8 && basic.Kind() != types.Int {
		return
	}
	var count int
	var missing []string
	scope := enum.Pkg().Scope()
	for _, name := range scope.Names() {
		if c, ok := scope.Lookup(name).(*types.Const); ok && c.Type() == enum.Type() {
			if count++; !generated[c] {
				missing = append(missing, name)
			}
		}
	}
	methods := types.NewMethodSet(enum.Type())
	switch {
	case count < 2:
	case methods.Lookup(nil, "String") == nil && methods.Lookup(nil, "Error") == nil:
		r.add(s, enum.Pos(), "enum", enum.Name()+" has no String method; add a go:generate line for stringer and run go generate")
	case generated[enum] && len(missing) > 0:
		r.add(s, enum.Pos(), "enum", enum.Name()+".String lacks "+strings.Join(missing, ", ")+"; run go generate")
	}
}
