package main

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
)

// listHeader is the first line of a list of conditions. The columns from the file on, without the line and the class, are the identity.
const listHeader = "seeds\tfile\tline\tfunction\tfires when\tordinal\tclass\tcondition\n"

func writeList(name string, conditions []condition) error {
	text := []byte(listHeader)
	for _, c := range conditions {
		text = fmt.Appendf(text, "%d\t%s\t%d\t%s\t%t\t%d\t%s\t%s\n", c.seeds, c.file, c.line, c.function, c.firesWhen, c.ordinal, c.class, c.text)
	}
	return os.WriteFile(name, text, 0o644)
}

// readCounts returns by ID the number of seeds of each condition in a list.
func readCounts(name string) (map[uint64]int, error) {
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	rows, isList := strings.CutPrefix(string(text), listHeader)
	if !isList {
		return nil, fmt.Errorf("%s is no list of conditions; give the %s of an earlier run", name, countsFile)
	}

	counts := map[uint64]int{}
	for row := range strings.Lines(rows) {
		if strings.Count(row, "\t") != strings.Count(listHeader, "\t") {
			return nil, fmt.Errorf("%s: the row %q does not have the columns of the header", name, row)
		}
		column := strings.Split(strings.TrimSuffix(row, "\n"), "\t")
		seeds, seedsErr := strconv.Atoi(column[0])
		firesWhen, valueErr := strconv.ParseBool(column[4])
		ordinal, ordinalErr := strconv.Atoi(column[5])
		if err := errors.Join(seedsErr, valueErr, ordinalErr); err != nil {
			return nil, fmt.Errorf("%s: in the row %q: %w", name, row, err)
		}
		i := identity{file: column[1], function: column[3], firesWhen: firesWhen, ordinal: ordinal, text: column[7]}
		counts[i.id()] = seeds
	}
	return counts, nil
}
