//go:build unix

package bench

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
)

// WriteTable prints rows for a person. Ratios above 1 mean that Weir is the better one; "bare" is the loop of write
// and fdatasync of the same run. "always" compares servers that both sync before they acknowledge, "lazy" servers that both do not.
// A median is followed by its lowest and highest round.
func WriteTable(out io.Writer, rows []Row) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "work\tunit\tweir\treference\tratio\tref. always\tratio always\tweir lazy\tratio lazy\tweir CPU us\tref. CPU us\t"+
		"weir syncs\tweir lock us\t")
	for _, row := range rows {
		notes := ""
		if row.RatioBare != nil {
			notes += fmt.Sprintf(" (bare %.2f)", *row.RatioBare)
		}
		if row.Mosquitto != nil {
			notes += fmt.Sprintf(" (Mosquitto %s, ratio %s)", number(row.Mosquitto), ratioText(row.PairedMosquitto, row.RatioMosquitto))
		}
		cells := []string{
			row.Work, row.Unit, withSpread(row.Weir, row.WeirSpread),
			withSpread(row.PeerDefault, row.PeerDefaultSpread), ratioText(row.PairedDefault, row.RatioDefault),
			withSpread(row.PeerAlways, row.PeerAlwaysSpread), ratioText(row.PairedAlways, row.RatioAlways),
			withSpread(row.WeirLazy, row.WeirLazySpread), ratioText(row.PairedLazy, row.RatioLazy),
			times(row.WeirCPU), times(row.PeerCPU), fraction(row.WeirSyncs), times(row.WeirLock), notes,
		}
		fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
	return w.Flush()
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
		return "-"
	}
	return format(*v)
}

func times(v *float64) string {
	if v == nil {
		return "-"
	}
	return strconv.FormatFloat(*v, 'f', 2, 64)
}

func fraction(v *float64) string {
	if v == nil {
		return "-"
	}
	return strconv.FormatFloat(*v, 'f', 4, 64)
}

// format prints a figure with the digits that a noisy machine can justify.
func format(v float64) string {
	if v < 100 {
		return strconv.FormatFloat(v, 'f', 1, 64)
	}
	return strconv.FormatFloat(v, 'f', 0, 64)
}
