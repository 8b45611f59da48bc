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
func WriteTable(out io.Writer, rows []Row) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "work\tunit\tweir\treference\tratio\tref. always\tratio always\tweir lazy\tratio lazy\tweir CPU us\tref. CPU us\t"+
		"weir syncs\tweir lock us\t  target\t")
	for _, row := range rows {
		target := row.target
		if row.RatioBare != nil {
			target += fmt.Sprintf(" (bare %.2f)", *row.RatioBare)
		}
		if row.Mosquitto != nil {
			target += fmt.Sprintf(" (Mosquitto %s, ratio %s)", number(row.Mosquitto), times(row.RatioMosquitto))
		}
		cells := []string{
			row.Work, row.Unit, number(row.Weir), number(row.PeerDefault), times(row.RatioDefault), number(row.PeerAlways), times(row.RatioAlways),
			number(row.WeirLazy), times(row.RatioLazy), times(row.WeirCPU), times(row.PeerCPU), fraction(row.WeirSyncs), times(row.WeirLock), "  " + target,
		}
		fmt.Fprintln(w, strings.Join(cells, "\t")+"\t")
	}
	return w.Flush()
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
