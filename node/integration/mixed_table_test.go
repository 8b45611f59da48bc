package integration

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
)

var rewriteMixedTable = flag.Bool("rewrite", false, "write the table of TestMixedLoads from the present figures")

const (
	mixedTableFile    = "testdata/mixed_loads.txt"
	mixedTableCommand = "go test ./node/integration -run TestMixedLoads -rewrite"

	// mixedTolerance is the fraction by which a figure may be worse than the table.
	mixedTolerance = 0.1
	// waitRounding is the most that the table takes from a wait by rounding it, in milliseconds.
	waitRounding = 0.005
)

const mixedTableHeading = `# What each kind of client gets beside others, in virtual time. The rows of a paragraph run at the same time; mixed_loads_test.go defines them.
# TestMixedLoads fails if a rate or a wait is over 10% worse than here. This command writes the table:
#
#     ` + mixedTableCommand + `
#
# The rate counts the operations of all clients of a row. An operation is a publish or a batch until its PubAcks, a message until its
# delivery, or a worker's wait between two jobs. R3 means three replicas. The last column counts the syncs of an average server. It is not
# checked, because faster clients also cause more syncs.
`

// mixedKey names a row of the table.
type mixedKey struct{ sync, load, clients string }

// mixedFigures has the operations in a second, and how long clients wait for them.
type mixedFigures struct{ rate, meanMillis, longestMillis float64 }

type mixedRow struct {
	mixedKey
	mixedFigures
	syncRate float64 // of the whole load
}

type mixedTable map[mixedKey]mixedFigures

// check fails the test for each figure that is worse than the table allows.
func (table mixedTable) check(t *testing.T, rows []mixedRow) {
	for _, row := range rows {
		want, found := table[row.mixedKey]
		if !found {
			t.Errorf("%s: the table has no such row", row.clients)
			continue
		}
		for _, loss := range row.lossesAgainst(want) {
			t.Errorf("%s: %s", row.clients, loss)
		}
	}
	if t.Failed() {
		t.Log("if this price is intended, run: " + mixedTableCommand)
	}
}

func (f mixedFigures) lossesAgainst(table mixedFigures) (losses []string) {
	if f.rate < table.rate*(1-mixedTolerance) {
		losses = append(losses, fmt.Sprintf("the rate has fallen from %.1f to %.1f a second", table.rate, f.rate))
	}
	if f.meanMillis > table.meanMillis*(1+mixedTolerance)+waitRounding {
		losses = append(losses, fmt.Sprintf("the mean wait has risen from %.2f to %.2f ms", table.meanMillis, f.meanMillis))
	}
	if f.longestMillis > table.longestMillis*(1+mixedTolerance)+waitRounding {
		losses = append(losses, fmt.Sprintf("the longest wait has risen from %.2f to %.2f ms", table.longestMillis, f.longestMillis))
	}
	return losses
}

// readMixedTable returns nil if the table is about to be rewritten, so that the command also repairs a conflict of a merge.
func readMixedTable(t *testing.T) mixedTable {
	if *rewriteMixedTable {
		return nil
	}
	text, err := os.ReadFile(mixedTableFile)
	if err != nil {
		t.Fatal(err)
	}

	table := mixedTable{}
	for line := range strings.Lines(string(text)) {
		if strings.TrimSpace(line) == "" || strings.HasPrefix(line, "#") {
			continue
		}
		cells := strings.Split(line, "|")
		if len(cells) != 4 {
			t.Fatalf("%s: %q is not a row", mixedTableFile, line)
		}
		var f mixedFigures
		if _, err := fmt.Sscan(cells[3], &f.rate, &f.meanMillis, &f.longestMillis); err != nil {
			t.Fatalf("%s: %q: %v", mixedTableFile, line, err)
		}
		table[mixedKey{sync: strings.TrimSpace(cells[0]), load: strings.TrimSpace(cells[1]), clients: strings.TrimSpace(cells[2])}] = f
	}
	return table
}

func writeMixedTable(t *testing.T, rows []mixedRow) {
	// The columns have fixed widths, so that a diff shows only the rows whose figures have changed.
	const names = "%-6s | %-18s | %-27s |"

	text := []byte(mixedTableHeading)
	var previous mixedKey
	for _, r := range rows {
		if r.sync != previous.sync {
			text = fmt.Appendf(text, "\n"+names+" %9s %14s %17s %8s\n", "# sync", "load", "clients", "rate/s", "mean wait, ms", "longest wait, ms", "syncs/s")
		}
		line := fmt.Sprintf(names+" %9.1f %14.2f %17.2f", r.sync, r.load, r.clients, r.rate, r.meanMillis, r.longestMillis)
		if r.load != previous.load {
			line = fmt.Sprintf("\n%s %8.0f", line, r.syncRate)
		}
		text = fmt.Appendln(text, line)
		previous = r.mixedKey
	}
	if err := os.WriteFile(mixedTableFile, text, 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestMixedFiguresMayBeATenthWorse(t *testing.T) {
	table := mixedFigures{rate: 100, meanMillis: 10, longestMillis: 20}
	for got, want := range map[mixedFigures]int{
		{rate: 200, meanMillis: 5, longestMillis: 5}:      0,
		{rate: 91, meanMillis: 10.9, longestMillis: 21.9}: 0,
		{rate: 89, meanMillis: 10, longestMillis: 20}:     1,
		{rate: 100, meanMillis: 11.1, longestMillis: 20}:  1,
		{rate: 100, meanMillis: 10, longestMillis: 22.1}:  1,
	} {
		if losses := got.lossesAgainst(table); len(losses) != want {
			t.Errorf("%+v has the losses %q, want %d", got, losses, want)
		}
	}
}
