package table

import (
	"errors"
	"io/fs"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"weir/sim/internal/plan"
)

func TestListedSitesAreThoseOfTheServer(t *testing.T) {
	call := regexp.MustCompile(`\.(?:Now|At)\("([^"]+)",`)
	module := os.DirFS("../../..")
	var used []string
	collect := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := fs.ReadFile(module, path)
		for _, match := range call.FindAllSubmatch(source, -1) {
			used = append(used, string(match[1]))
		}
		return err
	}
	for _, dir := range []string{"disk", "model", "node", "transport"} {
		if err := fs.WalkDir(module, dir, collect); err != nil {
			t.Fatal(err)
		}
	}

	for i, site := range BuggifySites {
		if !slices.Contains(used, site) || slices.Index(BuggifySites, site) != i {
			t.Errorf("the site %q is listed twice, or the server does not use it", site)
		}
	}
	for _, row := range Rows {
		used = append(used, row.Buggify...)
	}
	if err := validateBuggify(&plan.Plan{Buggify: used}); err != nil {
		t.Errorf("the server or a scenario uses a site that is not listed: %v", err)
	}
}

func TestSeedsDrawSomeSites(t *testing.T) {
	seeds := map[string]int{}
	for seed := range uint64(300) {
		p := plan.Healthy(seed, 1)
		p.Faults = []plan.Fault{{Kind: plan.FaultCrash}} // see faultlikeSites
		sites := drawBuggify(p, ordinary)
		if len(sites) == 0 {
			seeds["none"]++
		}
		for _, site := range sites {
			seeds[site]++
		}
		if sites := drawBuggify(p, plan.Options{Swarm: true, Buggify: "none"}); sites != nil {
			t.Fatalf("seed %d has %v, want none", seed, sites)
		}
	}
	for _, site := range append([]string{"none"}, BuggifySites...) {
		if seeds[site] < 20 {
			t.Errorf("only %d of 300 seeds have %s", seeds[site], site)
		}
	}
}

func TestChoiceOfSitesKeepsTheFaultsOfASeed(t *testing.T) {
	for seed := range uint64(30) {
		drawn := Generate(seed, plan.Options{Swarm: true, Nodes: 3})
		chosen := Generate(seed, plan.Options{Swarm: true, Nodes: 3, Buggify: "none"})
		if chosen.Buggify != nil || !reflect.DeepEqual(chosen.Faults, drawn.Faults) || !reflect.DeepEqual(chosen.Ops, drawn.Ops) {
			t.Errorf("seed %d with no sites has the sites %v, and %d of %d faults", seed, chosen.Buggify, len(chosen.Faults), len(drawn.Faults))
		}
	}
}

func TestUnknownSiteIsRefused(t *testing.T) {
	p := Generate(1, plan.Options{Scenario: "backup", Buggify: "slow-backups,typo"}).Clone()
	if err := Validate(p); !errors.Is(err, plan.ErrInvalid) || !strings.Contains(err.Error(), `"typo"`) {
		t.Errorf("got %v, want an error that names the site", err)
	}
}
