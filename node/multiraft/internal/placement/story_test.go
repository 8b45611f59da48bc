package placement

import (
	"strconv"
	"testing"

	"github.com/cockroachdb/datadriven"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/spec/ident"
)

// TestStories runs the files of testdata/stories. Each command prints the servers' actions and the members of each group: 1 is the catalog, streams
// start at 16. Commands:
//
//	servers NAME...          begins a story; none has a session yet
//	expect NAME N            the configuration of the server names so many
//	damaged NAME             the disk of the server has a catalog that cannot be read
//	streams NAME N           it has streams and no catalog
//	foreign NAME             it has the catalog of another cluster
//	meet                     the servers begin sessions
//	down|up NAME
//	silent|heard NAME        the catalog's leader hears of no majority
//	stream NAME REPLICAS
//	remove NAME              the server is removed from the cluster
//	lead GROUP NAME
//	tick TIMES
func TestStories(t *testing.T) {
	datadriven.Walk(t, "testdata/stories", func(t *testing.T, path string) {
		var w *fakeWorld
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			var args []string
			for _, arg := range d.CmdArgs {
				args = append(args, arg.Key)
			}
			if d.Cmd == "servers" {
				w = newWorld(args)
				return ""
			}
			w.run(t, d, append(args, "", ""))
			w.deliver()
			return w.show()
		})
	})
}

func (w *fakeWorld) run(t *testing.T, d *datadriven.TestData, args []string) {
	number := func(text string) uint64 {
		n, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			d.Fatalf(t, "%v", err)
		}
		return n
	}
	switch d.Cmd {
	case "expect":
		w.named(args[0]).expected = int(number(args[1]))
	case "damaged":
		s := w.named(args[0])
		s.joined = false
		s.controller.Bootstrap.Await(uint64(s.id+10), true)
	case "streams":
		w.named(args[0]).unclaimed = int(number(args[1]))
	case "foreign":
		s := w.named(args[0])
		s.joined = true
		s.controller.Bootstrap.Begin(&InitialState{Founder: 99, Replica: uint64(s.id)})
	case "meet":
		w.meet()
	case "down", "up":
		w.named(args[0]).down = d.Cmd == "down"
		w.meet()
	case "silent", "heard":
		w.named(args[0]).silent = d.Cmd == "silent"
	case "stream":
		config := &jsapi.StreamConfig{Name: args[0], Subjects: []string{args[0]}, Replicas: int(number(args[1]))}
		limits := &jsapi.Limits{Account: jsapi.Unlimited(), Clustered: true}
		if err := config.Normalize(limits, false); err != nil {
			d.Fatalf(t, "%v", err)
		}
		view := w.servers[0].controller.View()
		create := view.Create("A", config, limits)
		w.apply(&create)
	case "remove":
		view := meta.View{}
		for _, s := range w.servers {
			if !s.down {
				view = s.controller.View()
			}
		}
		remove := view.Remove(w.named(args[0]).id)
		w.apply(&remove)
	case "lead":
		g := w.groups[ident.Group(number(args[0]))]
		g.leader = w.named(args[1]).id
	case "tick":
		w.tick(number(args[0]))
	default:
		d.Fatalf(t, "unknown command %s", d.Cmd)
	}
}
