package main

import (
	"fmt"
	"io"
	"slices"
)

// oftenSeeds is the number of seeds from which a condition fires often. A bug that acts in so many seeds is usually caught.
const oftenSeeds = 10

// legend explains the terms of the table.
const legend = `An operand of && fires when it is false, and any other condition fires when it is true.
Conditions that only reject malformed data or serve older versions are counted apart, and are in no other column.
`

// tally is a row of the table. The first three fields count only ordinary conditions.
type tally struct{ conditions, fired, often, apart, apartUnfired int }

func (t *tally) add(c condition) {
	if c.class != ordinary {
		t.apart++
		if c.seeds == 0 {
			t.apartUnfired++
		}
		return
	}
	t.conditions++
	if c.seeds > 0 {
		t.fired++
	}
	if c.seeds >= oftenSeeds {
		t.often++
	}
}

// printTable prints a row for each tree that has some of the conditions, a subtotal of the core trees, and the total.
func printTable(out io.Writer, conditions []condition) {
	const layout = "%-34v %10v %8v %8v %13v %8v %14v\n"
	row := func(title string, trees ...string) {
		var t tally
		for _, c := range conditions {
			if slices.Contains(trees, treeOf(c.file, countedTrees)) {
				t.add(c)
			}
		}
		share := func(n int) string { return fmt.Sprintf("%.1f%%", 100*float64(n)/float64(t.conditions)) }
		if t.conditions > 0 {
			fmt.Fprintf(out, layout, title, t.conditions, t.conditions-t.fired, share(t.fired), share(t.often), t.apart, t.apartUnfired)
		}
	}

	fmt.Fprintf(out, layout, "package, with its subpackages", "conditions", "unfired", "fired", fmt.Sprintf("in %d+ seeds", oftenSeeds), "apart", "unfired apart")
	for i, tree := range countedTrees {
		row("  "+tree, tree)
		if i == len(coreTrees)-1 {
			row("storage, replication and delivery", coreTrees...)
		}
	}
	row("total", countedTrees...)
}
