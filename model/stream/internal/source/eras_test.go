package source

import (
	"fmt"
	"reflect"
	"testing"

	"weir/model/fields"
)

func TestSourceReturnsOnlyToItsNewestEras(t *testing.T) {
	root := func(n int) Lineage { return Lineage(fmt.Sprintf("%08d:1", n)) }
	s, now := source{history: history{lineage: root(0)}, time: 10}, int64(10)
	follow := func(lineage Lineage) uint64 {
		s.eras, s.lineage = s.erasOnLeaving(), lineage
		now += 10
		s.eras, s.time = new(Sources).erasAt(&s, point{5, now}, true), now

		if r := fields.NewReader(s.eras.append(nil)); !reflect.DeepEqual(readEras(&r), s.eras) || !r.Done() {
			t.Errorf("%+v is not read back", s.eras)
		}
		return s.eras.current
	}

	for n := 1; n <= erasMax; n++ {
		if era := follow(root(n)); era != uint64(n) {
			t.Fatalf("origin %d has the era %d", n, era)
		}
	}
	if era := follow(root(0).Extend("restored", 9)); era != erasMax {
		t.Errorf("a backup of a forgotten origin has the era %d, want that of its predecessor", era)
	}
	if era := follow(root(1).Extend("restored", 9)); era != 1 {
		t.Errorf("a backup of origin 1 has the era %d", era)
	}
}

func TestNewOriginBeginsAnEraWhateverItsClockSays(t *testing.T) {
	for _, c := range []struct {
		name  string
		first point
		era   uint64
	}{
		{name: "a clock that is right", first: point{7, 300}, era: 1},
		{name: "a clock that is a little behind", first: point{1, 150}, era: 1},
		{name: "a clock that was never set", first: point{7, 5}, era: 1},
		{name: "a promoted mirror from its start", first: point{1, 100}},
		{name: "a promoted mirror that has only later messages", first: point{7, 150}},
	} {
		copied := history{lineage: "AAAAAAAA:9", spans: []span{{incarnation: 1, first: point{1, 100}, last: point{9, 200}}}}
		sources := Sources{list: []source{{name: "O > >", time: 200, history: copied}}}
		s := &sources.list[0]
		s.eras, s.lineage, s.Incarnation = s.erasOnLeaving(), "BBBBBBBB:9", 2
		if era := sources.erasAt(s, c.first, true).current; era != c.era {
			t.Errorf("%s: the era is %d, want %d", c.name, era, c.era)
		}
	}
}
