package arch

import (
	"fmt"
	"go/ast"
	"strings"
	"testing"
)

// The sizes beyond which a type or a package is no longer one concept. Fields of embedded structs count.
const (
	typeMethodsMax  = 80
	typeFieldsMax   = 40
	packageLinesMax = 3500
)

// entity is a type with what belongs to it.
type entity struct {
	source  *source
	spec    *ast.TypeSpec
	methods int
}

// entities are the types of the module by directory and name.
type entities map[string]*entity

// checkRooms judges types and packages as a whole.
func checkRooms(r *report, m *module) {
	types, lines, first := entities{}, map[string]int{}, map[string]*source{}
	for _, s := range m.sources {
		if s.test {
			continue
		}
		if lines[s.dir] += s.lines; first[s.dir] == nil {
			first[s.dir] = s
		}
		types.add(s)
	}
	for _, s := range m.sources {
		if !s.test {
			types.count(s)
		}
	}
	judge := func(s *source, node ast.Node, what string, n, most int) {
		if n > most {
			r.add(s, node.Pos(), "room", fmt.Sprintf("%s: %d, %d are allowed; give a part of it a package of its own", what, n, most))
		}
	}
	for name, e := range types { // order-free: findings are sorted
		judge(e.source, e.spec, "methods of "+name, e.methods, typeMethodsMax)
		if body, ok := e.spec.Type.(*ast.StructType); ok {
			judge(e.source, e.spec, "fields of "+name, types.fields(e.source.dir, body), typeFieldsMax)
		}
	}
	for dir, s := range first { // order-free: findings are sorted
		judge(s, s.file.Name, "lines of "+dir, lines[dir], packageLinesMax)
	}
}

func (t entities) add(s *source) {
	for _, decl := range s.file.Decls {
		if decl, ok := decl.(*ast.GenDecl); ok {
			for _, spec := range decl.Specs {
				if spec, ok := spec.(*ast.TypeSpec); ok {
					t[s.dir+"."+spec.Name.Name] = &entity{source: s, spec: spec}
				}
			}
		}
	}
}

// count counts the methods of a file. Those of a type that is declared as another one belong to that one: its methods by another name.
func (t entities) count(s *source) {
	for _, decl := range s.file.Decls {
		fn, ok := decl.(*ast.FuncDecl)
		if !ok || fn.Recv == nil || len(fn.Recv.List) == 0 {
			continue
		}
		kind := fn.Recv.List[0].Type
		if star, ok := kind.(*ast.StarExpr); ok {
			kind = star.X
		}
		switch generic := kind.(type) {
		case *ast.IndexExpr:
			kind = generic.X
		case *ast.IndexListExpr:
			kind = generic.X
		}
		name, ok := kind.(*ast.Ident)
		for ok {
			e := t[s.dir+"."+name.Name]
			if e == nil {
				break
			}
			other, renamed := e.spec.Type.(*ast.Ident)
			if !renamed || t[s.dir+"."+other.Name] == nil {
				e.methods++
				break
			}
			name = other
		}
	}
}

// fields counts the fields of a struct, with those of embedded structs of its package.
func (t entities) fields(dir string, body *ast.StructType) int {
	n := 0
	for _, field := range body.Fields.List {
		n += max(len(field.Names), 1)
		if name, ok := field.Type.(*ast.Ident); ok && len(field.Names) == 0 && t[dir+"."+name.Name] != nil {
			if inner, ok := t[dir+"."+name.Name].spec.Type.(*ast.StructType); ok {
				n += t.fields(dir, inner) - 1
			}
		}
	}
	return n
}

func TestRoomsAreJudgedAtTheLimit(t *testing.T) {
	for _, excess := range []int{0, 1} {
		for what, text := range map[string]string{ // order-free: each by itself
			"methods": "package x\ntype a struct{}\ntype b a\nfunc (*b) f() {}\n" + strings.Repeat("func (a) f() {}\n", typeMethodsMax-1+excess),
			"fields":  "package x\ntype a struct {\n\tb\n\tf int\n}\ntype b struct {\n" + strings.Repeat("\tf int\n", typeFieldsMax-1+excess) + "}\n",
			"lines":   "package x\n" + strings.Repeat("\n", packageLinesMax-2+excess) + "// End.\n",
		} {
			r := &report{}
			checkRooms(r, &module{sources: []*source{parse(t, text)}})
			if len(r.findings) != excess {
				t.Errorf("%d %s over the limit gave %v", excess, what, r.findings)
			}
		}
	}
}
