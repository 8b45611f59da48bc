//go:build unix

// Package bench measures Weir beside the reference server.
//
// It promises that both servers are driven by the same client code in the same run, each on a fresh directory and alone
// on the machine while it is measured, and that each round measures all servers, in random order. It judges nothing: the
// table shows the median and the spread of the rounds, both for each server and for the ratios within a round.
package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"weir/cmd/internal/servertest/testbed"
	"weir/cmd/internal/servertest/volume"
)

// Options says what to measure and how long.
type Options struct {
	// Binary is the Weir executable. It is started as `Binary -c FILE`, like the reference server.
	Binary string
	// Fleet is a command that calls RunFleet with the one argument that is appended to it. The works with a fleet need it.
	Fleet []string
	// Floor is a command that calls RunFloor with the one argument that is appended to it. The work "delivery" needs it.
	Floor []string
	// Peer is whether the reference server is built and measured too.
	Peer bool
	// PeerBinary is a reference server to use instead of building one.
	PeerBinary string
	// Replicas is how many servers there are, and replicas of each stream.
	Replicas int
	// Processors, unless it is 0, is the number of processors that the servers share. The clients get the others, if there are any.
	Processors int
	// Port is the first port that may be used; 0 takes any.
	Port int
	// Dir is where data directories are made; it decides which disk is measured.
	Dir string
	// SyncDelay is added to each sync of every server, as on a slower disk.
	SyncDelay time.Duration
	// Volume, unless it is zero, gives every server an emulated volume with these limits. Dir then holds the images of the volumes.
	Volume volume.Limits
	// VolumeCommand is a command that calls volume.Serve with the one argument that is appended to it. Volume needs it.
	VolumeCommand []string
	// TLS encrypts the connections of clients, and the routes.
	TLS bool
	// Only limits the run to the works of these names, in which * stands for any text. Empty means all.
	Only []string
	// Rounds is how often each work is measured on each server. Several rounds are preceded by one more, which is discarded.
	Rounds int
	// RepeatLong gives the long works as many rounds as the others, instead of one.
	RepeatLong bool
	// DefaultsOnly leaves out the servers that sync otherwise than by default.
	DefaultsOnly bool
	// Span is how long one measurement of an open-ended work lasts.
	Span time.Duration
	// Stored is the number of messages of the restart row. The large stream has ten times as many, and the other sizes follow it.
	Stored int
	// Streams is the number of streams of the row about many streams, Missed that of the messages that a follower misses.
	Streams, Missed int
	// Profile is a profiling mode of `weir serve --profile`, or "".
	Profile string
	// Progress is where the course of the run is shown.
	Progress io.Writer
	// Watch, if not nil, is called when the servers of a measurement have started, and its result before they are stopped.
	Watch func([]*testbed.Server) (end func())
}

// Row is one line of the table: the medians of a work, in its unit, and their ratios, which are above 1 when Weir is the
// better one. A figure that was not measured is nil.
type Row struct {
	Work         string   `json:"work"`
	Unit         string   `json:"unit"`
	Weir         *float64 `json:"weir"`
	PeerDefault  *float64 `json:"peer_default"`
	PeerAlways   *float64 `json:"peer_always"`
	RatioDefault *float64 `json:"ratio_default"`
	RatioAlways  *float64 `json:"ratio_always"`
	// RatioBare is Weir's figure divided by that of the bare loop of write and fdatasync; only on the row it is for.
	RatioBare *float64 `json:"ratio_bare,omitempty"`
	// WeirLazy is Weir when it syncs as late as the reference server does by default, and RatioLazy compares it with that default.
	WeirLazy  *float64 `json:"weir_lazy,omitempty"`
	RatioLazy *float64 `json:"ratio_lazy,omitempty"`
	// Mosquitto is the figure of that broker in a row about MQTT, if it is installed. It keeps nothing on disk.
	Mosquitto      *float64 `json:"mosquitto,omitempty"`
	RatioMosquitto *float64 `json:"ratio_mosquitto,omitempty"`
	// WeirCPU and PeerCPU are microseconds of processor time per operation that the server used, nil where unknown.
	WeirCPU *float64 `json:"weir_cpu_us,omitempty"`
	PeerCPU *float64 `json:"peer_cpu_us,omitempty"`
	// WeirSyncs are the syncs of Weir's log per operation, and WeirLock the microseconds under the lock of its engine, over all servers.
	WeirSyncs *float64 `json:"weir_syncs,omitempty"`
	WeirLock  *float64 `json:"weir_lock_us,omitempty"`
	// WeirBusiestLock is the share of WeirLock of the busiest server. One second divided by it bounds the rate on any number of processors.
	WeirBusiestLock *float64 `json:"weir_busiest_lock_us,omitempty"`
	// The spreads belong to the medians of the same name. They are nil after a single round.
	WeirSpread        *Spread `json:"weir_spread,omitempty"`
	PeerDefaultSpread *Spread `json:"peer_default_spread,omitempty"`
	PeerAlwaysSpread  *Spread `json:"peer_always_spread,omitempty"`
	WeirLazySpread    *Spread `json:"weir_lazy_spread,omitempty"`
	// These compare the same servers as the ratios of the same name, but round by round. The table shows them.
	PairedDefault   *Paired `json:"paired_default,omitempty"`
	PairedAlways    *Paired `json:"paired_always,omitempty"`
	PairedLazy      *Paired `json:"paired_lazy,omitempty"`
	PairedMosquitto *Paired `json:"paired_mosquitto,omitempty"`
}

// Spread is the lowest and the highest figure among the rounds of a work.
type Spread struct {
	Min float64 `json:"min"`
	Max float64 `json:"max"`
}

// The servers of a run, in the order of their first round.
const (
	weirColumn = iota
	lazyColumn
	defaultColumn
	alwaysColumn
	mosquittoColumn
	columnCount
)

// Bounds of one measurement, with everything that it takes to prepare.
const (
	// sampleMax is for the first one of a work, which is Weir's.
	sampleMax = 30 * time.Minute
	// The later ones may take patienceMin, or patienceFactor times as long as the first.
	patienceMin    = 50 * time.Second
	patienceFactor = 4
)

// maxRounds bounds the rounds that a caller may ask for.
const maxRounds = 99

// Run measures and returns the rows in the order of the table. A work that fails on Weir has no rows and is named in the error; one that
// fails on the reference server lacks that figure. The data directories are removed at the end.
func Run(ctx context.Context, o Options) ([]Row, error) {
	if o.Rounds < 1 || o.Rounds > maxRounds {
		return nil, fmt.Errorf("rounds: %d is not within 1 and %d", o.Rounds, maxRounds)
	}
	if o.SyncDelay < 0 {
		return nil, fmt.Errorf("sync delay: %v is negative", o.SyncDelay)
	}
	if o.onVolumes() {
		if err := cmp.Or(o.Volume.Check(), volume.Available()); err != nil {
			return nil, err
		}
	}
	works, err := choose(o.Only, worksOf(o.Replicas))
	if err == nil && o.TLS {
		works, err = supportingTLS(works, len(o.Only) > 0)
	}
	if err != nil {
		return nil, err
	}
	root, err := os.MkdirTemp(o.Dir, "weir-bench-")
	if err != nil {
		return nil, fmt.Errorf("make a directory to measure in: %w", err)
	}
	defer os.RemoveAll(root)
	if onMemory(root) && !o.onVolumes() {
		fmt.Fprintf(o.Progress, "warning: %s is kept in memory, a sync costs nothing there; choose a disk with --dir\n", root)
	}
	servers, err := contenders(ctx, o)
	if err != nil {
		return nil, err
	}
	r := &run{Options: o, ctx: ctx, root: root, servers: servers}
	if r.launcher, err = pinProcessors(&o); err != nil {
		return nil, err
	}
	if o.TLS {
		if r.certificate, err = newCertificate(root); err != nil {
			return nil, fmt.Errorf("make a certificate for the servers: %w", err)
		}
	}
	var rows []Row
	var failures []error
	for _, w := range works {
		row, err := r.measureWork(w)
		if err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", w.name, err))
		}
		rows = append(rows, row...)
		if ctx.Err() != nil {
			break
		}
	}
	compareBare(rows)
	return rows, errors.Join(failures...)
}

// run is one benchmark under way.
type run struct {
	Options
	ctx     context.Context
	root    string
	servers [columnCount]*contender
	count   int // directories made so far

	certificate *certificate // nil without Options.TLS
	launcher    []string     // precedes the command of each server; see Options.Processors
}

// command returns the command that starts a server with these words.
func (r *run) command(words ...string) []string { return slices.Concat(r.launcher, words) }

// measureWork measures a work on real servers.
func (r *run) measureWork(w work) ([]Row, error) {
	if w.load != nil {
		return r.measureLoad(w)
	}
	return r.measure(w, r.sample)
}

// sample is the sampler of real servers.
func (r *run) sample(w work, server *contender, round int, limit time.Duration) (s sample, err error) {
	t, end, err := r.begin(w, server, round, limit)
	if err != nil {
		return nil, err
	}
	defer func() { err = end(err) }()
	return w.drive(t)
}

// begin starts fresh servers, which are killed after limit. end stops them and removes their data. It takes the error of the measurement,
// and returns the one to report.
func (r *run) begin(w work, server *contender, round int, limit time.Duration) (t *trial, end func(error) error, err error) {
	r.count++
	dir := filepath.Join(r.root, fmt.Sprintf("%03d", r.count))
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, nil, err
	}
	bounded := *r
	ctx, cancel := context.WithTimeoutCause(r.ctx, limit, fmt.Errorf("it takes longer than %v", limit.Round(time.Second)))
	bounded.ctx = ctx
	t = &trial{run: &bounded, server: server, work: w.name, dir: dir, round: round, payloadMax: w.payloadMax, mqtt: w.mqtt, hub: w.hub, env: w.env}

	endWatch := func() {}
	end = func(err error) error {
		defer os.RemoveAll(dir)
		defer cancel()
		endWatch()
		if err != nil && ctx.Err() != nil {
			err = context.Cause(ctx) // the servers were killed, and all else follows from that
		}
		return errors.Join(err, t.stop())
	}
	if err := t.start(); err != nil {
		return nil, nil, end(err)
	}
	if r.Watch != nil {
		endWatch = r.Watch(t.nodes)
	}
	return t, end, nil
}

// figure is one number that a measurement yields.
type figure struct {
	work    string
	unit    string
	value   float64
	cpu     float64 // microseconds per operation, 0 when unknown
	lock    float64 // the same under the lock of Weir's engine
	busiest float64 // the share of lock of the busiest server
	syncs   float64 // of Weir's log per operation, if counted is set
	counted bool
	written float64 // bytes per operation that the server with the most writes wrote to storage
}

// quantity picks a number from a figure, and reports whether it was measured.
type quantity func(figure) (float64, bool)

func valueOf(f figure) (float64, bool)   { return f.value, true }
func cpuOf(f figure) (float64, bool)     { return f.cpu, f.cpu > 0 }
func lockOf(f figure) (float64, bool)    { return f.lock, f.lock > 0 }
func busiestOf(f figure) (float64, bool) { return f.busiest, f.busiest > 0 }
func syncsOf(f figure) (float64, bool)   { return f.syncs, f.counted }

// sample is the result of one measurement, usually a single figure.
type sample []figure

func (s sample) text() string {
	text := ""
	for i, f := range s {
		if i > 0 {
			text += ", "
		}
		text += format(f.value) + " " + f.unit
	}
	return text
}

func rowsOf(w work, samples [columnCount][]sample) []Row {
	var rows []Row
	for i, first := range samples[weirColumn][0] {
		row := Row{Work: first.work, Unit: first.unit}
		row.Weir = median(samples[weirColumn], i, valueOf)
		row.WeirCPU = median(samples[weirColumn], i, cpuOf)
		row.WeirSyncs = median(samples[weirColumn], i, syncsOf)
		row.WeirLock = median(samples[weirColumn], i, lockOf)
		row.WeirBusiestLock = median(samples[weirColumn], i, busiestOf)
		row.PeerDefault = median(samples[defaultColumn], i, valueOf)
		row.PeerCPU = median(samples[defaultColumn], i, cpuOf)
		row.PeerAlways = median(samples[alwaysColumn], i, valueOf)
		row.WeirLazy = median(samples[lazyColumn], i, valueOf)
		row.WeirSpread, row.WeirLazySpread = spread(samples[weirColumn], i), spread(samples[lazyColumn], i)
		row.PeerDefaultSpread, row.PeerAlwaysSpread = spread(samples[defaultColumn], i), spread(samples[alwaysColumn], i)
		more := first.unit == "op/s" || first.unit == "MB/s"
		row.RatioDefault = ratio(row.Weir, row.PeerDefault, more)
		row.RatioAlways = ratio(row.Weir, row.PeerAlways, more)
		row.RatioLazy = ratio(row.WeirLazy, row.PeerDefault, more)
		row.Mosquitto = median(samples[mosquittoColumn], i, valueOf)
		row.RatioMosquitto = ratio(row.Weir, row.Mosquitto, more)
		row.PairedDefault = paired(samples[weirColumn], samples[defaultColumn], i, more)
		row.PairedAlways = paired(samples[weirColumn], samples[alwaysColumn], i, more)
		row.PairedLazy = paired(samples[lazyColumn], samples[defaultColumn], i, more)
		row.PairedMosquitto = paired(samples[weirColumn], samples[mosquittoColumn], i, more)
		rows = append(rows, row)
	}
	if w.worst {
		rows = append(rows, worstRow(&rows[0], samples[weirColumn]))
	}
	return rows
}

const worstSuffix = "-worst-round"

// worstRow compares the lowest rate of Weir's rounds with the medians of the reference server.
func worstRow(medians *Row, rounds []sample) Row {
	lowest, name := *medians.Weir, medians.Work+worstSuffix
	for _, s := range rounds {
		lowest = min(lowest, s[0].value)
	}
	return Row{
		Work: name, Unit: medians.Unit, Weir: &lowest,
		RatioDefault: ratio(&lowest, medians.PeerDefault, true), RatioAlways: ratio(&lowest, medians.PeerAlways, true),
	}
}

// median returns the middle value of a figure over the samples, the lower one of two middle values, or nil when no
// sample has it.
func median(samples []sample, i int, of quantity) *float64 {
	values := sorted(samples, i, of)
	if len(values) == 0 {
		return nil
	}
	return &values[(len(values)-1)/2]
}

// spread returns the extremes of a figure over the samples, or nil unless several have it.
func spread(samples []sample, i int) *Spread {
	values := sorted(samples, i, valueOf)
	if len(values) < 2 {
		return nil
	}
	return &Spread{Min: values[0], Max: values[len(values)-1]}
}

// sorted returns a quantity of figure i from all samples that have it, in ascending order.
func sorted(samples []sample, i int, of quantity) []float64 {
	var values []float64
	for _, s := range samples {
		if i >= len(s) {
			continue
		}
		if value, measured := of(s[i]); measured {
			values = append(values, value)
		}
	}
	slices.Sort(values)
	return values
}

// ratio is above 1 when a is better than b; more says whether more is better.
func ratio(a, b *float64, more bool) *float64 {
	if a == nil || b == nil || *a <= 0 || *b <= 0 {
		return nil
	}
	q := *a / *b
	if !more {
		q = 1 / q
	}
	return &q
}

// compareBare relates publishing to the bare loops, where both were measured.
func compareBare(rows []Row) {
	pairs := [][2]string{{publishSync1, bareAppend}}
	for _, l := range [...]largeWork{large4K, large64K, large1M, large16M} {
		pairs = append(pairs, [2]string{l.publishRow(), l.bareRow()})
	}
	for _, pair := range pairs {
		row := func(work string) int { return slices.IndexFunc(rows, func(r Row) bool { return r.Work == work }) }
		if server, bare := row(pair[0]), row(pair[1]); server >= 0 && bare >= 0 {
			rows[server].RatioBare = ratio(rows[server].Weir, rows[bare].Weir, true)
		}
	}
}
