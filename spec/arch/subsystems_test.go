package arch

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// subsystems are the directories of node, in the order of ARCHITECTURE.md. Each imports only those after it.
var subsystems = []string{
	"integration", "admin", "embedded", "host", "adopt", "engine", "config", "monitor", "mqtt", "jetstream", "multiraft", "replica", "broker",
	"storage", "internal", "event", "auth",
}

// behindBridge are the subsystems that see of the broker only the packages in bridge.
var (
	behindBridge = []string{"jetstream", "multiraft", "replica"}
	bridge       = []string{"broker/bridge", "broker/msgtrace"}
)

// checkSubsystems judges the imports of packages below node.
func checkSubsystems(r *report, m *module, s *source) {
	dir, inNode := strings.CutPrefix(s.dir, "node/")
	own := top(dir)
	rank := slices.Index(subsystems, own)
	if inNode && rank < 0 {
		r.add(s, s.file.Package, "subsystem", "node/"+own+" is not a subsystem; move it into the one that owns it")
		return
	}
	for _, spec := range s.file.Imports {
		path, _ := strconv.Unquote(spec.Path.Value)
		target, ok := strings.CutPrefix(path, m.path+"/node/")
		other := top(target)
		switch {
		case !ok || !inNode:
		case slices.Index(subsystems, other) < rank:
			r.add(s, spec.Pos(), "subsystem", own+" imports "+other+", which is above it; declare an interface for what it needs")
		case other == "broker" && slices.Contains(behindBridge, own) && !slices.Contains(bridge, target):
			r.add(s, spec.Pos(), "subsystem", own+" imports "+target+"; reach the broker through node/broker/bridge")
		}
	}
}

func TestSubsystemsImportDownwardsAndThroughTheBridge(t *testing.T) {
	for _, c := range []struct {
		dir, imports string
		findings     int
	}{
		{"node/multiraft", "replica", 0},
		{"node/multiraft", "broker/bridge", 0},
		{"node/multiraft", "broker", 1},
		{"node/jetstream/internal/api", "broker/session", 1},
		{"node/jetstream", "jetstream/internal/api", 0},
		{"node/replica/raftwire", "multiraft", 1},
		{"node/broker", "replica", 1},
		{"node/embedded", "admin/backup", 1},
		{"node/attic", "event", 1},
		{"cmd/weir", "host", 0},
	} {
		s := parse(t, fmt.Sprintf("package x\nimport _ %q\n", "weir/node/"+c.imports))
		s.dir = c.dir
		r := &report{}
		checkSubsystems(r, &module{path: "weir"}, s)
		if len(r.findings) != c.findings {
			t.Errorf("%s imports %s: got %v, want %d findings", c.dir, c.imports, r.findings, c.findings)
		}
	}
}
