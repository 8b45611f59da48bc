package backup

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"golang.org/x/sync/errgroup"

	"weir/node/admin/points"
)

// Schedule makes one point, or one at each interval.
type Schedule struct {
	Options
	// Open opens the repository. It is called again after a run has failed.
	Open func(context.Context) (*points.Repository, error)
	// Every is the interval, or 0 for a single run.
	Every time.Duration
	// MetricsAddress, if set, is where /metrics is served. MetricsFile, if set, gets the same after each complete run.
	MetricsAddress, MetricsFile string

	repository *points.Repository
	// collector deletes old points beside the runs, one collection at a time.
	collector errgroup.Group
	// collected has the outcome of a collection, until the goroutine that makes the points takes it.
	collected   chan collection
	registry    *prometheus.Registry
	lastSuccess prometheus.Gauge
	failures    prometheus.Counter
}

// collection is a finished deletion of old points.
type collection struct {
	repository *points.Repository
	// unread are the streams with an index that could not be read.
	unread []string
}

// Run returns the result of a single run. With an interval it reports failed runs and goes on until ctx ends, unless the repository
// cannot be opened at the start, or is of another account.
func (s *Schedule) Run(ctx context.Context) (err error) {
	s.register()
	if s.MetricsAddress != "" {
		server, err := s.serveMetrics()
		if err != nil {
			return err
		}
		defer server.Close()
	}
	s.repository, err = s.Open(ctx)
	// A continuous backup may start before its cluster has a leader. Each run then tries to open the repository again.
	awaitsServer := s.Every > 0 && errors.Is(err, errEncryptionUnknown)
	if err != nil && !awaitsServer {
		return err
	}

	ctx, cancel := context.WithCancel(ctx)
	s.collector.SetLimit(1)
	s.collected = make(chan collection, 1)
	defer s.collector.Wait()
	defer cancel()

	for ctx.Err() == nil || s.Every == 0 {
		next := time.Now().Add(s.Every)
		err := s.runOnce(ctx)
		if s.Every == 0 || errors.Is(err, errOtherAccount) {
			return err
		}
		if err != nil {
			s.fail(ctx, err)
			s.repository = nil
		}
		s.await(ctx, next)
	}
	return nil
}

// await returns when the next run is due or ctx ends. Meanwhile it repairs what a collection has found.
func (s *Schedule) await(ctx context.Context, next time.Time) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Until(next)):
			return
		case c := <-s.collected:
			s.suspect(c.unread)
			if err := s.repair(ctx, c.repository); err != nil {
				s.fail(ctx, err)
			}
		}
	}
}

func (s *Schedule) fail(ctx context.Context, err error) {
	if ctx.Err() == nil {
		s.failures.Inc()
		s.Out.say("FAILED at %s: %v", time.Now().UTC().Format(time.RFC3339), err)
	}
}

// advance is runAndCollect, but with an interval it does not wait for old points to be deleted.
func (s *Schedule) advance(ctx context.Context, repository *points.Repository) error {
	if s.Every == 0 {
		return runAndCollect(ctx, repository, &s.Options)
	}

	retention, err := makePoint(ctx, repository, &s.Options)
	s.collector.TryGo(func() error {
		unread, err := s.collect(ctx, repository, retention)
		if err != nil {
			s.fail(ctx, err)
		}
		select {
		case s.collected <- collection{repository, unread}:
		case <-ctx.Done():
		}
		return nil
	})
	return err
}

func (s *Schedule) runOnce(ctx context.Context) (err error) {
	if s.repository == nil {
		if s.repository, err = s.Open(ctx); err != nil {
			return err
		}
	}

	began := time.Now()
	if err := s.advance(ctx, s.repository); err != nil {
		return err
	}
	s.lastSuccess.Set(float64(began.Unix()))

	if s.MetricsFile == "" {
		return nil
	}
	return prometheus.WriteToTextfile(s.MetricsFile, s.registry)
}

func (s *Schedule) register() {
	s.lastSuccess = prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "weir_backup_last_success_timestamp_seconds", Help: "When the last complete run began; 0 before the first.",
	})
	s.failures = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "weir_backup_failures_total", Help: "Runs that have failed, for one stream or all, and failures to delete old points.",
	})
	interval := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "weir_backup_interval_seconds", Help: "The value of --every; 0 for a single run.",
	})
	interval.Set(s.Every.Seconds())

	s.registry = prometheus.NewRegistry()
	s.registry.MustRegister(s.lastSuccess, s.failures, interval)
}

func (s *Schedule) serveMetrics() (*http.Server, error) {
	listener, err := net.Listen("tcp", s.MetricsAddress)
	if err != nil {
		return nil, fmt.Errorf("--metrics: %w", err)
	}
	s.Out.say("metrics are at http://%s/metrics", listener.Addr())

	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(s.registry, promhttp.HandlerOpts{}))
	server := &http.Server{Handler: mux, ReadTimeout: time.Minute, WriteTimeout: time.Minute}
	go server.Serve(listener) // until Close
	return server, nil
}
