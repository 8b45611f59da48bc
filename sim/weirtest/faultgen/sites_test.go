package faultgen_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"weir/sim/weirtest"
	"weir/sim/weirtest/faultgen"
	"weir/spec/gate"
)

var fleet = []weirtest.Option{weirtest.Site("shop", ""), weirtest.Site("plant", "", weirtest.Servers(3))}

func TestSchedulesHitEverySiteAndLinkWithinTheirBounds(t *testing.T) {
	servers := map[string]int{"": 5, "shop": 1, "plant": 3}
	seen := map[string]bool{}
	schedules := faultgen.SchedulesWithSites(5, during, fleet...)
	for seed := range 300 {
		for _, f := range schedules.Example(seed) {
			inWindow := f.At >= 0 && f.For > 0 && f.At+f.For <= during
			exist := servers[f.Site] > 0 && !slices.ContainsFunc(f.Servers, func(n int) bool { return n >= servers[f.Site] })
			ofLink := f.Kind == weirtest.CutLink || f.Kind == weirtest.StallLink
			if !inWindow || !exist || ofLink && f.Site == "" {
				t.Fatalf("a schedule has %#v", f)
			}
			seen[fmt.Sprint(f.Site, f.Kind, f.Aim.Message != 0)] = true
		}
	}
	for _, site := range []string{"shop", "plant"} {
		for _, kind := range []weirtest.Kind{weirtest.CutLink, weirtest.StallLink, weirtest.ThinLink, weirtest.Shutdown, weirtest.PowerOff, weirtest.Pause} {
			if !seen[fmt.Sprint(site, kind, false)] || !seen[fmt.Sprint(site, kind, true)] {
				t.Errorf("the fault %q does not hit the site %s both by the clock and aimed", kind, site)
			}
		}
	}
}

// The application believes that a core NATS message always reaches the hub. The property plays only the faults of links, so that the
// smallest case is known.
func TestCheckShrinksToOneFaultOfALink(t *testing.T) {
	gate.Only(t, "runs a property in a process of its own")
	if os.Getenv(child) == "" {
		out, err := runAsChild(t, "-rapid.checks=100", "-rapid.shrinktime=5m")
		want := regexp.MustCompile(`(?s)draw faults: weirtest\.Schedule\{\n\s*\{Kind: weirtest\.CutLink, Site: "shop",[^\n]*\n\s*\}\n` +
			`.*the link from shop-server-0 to server-0 is down.*faultgen\.Replay.*Site: "shop"`)
		if err == nil || !want.MatchString(out) {
			t.Errorf("got %v:\n%s", err, out)
		}
		return
	}

	faultgen.Check(t, 1, during, rapid.Just(0), func(t faultgen.T, c *weirtest.Cluster, faults weirtest.Schedule, _ int) {
		sub := must(c.Connect().SubscribeSync("sales"))
		till := c.Site("shop").Connect()
		time.Sleep(time.Second)
		c.Play(slices.DeleteFunc(faults, func(f weirtest.Fault) bool { return f.Kind != weirtest.CutLink && f.Kind != weirtest.StallLink }))
		for range 10 {
			_ = till.Publish("sales", nil) // the count below shows a failure
			time.Sleep(time.Second)
		}
		c.Heal()
		time.Sleep(time.Second)
		if n, _, _ := sub.Pending(); n != 10 {
			t.Fatalf("the hub has %d of 10 sales", n)
		}
	}, weirtest.Site("depot", ""), weirtest.Site("shop", ""))
}
