package metrics

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// sharedLabels emits gauges that share the memory of their labels. A consumer has ten series of seventeen labels, of which usually one
// differs from those of the consumer before it. The library would copy them all, which takes most of the memory of a scrape.
type sharedLabels struct {
	pairs []*dto.LabelPair
}

// set chooses the labels of the following gauges. All families must have the same names of labels. It may change values.
func (l *sharedLabels) set(f family, values []string) {
	for i := range values {
		values[i] = strings.ToValidUTF8(values[i], "?")
	}

	pairs := prometheus.MakeLabelPairs(f.desc, values)
	for i, before := range l.pairs {
		if before.GetValue() == pairs[i].GetValue() {
			pairs[i] = before
		}
	}
	l.pairs = pairs
}

func (l *sharedLabels) emit(out chan<- prometheus.Metric, f family, value float64) {
	out <- gauge{f.desc, l.pairs, value}
}

// gauge implements prometheus.Metric.
type gauge struct {
	desc   *prometheus.Desc
	labels []*dto.LabelPair
	value  float64
}

func (g gauge) Desc() *prometheus.Desc { return g.desc }

func (g gauge) Write(m *dto.Metric) error {
	m.Label, m.Gauge = g.labels, &dto.Gauge{Value: new(g.value)}
	return nil
}
