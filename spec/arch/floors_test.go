package arch

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// floor is one level of the plan of node. A room is a directory directly below node, together with its subpackages.
type floor struct{ jetStream, shared, clients string }

// floors is the plan in ARCHITECTURE.md, from top to bottom. A room imports only rooms on lower floors, and the two sides of the seam
// import each other only as seamImports allows.
var floors = []floor{
	{shared: "host"},
	{shared: "engine config storage"},
	{jetStream: "groups inquiry", shared: "view"},
	{jetStream: "api placement", clients: "broker direct"},
	{
		jetStream: "backup batch births commits drafts delivery firing journal leaders membership mirror reads relay repair sections transfer",
		clients:   "exports interest mailbox session",
	},
	{jetStream: "replica", shared: "monitor peers", clients: "callout route"},
	{shared: "event turns"},
	{shared: "auth await buffers clock msgtrace portions quota random shares syncs timers undone"},
}

// seamImports are the imports that cross the seam: for broker.Account and for route.Message, the two types that it consists of.
var seamImports = [][2]string{{"groups", "broker"}, {"batch", "route"}}

// locate returns the floor of a room, counted from the top, and its side: -1 for JetStream, 1 for clients, 0 for neither.
func locate(room string) (level, side int, ok bool) {
	for level, f := range floors {
		for i, rooms := range []string{f.jetStream, f.shared, f.clients} {
			if slices.Contains(strings.Fields(rooms), room) {
				return level, i - 1, true
			}
		}
	}
	return 0, 0, false
}

func checkFloors(r *report, m *module, s *source) {
	dir, inNode := strings.CutPrefix(s.dir, "node/")
	if !inNode {
		return
	}
	room := top(dir)
	level, side, known := locate(room)
	if !known {
		r.add(s, s.file.Package, "floor", "node/"+room+" is not on the plan; give it a floor in spec/arch/floors_test.go")
		return
	}
	for _, spec := range s.file.Imports {
		path, _ := strconv.Unquote(spec.Path.Value)
		dir, inNode := strings.CutPrefix(path, m.path+"/node/")
		other := top(dir)
		otherLevel, otherSide, known := locate(other)
		switch {
		case !inNode || !known || other == room:
		case otherLevel <= level:
			r.add(s, spec.Pos(), "floor", room+" imports "+other+", which is not below it; declare what it needs in its World interface")
		case side*otherSide < 0 && !slices.Contains(seamImports, [2]string{room, other}):
			r.add(s, spec.Pos(), "floor", room+" imports "+other+" across the seam; use the messages in node/broker/seam.go")
		}
	}
}

func TestRoomsImportOnlyDownwardsAndOnTheirSide(t *testing.T) {
	for _, c := range []struct {
		room, imports string
		findings      int
	}{
		{"groups", "replica", 0},
		{"groups", "broker", 0},
		{"api", "api/admin", 0},
		{"replica/raftlog", "groups", 1},
		{"mirror", "repair", 1},
		{"broker", "replica", 1},
		{"api", "session", 1},
		{"attic", "event", 1},
	} {
		s := parse(t, fmt.Sprintf("package x\nimport _ %q\n", "weir/node/"+c.imports))
		s.dir = "node/" + c.room
		r := &report{}
		if checkFloors(r, &module{path: "weir"}, s); len(r.findings) != c.findings {
			t.Errorf("%s imports %s: got %v, want %d findings", c.room, c.imports, r.findings, c.findings)
		}
	}
}
