package subs

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// TestFinderSeesEveryChange compares a finder's cache with the table while subscriptions come and go, some of them in bulk.
func TestFinderSeesEveryChange(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	table, finder := NewTable(r), &Finder{}
	patterns := []string{"a", "a.b", "a.b.c", "a.*", "a.>", "*", ">", "a.*.c", "x.1", "x.2"}
	subjects := []string{"a", "a.b", "a.c", "a.b.c", "a.b.d", "x.1", "x.2", "x.3", "y", "a..b"}
	var subs []*Sub
	hits := 0
	for step := range 20_000 {
		switch at := r.IntN(max(len(subs), 1)); {
		case r.IntN(8) > 0:
		case len(subs) < 12 && r.IntN(2) == 0:
			s := &Sub{Conn: 1, Receiver: &inbox{}, Pattern: patterns[r.IntN(len(patterns))], Queue: []string{"", "", "q"}[r.IntN(3)]}
			if r.IntN(20) == 0 {
				s.Conn = 0 // the server itself
			}
			table.Subscribe(s)
			subs = append(subs, s)
		case len(subs) > 0:
			table.Unsubscribe(subs[at])
			subs = slices.Delete(subs, at, at+1)
		}
		to := []byte(subjects[r.IntN(len(subjects))])
		got, direct, hit := finder.Find(table, to)
		want := table.Match(to)
		ofServer := func(s *Sub) bool { return s.Conn == 0 }
		concerned := slices.ContainsFunc(want.Plain, ofServer)
		for _, g := range want.Groups {
			concerned = concerned || slices.ContainsFunc(g.Members, ofServer)
		}
		if hit {
			hits++
		}
		if direct == concerned {
			t.Fatalf("step %d: %s: direct is %v", step, to, direct)
		}
		if direct && shape(got) != shape(want) || !direct && !got.Empty() {
			t.Fatalf("step %d: %s: found %s, want %s", step, to, shape(got), shape(want))
		}
	}
	if hits < 5000 {
		t.Errorf("the finder remembered only %d results", hits)
	}
}

func shape(r *Result) string {
	text := fmt.Sprint(r.Plain)
	for _, g := range r.Groups {
		text += fmt.Sprint(g.Name, g.Members)
	}
	return text
}

// TestFinderLeavesManyToTheTable has more subscribers than a message may reach directly.
func TestFinderLeavesManyToTheTable(t *testing.T) {
	table, finder := NewTable(rand.NewPCG(1, 2)), &Finder{}
	for range FastPathMax {
		table.Subscribe(&Sub{Conn: 1, Receiver: &inbox{}, Pattern: "a"})
	}
	if got, direct, _ := finder.Find(table, []byte("a")); !direct || len(got.Plain) != FastPathMax {
		t.Errorf("of %d subscriptions %d were found", FastPathMax, len(got.Plain))
	}
	table.Subscribe(&Sub{Conn: 1, Receiver: &inbox{}, Pattern: "*"})
	if got, direct, _ := finder.Find(table, []byte("a")); direct || !got.Empty() {
		t.Errorf("%d subscriptions were found", len(got.Plain))
	}
}
