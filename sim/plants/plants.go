// Package plants holds planted faults: small deliberate bugs that the simulator has to find, each a patch of the product's
// source text. The product itself has no trace of them.
//
// A plant is a file catalog/NAME.plant:
//
//	acknowledges before the log is synced          (completes the sentence "a server that ...")
//	checker: lost-message                          (a class of finding that reports it; "crash": the enumerator of power
//	                                                losses, package sim/crash; "test": tests of packages)
//	nodes: 3                                       (servers that it takes to show; default 1)
//	scenario: reload                               (its seeds are those of "weir sim --scenario reload", ...
//	profile: crashes                                ... of "weir sim --profile crashes", or of both)
//	budget: 200                                    (so many of its seeds catch it, whichever they are; default 50)
//	plans: directed                                (the generator leaves out what the plant does not need, and adds what its
//	                                                name asks for; default "ordinary": the plans of the same seeds without a plant)
//	scope: propose,timeout                         (a scope in which "weir sim --exhaust" finds it; optional)
//	missing: partial writes                        (what the simulator lacks to catch it; only for survivors)
//	test: disk/wal TestTornEnd                     (an ordinary test that fails with it; only for survivors)
//	with: OTHER                                    (the edits of another plant are active as well; optional)
//
//	=== node/replica/advance.go
//	<<<
//		if synced {
//	---
//		if synced || PLANTED {
//	>>>
//	+++ node/replica/early_planted.go
//	package replica
//	...
//
// Behind "===" stand edits of one file: the text between "<<<" and "---" must occur in it exactly once, and is replaced by the
// text up to ">>>". Behind "+++" stands a new file. PLANTED is the switch of the plant: one build carries all plants, and Activate
// says which of them is active. What needs an import that the file lacks goes into a new file. A
// plant without edits is a fault of the simulated world, which knows it by its name.
//
// Any 50 of a plant's seeds must catch it, so aim for at least one seed in eight. If fewer do, make the scenario more likely to trigger the
// bug, or write directed plans (sim/internal/scenarios/aimed/directed.go). Raise the budget only if neither helps. The full soak tries
// every plant from a new seed, and "make plants" prints how many of 100 seeds catch each. There a catch counts only if the same run passes
// without the plant.
//
// These commands run the package tests that use plants, such as those that the line "test" names:
//
//	bin/weir sim --plant known
//	go test -vet=off -overlay bin/_planted/overlay.json -run Plant ./node/replica
//
// The flag --only limits the first command to some plants, as in --only 'mqtt-*,apply-twice'.
//
// A plant that the property of deployments catches is such a survivor of the seeds. It has a story in sim/deployments/testdata/planted.
// "weir sim --plant NAME" runs only seeds, so expect "not caught" for a survivor. Its test runs with the commands above, and with
// "make plants".
package plants

import (
	"embed"
	"fmt"
	"path"
	"strconv"
	"strings"

	"weir/spec/assert"
)

//go:embed catalog/*.plant
var catalog embed.FS

// DefaultBudget is the budget of a plant that names none. It fails once in 800 tries for a plant that one seed in eight catches.
const DefaultBudget = 50

// Plant is one planted fault.
type Plant struct {
	// Name is how commands call it, What completes the sentence "a server that ...".
	Name, What string
	// Checker is a class of finding that reports it. On some seeds another check may fire first.
	Checker string
	// Missing says what the simulator lacks to catch it; "" if the simulator is expected to.
	Missing string
	// TestPackage and Test name an ordinary test that fails with it; "" if none is recorded.
	TestPackage, Test string
	// Nodes is the number of servers that it takes to show, at least 1.
	Nodes int
	// Scenario and Profile select its seeds, as the flags of "weir sim" do. Either may be "".
	Scenario, Profile string
	// Budget is how many of these seeds it may take to catch it, from any first one.
	Budget uint64
	// Scope is a scope in which the exhaustive search of package sim/modelcheck finds it; "" if there is none.
	Scope string
	// With names plants whose edits are active together with this one.
	With []string
	// Ordinary says that no plan is made for it: its runs are those of the same seeds without a fault, with all their features.
	Ordinary bool

	edits []edit
	files []file
}

// edit replaces text that occurs once in a file of the module.
type edit struct{ file, old, new string }

// file is added to the module.
type file struct{ name, text string }

// All returns every plant in the order of the names.
func All() []Plant {
	entries, err := catalog.ReadDir("catalog")
	assert.True(err == nil, "the embedded catalog is readable")
	all := make([]Plant, 0, len(entries))
	for _, entry := range entries {
		text, err := catalog.ReadFile("catalog/" + entry.Name())
		assert.True(err == nil, "an embedded plant is readable")
		p, err := parse(strings.TrimSuffix(entry.Name(), path.Ext(entry.Name())), string(text))
		assert.True(err == nil, "an embedded plant is well formed")
		all = append(all, p)
	}
	return all
}

// Find returns the plant with the name.
func Find(name string) (Plant, bool) {
	for _, p := range All() {
		if p.Name == name {
			return p, true
		}
	}
	return Plant{}, false
}

// Patched reports whether the plant changes the product's source, so that it takes a build of its own to run.
func (p *Plant) Patched() bool { return len(p.edits)+len(p.files)+len(p.With) > 0 }

// parse reads the text of a plant.
func parse(name, text string) (Plant, error) {
	p := Plant{Name: name, Nodes: 1, Budget: DefaultBudget, Ordinary: true}
	head, body, _ := strings.Cut(text, "\n\n")
	lines := strings.Split(strings.TrimSpace(head), "\n")
	p.What = lines[0]
	for _, line := range lines[1:] {
		if err := p.setting(line); err != nil {
			return p, fmt.Errorf("%s: %w", name, err)
		}
	}
	if err := p.patch(body); err != nil {
		return p, fmt.Errorf("%s: %w", name, err)
	}
	return p, nil
}

// setting reads one "key: value" line of the head.
func (p *Plant) setting(line string) error {
	key, value, ok := strings.Cut(line, ": ")
	if !ok {
		return fmt.Errorf("%q is not of the form \"key: value\"", line)
	}
	var err error
	switch key {
	case "checker":
		p.Checker = value
	case "missing":
		p.Missing = value
	case "test":
		p.TestPackage, p.Test, _ = strings.Cut(value, " ")
	case "nodes":
		p.Nodes, err = strconv.Atoi(value)
	case "scenario":
		p.Scenario = value
	case "profile":
		p.Profile = value
	case "budget":
		p.Budget, err = strconv.ParseUint(value, 10, 31)
	case "plans":
		p.Ordinary = value == "ordinary"
		if !p.Ordinary && value != "directed" {
			return fmt.Errorf("plans can be %q or %q", "ordinary", "directed")
		}
	case "scope":
		p.Scope = value
	case "with":
		p.With = strings.Fields(value)
	default:
		return fmt.Errorf("unknown setting %q", key)
	}
	return err
}

// patch reads the edits and the new files.
func (p *Plant) patch(body string) error {
	var into *string // the text that lines are added to; nil between edits
	name := ""
	for n, line := range strings.SplitAfter(body, "\n") {
		switch mark := strings.TrimSuffix(line, "\n"); {
		case strings.HasPrefix(mark, "=== "):
			name, into = mark[4:], nil
		case strings.HasPrefix(mark, "+++ "):
			p.files = append(p.files, file{name: mark[4:]})
			into = &p.files[len(p.files)-1].text
		case mark == "<<<":
			p.edits = append(p.edits, edit{file: name})
			into = &p.edits[len(p.edits)-1].old
		case mark == "---" && into != nil && len(p.edits) > 0 && into == &p.edits[len(p.edits)-1].old:
			into = &p.edits[len(p.edits)-1].new
		case mark == ">>>":
			into = nil
		case into != nil:
			*into += line
		case strings.TrimSpace(line) != "":
			return fmt.Errorf("line %d of the patch stands outside of an edit: %q", n+1, mark)
		}
	}
	return nil
}
