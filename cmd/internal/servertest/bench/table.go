//go:build unix

package bench

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
)

// unmeasured stands in the table for a figure that was not measured.
const unmeasured = "-"

// tableColumn is a column of the printed table.
type tableColumn struct {
	title string
	cell  func(Row) string
}

var tableColumns = []tableColumn{
	{"work", func(r Row) string { return r.Work }},
	{"unit", func(r Row) string { return r.Unit }},
	{"weir", func(r Row) string { return withSpread(r.Weir, r.WeirSpread) }},
	{"reference", func(r Row) string { return withSpread(r.PeerDefault, r.PeerDefaultSpread) }},
	{"ratio", func(r Row) string { return ratioText(r.PairedDefault, r.RatioDefault) }},
	{"ref. always", func(r Row) string { return withSpread(r.PeerAlways, r.PeerAlwaysSpread) }},
	{"ratio always", func(r Row) string { return ratioText(r.PairedAlways, r.RatioAlways) }},
	{"weir lazy", func(r Row) string { return withSpread(r.WeirLazy, r.WeirLazySpread) }},
	{"ratio lazy", func(r Row) string { return ratioText(r.PairedLazy, r.RatioLazy) }},
	{"weir CPU us", func(r Row) string { return times(r.WeirCPU) }},
	{"ref. CPU us", func(r Row) string { return times(r.PeerCPU) }},
	{"weir syncs", func(r Row) string { return fraction(r.WeirSyncs) }},
	{"weir lock us", func(r Row) string { return times(r.WeirLock) }},
}

// legend explains the terms of the table.
var legend = []struct{ term, meaning string }{
	{"ratio", "above 1, Weir is better, also for times and sizes; a range gives the lowest and the highest round"},
	{"reference", "the other server with its defaults; nats-server then acknowledges without waiting for a sync, unlike Weir"},
	{"always", "the reference server with sync_interval: always, so that both servers sync before they acknowledge"},
	{"lazy", "Weir with unsafe_ack_before_sync, so that neither server waits for a sync"},
	{"B/B", "bytes that the server with the most writes has written per byte of payload; for memory, its peak per byte in flight"},
	{"CPU us", "microseconds of processor time per operation, summed over the servers"},
	{"syncs", "fsyncs of the write-ahead log per operation, summed over the servers"},
	{"lock us", "microseconds per operation under the lock of Weir's engine, summed over the servers"},
	{"load-", "measured in short turns; -wait and -longest-wait are the median and the longest synchronous publish of a turn, by a small client"},
	{"client-cpu", "microseconds of processor time per operation that the benchmark's own clients have used"},
	{"floor", "a server in a process of its own that only writes, syncs and answers"},
	{"steal-time", "the share of the processors' time that the hypervisor took during the measurement; 1 % can decide a 99th percentile"},
	{"bare", "a loop that only writes and syncs; in parentheses, Weir's rate divided by the rate of that loop"},
}

// WriteTable prints rows for a person, followed by a legend of the terms that occur. It leaves out the columns that have no figure.
// A median is followed by its lowest and highest round.
func WriteTable(out io.Writer, rows []Row) error {
	columns := slices.DeleteFunc(slices.Clone(tableColumns), func(c tableColumn) bool {
		return !slices.ContainsFunc(rows, func(r Row) bool { return c.cell(r) != unmeasured })
	})

	var table strings.Builder
	for _, c := range columns {
		table.WriteString(c.title + "\t")
	}
	table.WriteString("\n")
	for _, row := range rows {
		for _, c := range columns {
			table.WriteString(c.cell(row) + "\t")
		}
		table.WriteString(notesOf(row) + "\n")
	}

	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	if _, err := fmt.Fprintln(w, table.String()); err != nil {
		return err
	}
	for _, entry := range legend {
		if strings.Contains(table.String(), entry.term) {
			fmt.Fprintf(w, "%s:\t %s\n", entry.term, entry.meaning)
		}
	}
	return w.Flush()
}

// notesOf returns the comparisons that too few rows have for a column.
func notesOf(row Row) (notes string) {
	if row.RatioBare != nil {
		notes += fmt.Sprintf(" (bare %.2f)", *row.RatioBare)
	}
	if row.Mosquitto != nil {
		notes += fmt.Sprintf(" (Mosquitto %s, ratio %s)", number(row.Mosquitto), ratioText(row.PairedMosquitto, row.RatioMosquitto))
	}
	return notes
}

func withSpread(median *float64, s *Spread) string {
	if s == nil {
		return number(median)
	}
	return fmt.Sprintf("%s (%s-%s)", number(median), format(s.Min), format(s.Max))
}

// ratioText prints the ratios of the rounds, or the plain ratio for a row that does not have several pairs.
func ratioText(p *Paired, plain *float64) string {
	if p == nil || p.Rounds < 2 {
		return times(plain)
	}
	return fmt.Sprintf("%.2f (%.2f-%.2f)", p.Median, p.Min, p.Max)
}

func number(v *float64) string {
	if v == nil {
		return unmeasured
	}
	return format(*v)
}

func times(v *float64) string {
	if v == nil {
		return unmeasured
	}
	return strconv.FormatFloat(*v, 'f', 2, 64)
}

func fraction(v *float64) string {
	if v == nil {
		return unmeasured
	}
	return strconv.FormatFloat(*v, 'f', 4, 64)
}

// format prints a figure with the digits that a noisy machine can justify.
func format(v float64) string {
	if v < 10 {
		return strconv.FormatFloat(v, 'f', 2, 64)
	}
	if v < 100 {
		return strconv.FormatFloat(v, 'f', 1, 64)
	}
	return strconv.FormatFloat(v, 'f', 0, 64)
}
