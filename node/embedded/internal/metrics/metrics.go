// Package metrics describes a running server to Prometheus, in the names of prometheus-nats-exporter, so that dashboards and alert rules
// that were written for it work without it. What only this server knows has names that begin with "weir_".
package metrics

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"

	"weir/node/monitor"
)

// Handler answers scrapes.
type Handler struct {
	source  monitor.Source
	process *prometheus.Registry // of the Go runtime and of the process
}

// New returns a handler that describes the source.
func New(source monitor.Source) *Handler {
	h := &Handler{source: source, process: prometheus.NewRegistry()}
	h.process.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return h
}

// ServeHTTP answers a scrape. The parameter "jsz" says how much it tells about JetStream, in the words of the exporter's flag: accounts,
// streams, or consumers, which is the default. The parameter "prefix" is the exporter's flag of that name.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	prefix := r.URL.Query().Get("prefix")
	if !validPrefix.MatchString(prefix) {
		http.Error(w, "prefix takes up to 64 letters, digits and underscores, and does not begin with a digit", http.StatusBadRequest)
		return
	}

	own := prometheus.NewRegistry()
	s := &scrape{source: h.source, detail: r.URL.Query().Get("jsz")}
	own.MustRegister(s)
	gather := prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		families, err := prometheus.Gatherers{h.process, own}.Gather()
		if s.panicked {
			return nil, err
		}
		replacePrefix(families, prefix)
		return families, err
	})
	// One bad series, such as a duplicate after names were made valid UTF-8, is left out and counted; it must not cost all others.
	promhttp.HandlerFor(gather, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError, Registry: h.process}).ServeHTTP(w, r)
}

// scrape collects the metrics of one request. It describes none beforehand: which ones there are depends on the server.
type scrape struct {
	source monitor.Source
	detail string
	// panicked is set if the collection broke off, so that an unknown part is missing.
	panicked bool
}

// Describe implements prometheus.Collector.
func (*scrape) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector. It recovers panics, which nothing else on the collecting goroutine would catch, so that they
// fail only this scrape.
func (s *scrape) Collect(out chan<- prometheus.Metric) {
	defer func() {
		if fault := recover(); fault != nil {
			s.panicked = true
			out <- prometheus.NewInvalidMetric(prometheus.NewDesc("weir", "", nil, nil), fmt.Errorf("internal error: %v", fault))
		}
	}()
	id := s.source.Server().ID
	for _, name := range []string{"varz", "subsz", "routez"} {
		if fields := s.document("/"+name, nil); fields != nil {
			document{out: out, id: id, prefix: core + name}.flatten(fields, "")
		}
	}
	s.connections(id, out)
	s.accounts(id, out)
	s.leafs(id, out)
	s.health(id, out)
	collectProblems(id, monitor.Problems(s.source), out)
	snapshot := s.source.Snapshot(s.want())
	jetStream{out: out, server: s.source.Server(), snapshot: &snapshot}.collect()
	collectOwn(id, &snapshot, out)
	collectVersions(new(s.source.Server()), &snapshot.Versions, out)
}

// want returns the JetStream details that the request asks for.
func (s *scrape) want() monitor.Want {
	want := monitor.Want{Usage: true, Placement: true, Memory: true, LeafQueues: true}
	want.Streams = s.detail != "accounts"
	want.Consumers = want.Streams && s.detail != "streams"
	return want
}

// core begins the names of metrics that are not about JetStream.
const core = "gnatsd_"

// family is a metric with its labels.
type family struct {
	desc *prometheus.Desc
}

func newFamily(name, help string, labels ...string) family {
	return family{prometheus.NewDesc(name, help, labels, nil)}
}

func (f family) emit(out chan<- prometheus.Metric, value float64, labels ...string) {
	if slices.ContainsFunc(labels, func(label string) bool { return !utf8.ValidString(label) }) { // names of streams are bytes
		labels = slices.Clone(labels)
		for i := range labels {
			labels[i] = strings.ToValidUTF8(labels[i], "?")
		}
	}
	out <- prometheus.MustNewConstMetric(f.desc, prometheus.GaugeValue, value, labels...)
}

func number[T int | int64 | uint64](n T) float64 { return float64(n) }

func truth(b bool) string {
	if b {
		return "true"
	}
	return "false"
}

// answer returns the monitoring response for a path.
func (s *scrape) answer(path string, query url.Values) monitor.Answer {
	return monitor.Handle(path, query, s.source)
}
