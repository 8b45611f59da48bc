package meta

import (
	"fmt"
	"testing"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/spec/ident"
)

// BenchmarkCreate adds streams to a catalog of ten thousand. The cost must not be proportional to the catalog's size.
func BenchmarkCreate(b *testing.B) {
	m := New()
	view := View{Cluster: "C"}
	for i := range ident.Server(3) {
		apply(m, 0, view.Register(&Server{ID: i + 1, Name: fmt.Sprint(i), Cluster: "C"}))
	}
	create := func(i int) {
		name := fmt.Sprint("S", i)
		config := clustered(b, jsapi.StreamConfig{Name: name, Subjects: []string{name + ".>"}, Replicas: 3})
		c := view.Create("A", config, clusterLimits())
		var out effect.List
		m.Apply(m.Applied()+1, command.Append(command.AppendHeader(nil, 1, 1), &c), &out)
	}
	for i := range 10_000 {
		create(i)
	}
	b.ResetTimer()
	for i := range b.N {
		create(10_000 + i)
	}
}
