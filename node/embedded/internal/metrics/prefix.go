package metrics

import (
	"regexp"
	"strings"

	dto "github.com/prometheus/client_model/go"
)

// validPrefix matches what may begin the name of a metric, and the empty text.
var validPrefix = regexp.MustCompile(`^([a-zA-Z_][a-zA-Z0-9_]{0,63})?$`)

// replacePrefix does what the exporter's flag -prefix does: it replaces both "gnatsd" and "jetstream" at the start of names.
func replacePrefix(families []*dto.MetricFamily, prefix string) {
	if prefix == "" {
		return
	}
	for _, f := range families {
		if system, rest, _ := strings.Cut(f.GetName(), "_"); system == "gnatsd" || system == "jetstream" {
			f.Name = new(prefix + "_" + rest)
		}
	}
}
