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
// do not import each other.
var floors = []floor{
	{shared: "host"},
	{shared: "engine config roomtest storage"},
	{jetStream: "effects requests", shared: "status"},
	{jetStream: "archives backend copies forward ingest supply"},
	{jetStream: "tenants"},
	{jetStream: "groups inquiry", shared: "view"},
	{jetStream: "api batch journal placement", clients: "broker direct"},
	{
		jetStream: "backup births commits drafts delivery firing leaders membership mirror reads relay repair sections slicer transfer",
		shared:    "seam",
		clients:   "exports interest mailbox session",
	},
	{jetStream: "replica", shared: "monitor peers step", clients: "callout route"},
	{shared: "event turns"},
	{shared: "auth await buffers clock msgtrace portions quota random shares syncs timers undone"},
}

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
		case side*otherSide < 0:
			r.add(s, spec.Pos(), "floor", room+" imports "+other+" across the seam; use the messages in node/seam")
		}
	}
}

func TestRoomsImportOnlyDownwardsAndOnTheirSide(t *testing.T) {
	for _, c := range []struct {
		room, imports string
		findings      int
	}{
		{"groups", "replica", 0},
		{"groups", "seam", 0},
		{"groups", "broker", 1},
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
