package meta

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/spec/ident"
)

// TestEveryPlacementKeepsTheRules runs a random history with a unique zone tag. Every new replica, whether from a request, a repair or a
// server replacement, must respect tags, zones and capacity. Repairs must choose online servers.
func TestEveryPlacementKeepsTheRules(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := New()
		next := ident.Server(0)
		register := func(view *View) command.Command {
			next++
			return view.Register(&Server{
				ID: next, Name: fmt.Sprintf("n%d", rapid.IntRange(0, 5).Draw(t, "name")), Cluster: "C", StoreMax: 25,
				Tags: []string{rapid.SampledFrom([]string{"x", "y"}).Draw(t, "tag"), rapid.SampledFrom([]string{"z:a", "z:b", "z:c"}).Draw(t, "zone")},
			})
		}
		for step := range rapid.IntRange(5, 40).Draw(t, "steps") {
			view := View{Cluster: "C", UniqueTag: "z:"}
			for _, s := range m.Servers() {
				if rapid.IntRange(0, 4).Draw(t, "online") > 0 {
					view.Online = append(view.Online, s.ID)
				}
			}
			config := jsapi.StreamConfig{Name: rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "stream"), MaxBytes: 10,
				Replicas: rapid.IntRange(1, 3).Draw(t, "replicas")}
			if rapid.Bool().Draw(t, "placed") {
				config.Placement = &jsapi.Placement{Tags: []string{"x"}}
			}
			before := map[ident.Group]*Stream{}
			for _, s := range m.All() {
				before[s.Group] = s
			}
			s := m.Stream("A", config.Name)
			var c command.Command
			switch kind := rapid.IntRange(0, 9).Draw(t, "kind"); {
			case kind < 3 || next == 0:
				c = register(&view)
			case kind == 3:
				c = view.Remove(ident.Server(rapid.Uint64Range(1, uint64(next)).Draw(t, "server")))
			case s == nil:
				c = view.Create("A", clustered(t, config), clusterLimits())
			case kind == 4:
				c = Delete(s)
			case kind < 7:
				c = view.Update("A", clustered(t, config), clusterLimits())
			default:
				c = view.Converged(s.Group, s.Placement)
			}
			apply(m, int64(step), c)
			for _, s := range m.All() {
				judgePlacement(t, m, s, before[s.Group], &view, c.Kind)
			}
			if missing, _ := m.Repairable(&view, 0); missing {
				apply(m, int64(step), view.Register(m.Servers()[0]))
				if missing, _ := m.Repairable(&view, 0); missing {
					t.Fatal("a registration does not repair what is said to be repairable")
				}
			}
		}
	})
}

func judgePlacement(t *rapid.T, m *Machine, s, before *Stream, view *View, kind command.Kind) {
	zones := map[string]bool{}
	for _, r := range s.Replicas {
		server := m.Server(r.Server)
		if zones[server.Tags[1]] {
			t.Fatalf("%s: stream %q has two replicas in zone %q: %v", kind, s.Name, server.Tags[1], s.Replicas)
		}
		zones[server.Tags[1]] = true
		if before != nil {
			if _, had := before.On(r.Server); had {
				continue
			}
		}
		client := kind == command.CreateStream || kind == command.UpdateStream
		if !client && kind != command.RegisterServer && len(view.Online) > 0 && !slices.Contains(view.Online, r.Server) {
			t.Fatalf("%s: stream %q is placed on server %d, which is away", kind, s.Name, r.Server)
		}
		if p := s.Config.Placement; p != nil && !slices.Contains(server.Tags, "x") {
			t.Fatalf("%s: stream %q wants tag x and is placed on a server with %v", kind, s.Name, server.Tags)
		}
		if used := m.Load(r.Server).Store; used > server.StoreMax {
			t.Fatalf("%s: streams reserve %d bytes on server %d, which has %d", kind, used, r.Server, server.StoreMax)
		}
	}
}
