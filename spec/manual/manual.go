// Package manual keeps the tables of the manual equal to the texts that the code already has, such as the labels of a metric. The test of
// the package that owns the texts calls Column. With the flag -rewrite-manual, that test writes them into the page.
package manual

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite-manual", false, "write the texts of the code into the tables of the manual")

// Column checks the cells below a heading in the tables of a page. cells has the text for each name, and a row belongs to the name that
// its first cell has in backquotes. Each name needs a row, which an author adds to the table where it fits. Other rows may say anything.
func Column(t *testing.T, file, heading string, cells map[string]string) {
	t.Helper()
	page, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}

	filled, missing := fill(string(page), heading, cells)
	for _, name := range missing {
		t.Errorf("%s has no row for `%s` in a table with the column %q; add one, and run this test with -rewrite-manual", file, name, heading)
	}

	if *rewrite {
		if err := os.WriteFile(file, []byte(filled), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	have := strings.Split(string(page), "\n")
	for i, want := range strings.Split(filled, "\n") {
		if have[i] != want {
			t.Errorf("%s:%d differs from the code; correct the text in the code, and run this test with -rewrite-manual\nhave %s\nwant %s",
				file, i+1, have[i], want)
		}
	}
}

// fill returns the page with the cells in the columns of a heading, and the sorted names for which it has found no row.
func fill(page, heading string, cells map[string]string) (filled string, missing []string) {
	unplaced := maps.Clone(cells)
	lines := strings.Split(page, "\n")
	column := -1
	for i, line := range lines {
		if !strings.HasPrefix(line, "|") {
			continue
		}

		row := strings.Split(line, "|")
		beginsTable := i == 0 || !strings.HasPrefix(lines[i-1], "|")
		if beginsTable {
			column = slices.Index(row, " "+heading+" ")
			continue
		}

		name := strings.Trim(row[1], " `")
		text, generated := cells[name]
		hasCell := column > 0 && column < len(row)-1
		if generated && hasCell {
			row[column] = pad(text)
			lines[i] = strings.Join(row, "|")
			delete(unplaced, name)
		}
	}
	return strings.Join(lines, "\n"), slices.Sorted(maps.Keys(unplaced))
}

func pad(text string) string {
	if text == "" {
		return " "
	}
	return fmt.Sprintf(" %s ", text)
}
