package auth

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestIndexedRulesAnswerAsTheirEntriesDo(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	draw := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	text := func(tokens ...string) string {
		var parts []string
		for range random.IntN(4) {
			parts = append(parts, draw(tokens...))
		}
		return strings.Join(append(parts, draw("a", "b", "c", "d", "*", ">")), ".")
	}

	answers := map[findings]int{}
	for range 200 {
		var indexed ruleList
		for range fewRules + 1 + random.IntN(fewRules) {
			pattern := draw("a", "b", "c", "d", "e", "*") + "." + text("a", "b", "c", "*")
			indexed.add(rule{pattern: pattern, queue: draw("", "", "q", "q.1", "q.*", ">", ">.q")})
		}
		if indexed.index == nil {
			t.Fatalf("%d entries have no index", len(indexed.entries))
		}
		scanned := ruleList{entries: indexed.entries}

		for range 100 {
			// Clients can also send empty tokens, and a ">" that is not at the end.
			asked, queue := []byte(text("a", "a", "b", "b", "c", "f", "*", "*", "", ">")), []byte(draw("", "q", "q.1", "q.*", "r", ">.q"))
			for _, wanted := range []relation{matching, covering, overlapping} {
				got, want := indexed.search(wanted, asked, queue), scanned.search(wanted, asked, queue)
				if got != want {
					t.Fatalf("%v %q in the group %q is %+v, want %+v, in %v", wanted, asked, queue, got, want, indexed.entries)
				}
				answers[got]++
			}
			if got, want := indexed.matches(asked), scanned.matches(asked); got != want {
				t.Fatalf("a match of %q is %t, want %t, in %v", asked, got, want, indexed.entries)
			}
		}
	}
	if len(answers) != 6 {
		t.Errorf("only these of the six possible answers were compared: %v", answers)
	}
}

// A session with 10,000 filters asks these questions for each filter, and some of them for each message.
func TestChecksDoNotReadThousandsOfRules(t *testing.T) {
	var config PermissionsConfig
	for i := range 1000 {
		allowed, denied := fmt.Sprint("f.", i, ".>"), fmt.Sprint("f.", i, ".secret")
		config.Publish = Rules{Allow: append(config.Publish.Allow, allowed), Deny: append(config.Publish.Deny, denied)}
		config.Subscribe = Rules{Allow: append(config.Subscribe.Allow, allowed, allowed+" q"), Deny: append(config.Subscribe.Deny, denied)}
	}
	p, err := NewPermissions(config)
	if err != nil {
		t.Fatal(err)
	}
	digest, checksum := p.SubscribeDigest(), p.SubscribeChecksum()

	// Any answer that comes from reading the entries is wrong from here on.
	for _, list := range []*ruleList{&p.publishAllow, &p.publishDeny, &p.subscribeAllow, &p.subscribeDeny, &p.ordinaryDeny} {
		clear(list.entries)
	}
	open, secret, wide := []byte("f.999."+strings.Repeat("long", 20)), []byte("f.999.secret"), []byte("f.999.*")
	allocations := testing.AllocsPerRun(10, func() {
		for i, right := range [...]bool{
			p.MayPublish(open), !p.MayPublish(secret), !p.MayPublishAll(wide),
			p.MaySubscribe(open, nil), p.MaySubscribe(wide, []byte("q")), !p.MaySubscribe(wide, []byte("r")), !p.MaySubscribe(secret, nil),
			p.MayDeliver(open, "q"), !p.MayDeliver(secret, ""), p.Filters(wide), p.FiltersOrdinary("f.999.*"),
			p.SubscribeDigest() == digest, p.SubscribeChecksum() == checksum,
		} {
			if !right {
				t.Fatalf("answer %d is wrong", i)
			}
		}
	})
	if allocations > 0 {
		t.Errorf("the checks allocate %v times", allocations)
	}
}
