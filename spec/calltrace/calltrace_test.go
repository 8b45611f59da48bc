package calltrace

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"weir/spec/soak"
)

// packages returns the packages on the stack of c, outermost first.
func (c *call) packages() []string {
	if c == nil {
		return nil
	}
	return slices.Compact(append(c.caller.packages(), c.pkg))
}

// traceLine matches a package, the indentation, and a list of methods.
var traceLine = regexp.MustCompile(`(?m)^    (([a-z]+) +)(\w+\.\w+(?:, \w+\.\w+)*)`)

// parseTrace returns the calls of all traces in a section of the document.
func parseTrace(section string) (calls []*call) {
	for _, m := range traceLine.FindAllStringSubmatch(section, -1) {
		for name := range strings.SplitSeq(m[3], ", ") {
			calls = append(calls, &call{depth: len(m[1]), pkg: m[2], name: name})
		}
	}
	return link(calls)
}

// matches reports whether c is the documented call: it has the same name, the same packages on its stack, and the documented callers.
func (c *call) matches(documented *call) bool {
	if c.name != documented.name || !slices.Equal(c.packages(), documented.packages()) {
		return false
	}
	for ; c != nil && documented != nil; c = c.caller {
		if c.name == documented.name {
			documented = documented.caller
		}
	}
	return documented == nil
}

// firstMissing returns the first documented call that was not recorded after its predecessors, or nil.
func firstMissing(documented, recorded []*call) *call {
	for _, d := range documented {
		i := slices.IndexFunc(recorded, func(c *call) bool { return c.matches(d) })
		if i < 0 {
			return d
		}
		recorded = recorded[i+1:]
	}
	return nil
}

func TestDocumentedTracesHappen(t *testing.T) {
	soak.Only(t, soak.Builds)
	document, err := os.ReadFile("../../ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	check := func(heading string, recorded []*call) {
		t.Run(heading, func(t *testing.T) {
			for _, c := range recorded {
				if testing.Verbose() && !c.readOnly {
					fmt.Fprintf(t.Output(), "%-*s%s\n", 12+2*c.depth, c.pkg, c.name)
				}
			}
			_, section, _ := strings.Cut(string(document), "\n## "+heading+"\n")
			section, _, _ = strings.Cut(section, "\n## ")
			documented := parseTrace(section)
			if len(documented) == 0 {
				t.Fatal("ARCHITECTURE.md has no trace under this heading")
			}
			if d := firstMissing(documented, recorded); d != nil {
				t.Errorf("ARCHITECTURE.md shows %s in %v, which is not called there; run with -v to see the calls", d.name, d.packages())
			}
		})
	}
	publish, delivery := record(t)
	check("One publish", publish)
	check("One pull delivery", delivery)
}

func TestWrongTraceIsDetected(t *testing.T) {
	recorded := parseCalls(t, "0 a A.Step false\n1 b B.Step false\n2 c C.Put false\n1 b B.Flush false")
	for _, c := range []struct {
		name, trace string
		ok          bool
	}{
		{"correct", "    b   B.Step\n    c     C.Put\n    b   B.Flush", true},
		{"skipped package", "    c   C.Put", false},
		{"wrong order", "    b   B.Flush, B.Step", false},
		{"renamed", "    b   B.Handle", false},
	} {
		if missing := firstMissing(parseTrace("    a A.Step\n"+c.trace), recorded); (missing == nil) != c.ok {
			t.Errorf("%s: missing call is %v", c.name, missing)
		}
	}
}
