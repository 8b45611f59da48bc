package subs

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"weir/spec/ident"
)

// recorder is the other side of a link: what it was told.
type recorder struct {
	link  Link
	known map[string]uint64
}

func newRecorder(conn ident.Conn, up bool) *recorder {
	r := &recorder{known: map[string]uint64{}}
	r.link = Link{Conn: conn, Origin: fmt.Sprint(conn), Up: up, Announce: func(pattern, queue string, count uint64) {
		if r.known[pattern+" "+queue] = count; count == 0 {
			delete(r.known, pattern+" "+queue)
		}
	}}
	return r
}

// TestLinksKnowTheInterestOfOthers recounts after each change what each link has to know.
func TestLinksKnowTheInterestOfOthers(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 3))
		table := newTable(seed)
		if seed%2 == 0 {
			table.Leafs.Start() // otherwise the first link counts what exists
		}
		box := &inbox{}
		var subs []*Sub
		links := map[ident.Conn]*recorder{}
		for step := range 60 {
			switch {
			case step == 10 || step == 25:
				conn := ident.Conn(10 + step)
				r := newRecorder(conn, step == 25)
				links[conn] = r
				table.Leafs.Link(&r.link)
				for table.Leafs.AnnounceInitial(&r.link, 1+random.IntN(4)) {
				}
			case len(subs) > 0 && random.IntN(3) == 0:
				i := random.IntN(len(subs))
				table.Unsubscribe(subs[i])
				subs = slices.Delete(subs, i, i+1)
			default:
				s := &Sub{Conn: ident.Conn(1 + random.IntN(3)), Receiver: box, Pattern: []string{"a", "b.*", ">"}[random.IntN(3)], Queue: []string{"", "q"}[random.IntN(2)]}
				if len(links) > 0 && random.IntN(3) == 0 {
					s.Conn, s.Link, s.Members = 20, true, uint32(random.IntN(3))
					if len(links) > 1 && random.IntN(2) == 0 {
						s.Conn, s.Home, s.Upstream = 35, true, true
					}
					s.Origin = fmt.Sprint(s.Conn)
				}
				subs = append(subs, s)
				table.Subscribe(s)
			}
			for conn, r := range links {
				want := map[string]uint64{}
				for _, s := range subs {
					if s.Conn != conn && !(r.link.Up && s.Home && s.Link) {
						want[s.Pattern+" "+s.Queue] += uint64(s.weight())
					}
				}
				if got, wanted := shownKeys(r.known), shownKeys(want); got != wanted {
					t.Fatalf("seed %d, step %d, link %d: %s, want %s", seed, step, conn, got, wanted)
				}
			}
		}
	}
}

// shownKeys shows interests. Outside of groups only whether there is any counts.
func shownKeys(m map[string]uint64) string {
	var out []string
	for _, key := range slices.Sorted(maps.Keys(m)) {
		if key[len(key)-1] == ' ' {
			out = append(out, key)
		} else {
			out = append(out, fmt.Sprintf("%s %d", key, m[key]))
		}
	}
	return fmt.Sprint(out)
}
