//go:build unix

package noisy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"weir/cmd/internal/servertest/testbed"
)

// Bounds that a run with hostile clients is judged by.
const (
	// shareMin is the least share of its quiet throughput that the other account keeps, slowerMax how many times its quiet
	// 99th percentile the latency of its publishes may reach.
	shareMin  = 0.5
	slowerMax = 5
	// serverBytesMax bounds the memory of a server: what the hostile clients may leave unread (accountConnections times
	// pendingMax) and store in memory (accountMemory), twice as the garbage collector needs it, and as much again for the rest.
	serverBytesMax = 4 * (accountConnections*pendingMax + accountMemory)
)

// Limits of the account of the hostile clients: those of an ordinary account.
const (
	accountConnections = 32
	accountMemory      = 64 << 20
	accountFile        = 1 << 30
	pendingMax         = 8 << 20
)

// Quiet and hostile phases alternate, so that both are equally slow when the machine has something else to do. A hostile phase takes about
// roundFor, a quiet one a tenth of that and at least quietMin. breathFor is the time between a hostile phase and a quiet one: what is under
// way ends.
const (
	roundFor  = time.Minute
	quietMin  = 5 * time.Second
	breathFor = 3 * time.Second
)

// AddAccount adds the account of the hostile clients to the configuration of a cluster, and bounds what they may leave unread.
func AddAccount(o *testbed.Options) {
	o.Settings += fmt.Sprintf("\nmax_pending: %d", pendingMax)
	o.Accounts += fmt.Sprintf("\n  NOISY { jetstream { max_mem: %d, max_file: %d, max_streams: 100, max_consumers: 1000 }, limits { max_connections: %d }, "+
		"users: [ { user: %s, password: %s } ] }", accountMemory, accountFile, accountConnections, User, User)
}

// phase holds one account's measurements during a part of the run.
type phase struct {
	name      string
	took      time.Duration
	latencies []time.Duration // of acknowledged publishes, sorted
	delivered int
}

// add joins another part of the run. The latencies are to be sorted afterwards.
func (p *phase) add(o phase) {
	p.took, p.delivered, p.latencies = p.took+o.took, p.delivered+o.delivered, append(p.latencies, o.latencies...)
}

// rate is acknowledged publishes in a second.
func (p *phase) rate() float64 { return float64(len(p.latencies)) / p.took.Seconds() }

// percentile returns the latency at the given quantile, in thousandths.
func (p *phase) percentile(perMille int) time.Duration {
	if len(p.latencies) == 0 {
		return p.took
	}
	return p.latencies[(len(p.latencies)-1)*perMille/1000]
}

// Report is the result of a run with hostile clients.
type Report struct {
	Seed uint64
	Dir  string
	// Wrong lists all violations.
	Wrong []string
	// Gaps lists what the checks of the histories have left open, as judge.Verdict.Gaps does.
	Gaps []string

	quiet, hostile phase
	attacks        uint64 // so far
	bytes          uint64 // the most memory that a server had
	done           Record
	worst          time.Duration // slowest publish under attack
}

// Options configures Compare.
type Options struct {
	// Cluster configures the servers. If its Dir is empty, a temporary directory is used and removed when nothing is wrong.
	Cluster testbed.Options
	// Duration is the total time of the hostile phases.
	Duration time.Duration
	// Seed determines what the hostile clients do.
	Seed uint64
	// Attack is a command that calls Run. Cluster.Env is added to its environment.
	Attack []string
	// Out receives progress lines.
	Out io.Writer
}

// run is one call of Compare.
type run struct {
	options Options
	started time.Time
	cluster *testbed.Cluster
}

// say prints a progress line with the time since the start.
func (r *run) say(format string, args ...any) {
	// Ignore write errors: the reader of the output has gone.
	_, _ = fmt.Fprintf(r.options.Out, "%7.1fs %s\n", time.Since(r.started).Seconds(), fmt.Sprintf(format, args...))
}

// Compare starts a cluster and measures how one account publishes and consumes with and without hostile clients in another
// account. The error is about the run itself; violations are in the report.
func Compare(ctx context.Context, o Options) (*Report, error) {
	temporary, err := o.Cluster.PrepareDir("weir-hostile-")
	if err != nil {
		return nil, err
	}
	if o.Cluster.Network == "" || o.Cluster.Network == "auto" {
		o.Cluster.Network = "off"
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	AddAccount(&o.Cluster)
	o.Cluster.Crashed = func(string) { cancel() }
	r := &run{options: o, started: time.Now()}
	report := &Report{Seed: o.Seed, Dir: o.Cluster.Dir}
	if err := r.compare(ctx, report); err != nil {
		return report, err
	}
	if temporary && len(report.Wrong) == 0 {
		return report, os.RemoveAll(o.Cluster.Dir)
	}
	return report, nil
}

// compare is the run from the first server to the verdict.
func (r *run) compare(ctx context.Context, report *Report) (err error) {
	if r.cluster, err = testbed.New(r.options.Cluster); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.cluster.Close()) }()
	r.say("%d servers, seed %d, in %s", r.options.Cluster.Nodes, r.options.Seed, r.options.Cluster.Dir)
	if err := r.cluster.StartAll(); err != nil {
		return err
	}
	watch := newMemoryWatch(r)
	defer watch.close()
	rounds := max(r.options.Duration/roundFor, 1)
	report.quiet.name, report.hostile.name = "without", "with"
	for i := 0; i < int(rounds) && ctx.Err() == nil; i++ {
		if err := r.round(ctx, report, r.options.Duration/rounds, i == int(rounds)-1); err != nil {
			return err
		}
	}
	slices.Sort(report.quiet.latencies)
	slices.Sort(report.hostile.latencies)
	report.bytes = watch.close()
	report.judge(r)
	return nil
}

// round is a quiet phase and a hostile one of length d; the last round ends with another quiet one. Each has a stream and a verdict of
// its own, because the history of a whole run at full speed would not fit in memory.
func (r *run) round(ctx context.Context, report *Report, d time.Duration, last bool) error {
	v, err := newVictim(ctx, r, fmt.Sprint("V", report.attacks))
	if err != nil {
		return fmt.Errorf("set up the stream: %w\n%s", err, r.cluster.LogTails())
	}
	defer v.close()

	quiet := max(d/10, quietMin)
	report.quiet.add(v.measure(ctx, quiet))
	if err := r.attack(ctx, v, report, d); err != nil {
		return err
	}
	if testbed.Sleep(ctx, breathFor) && last {
		report.quiet.add(v.measure(ctx, quiet))
	}

	wrong, gaps := v.drain()
	report.Wrong = append(report.Wrong, wrong...)
	report.Gaps = append(report.Gaps, gaps...)
	return nil
}

// attack runs hostile clients against all servers for a while.
func (r *run) attack(ctx context.Context, v *victim, report *Report, d time.Duration) error {
	attack, err := Attack(r.cluster, r.options.Attack, r.options.Cluster.Env, r.options.Seed+report.attacks)
	if err != nil {
		return err
	}
	v.watch(attack)
	p := v.measure(ctx, d)
	worst := v.watch(nil)
	done, err := attack.Close()
	if err != nil {
		return err
	}
	report.attacks++
	report.hostile.add(p)
	report.done.Add(done)
	if worst > report.worst {
		report.worst, report.done.During = worst, done.During
	}
	return nil
}

// judge notes what is wrong.
func (t *Report) judge(r *run) {
	wrong := func(format string, args ...any) { t.Wrong = append(t.Wrong, fmt.Sprintf(format, args...)) }
	t.Wrong = append(t.Wrong, r.cluster.Crashes()...)
	for _, s := range r.cluster.Servers {
		text, err := os.ReadFile(s.LogFile())
		if err != nil {
			wrong("%v", err)
		}
		for line := range strings.Lines(string(text)) {
			if strings.Contains(line, "panic") || strings.Contains(line, "defect") || strings.Contains(line, "assertion") || strings.Contains(line, "damage") {
				wrong("%s: %.1000s", s.Name, strings.TrimSpace(line))
			}
		}
	}
	if have, want := t.hostile.rate(), t.quiet.rate()*shareMin; have < want {
		wrong("%.0f messages a second were acknowledged with hostile clients, less than %.0f", have, want)
	}
	if have, limit := t.hostile.percentile(990), t.quiet.percentile(990)*slowerMax; have > limit {
		wrong("99 of 100 publishes took up to %v with hostile clients, more than %v", have.Round(time.Microsecond), limit.Round(time.Microsecond))
	}
	if t.bytes > serverBytesMax {
		wrong("a server had %d MB of memory, more than %d", t.bytes>>20, serverBytesMax>>20)
	}
}

// String is the table of the phases, and the verdict.
func (t *Report) String() string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("%-26s %10s %10s %10s %10s %10s", "hostile clients", "acks/s", "reads/s", "median", "p99", "slowest")
	for _, p := range []*phase{&t.quiet, &t.hostile} {
		line("%-26s %10.0f %10.0f %10v %10v %10v", p.name, p.rate(), float64(p.delivered)/p.took.Seconds(), p.percentile(500).Round(time.Microsecond),
			p.percentile(990).Round(time.Microsecond), p.percentile(1000).Round(time.Microsecond))
	}
	line("memory of a server: %d MB at most, %d allowed", t.bytes>>20, serverBytesMax>>20)
	line("\n%s", &t.done)
	line("The slowest publish took %v. Meanwhile hostile clients were at: %s", t.worst.Round(time.Microsecond), strings.Join(t.done.During, ", "))
	for _, gap := range t.Gaps {
		line("Not checked: %s.", gap)
	}
	for _, wrong := range t.Wrong {
		line("WRONG   %s", wrong)
	}
	if len(t.Wrong) > 0 {
		line("seed %d; data and logs are in %s", t.Seed, t.Dir)
	}
	return b.String()
}
