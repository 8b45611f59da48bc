package graph

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"testing"

	"weir/model/jsapi"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
)

// stoppedClock is a client that can only tell the time.
type stoppedClock struct{ Client }

func (stoppedClock) Now() int64 { return 0 }

// newGraph returns a graph of three servers whose owners have done nothing.
func newGraph(names ...string) *Graph {
	g := &Graph{spec: &plan.Graph{Replicas: 1, Via: plan.ViaDomain}, servers: 3, env: Env{Tags: []string{"tag"}, LastRestart: func() int64 { return 0 }}}
	for i, name := range names {
		g.owners = append(g.owners, &owner{graph: g, client: stoppedClock{}, index: i, name: name})
	}
	return g
}

func TestTablesHaveExactlyTheFieldsOfTheConfigurations(t *testing.T) {
	for _, c := range []struct {
		table fieldTable
		names []string
	}{{streamFields(), streamFieldNames}, {sourceFields(), sourceFieldNames}, {consumerFields(), consumerFieldNames}} {
		if got, want := slices.Sorted(maps.Keys(c.table)), slices.Sorted(slices.Values(c.names)); !slices.Equal(got, want) {
			t.Errorf("a table has the fields %v, want %v", got, want)
		}
	}
}

// normalized returns a configuration as the server would store it, or nil if it refuses it.
func normalized[T any](t *testing.T, config object, normalize func(*T) *jsapi.Error) *T {
	typed := new(T)
	if err := json.Unmarshal(encode(config), typed); err != nil {
		t.Fatal(err)
	}
	if normalize(typed) != nil {
		return nil
	}
	return typed
}

// differing returns the JSON names of the fields in which two structs differ.
func differing[T any](a, b *T) (names []string) {
	for i, name := range fieldNames[T]() {
		if !reflect.DeepEqual(reflect.ValueOf(a).Elem().Field(i).Interface(), reflect.ValueOf(b).Elem().Field(i).Interface()) {
			names = append(names, name)
		}
	}
	return names
}

// checkUpdates draws updates of each field until the server's rules accept one that changes it.
func checkUpdates[T any](t *testing.T, table fieldTable, create func(*owner, *keyed.Rand) object, normalize func(*T) *jsapi.Error,
	checkUpdate func(updated, old *T) *jsapi.Error,
) {
	const drawsMax = 500
	o := newGraph("G0", "G1").owners[1]
	o.config = object{"num_replicas": 3}
	for _, name := range fieldNames[T]() {
		accepted := table[name] == nil
		for seed := 0; seed < drawsMax && !accepted; seed++ {
			r := keyed.Key(seed).Rand(name)
			d := &draft{owner: o, r: r, config: create(o, r)}
			old := normalized(t, d.config, normalize)
			d.change(table, []string{name})
			updated := normalized(t, d.config, normalize)
			accepted = old != nil && updated != nil && checkUpdate(updated, old) == nil && slices.Contains(differing(old, updated), name)
		}
		if !accepted {
			t.Errorf("no update of %s is accepted in %d draws", name, drawsMax)
		}
	}
}

func TestEveryFieldThatMayChangeDoes(t *testing.T) {
	limits := &jsapi.Limits{Clustered: true, Account: jsapi.Unlimited()}
	checkUpdates(t, streamFields(), (*owner).drawStream,
		func(c *jsapi.StreamConfig) *jsapi.Error { return c.Normalize(limits, false) }, (*jsapi.StreamConfig).CheckUpdate)
	checkUpdates(t, consumerFields(), func(o *owner, r *keyed.Rand) object { return o.drawConsumer(r, "c") },
		func(c *jsapi.ConsumerConfig) *jsapi.Error {
			return c.Normalize(&jsapi.StreamConfig{Replicas: 3}, limits, false)
		},
		(*jsapi.ConsumerConfig).CheckUpdate)
}
