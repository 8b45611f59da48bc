package arch

import (
	"go/ast"
	"slices"
	"strconv"
)

const seedPackage = "spec/testseed"

// checkSeeds refuses properties that would draw other cases in each run.
func checkSeeds(r *report, m *module) {
	seeded := map[string]bool{seedPackage: true}
	for _, s := range m.sources {
		if s.imports(m.path + "/" + seedPackage) {
			seeded[s.dir] = true
		}
	}

	for _, s := range m.sources {
		if s.test && s.imports("pgregory.net/rapid") && !seeded[s.dir] {
			r.add(s, s.file.Package, "seed", "properties without a fixed seed; import _ \""+m.path+"/"+seedPackage+"\" in one test file")
		}
	}
}

func (s *source) imports(path string) bool {
	return slices.ContainsFunc(s.file.Imports, func(spec *ast.ImportSpec) bool { return spec.Path.Value == strconv.Quote(path) })
}
