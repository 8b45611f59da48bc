//go:build unix

package apptest

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"weir/sim/internal/testcluster"
)

// servers is the size of each cluster.
const servers = 3

// runner runs the test, each time on new servers. Its methods run, repeat and say are safe for concurrent use.
type runner struct {
	Options
	services []program
	cluster  testcluster.Options
	began    time.Time
	// dir has a directory for each run.
	dir string
	// id and started make up the values of runVariable.
	id      string
	started atomic.Int64
	// slots has an element for each run in progress.
	slots chan struct{}
	// limit is how long a run may take. It changes only while nothing runs.
	limit time.Duration

	sayMu     sync.Mutex
	interrupt func()
}

// plainLimit is how long a run without faults may take by default.
const plainLimit = 5 * time.Minute

func newRunner(o Options, interrupt func()) (_ *runner, err error) {
	r := &runner{
		Options: o, services: servicesOf(o.Services), cluster: testcluster.OptionsOf(), began: time.Now(), id: strings.ToLower(rand.Text()[:12]),
		slots: make(chan struct{}, o.Jobs), limit: cmp.Or(o.Timeout, plainLimit), interrupt: interrupt,
	}
	r.cluster.Servers, r.cluster.Processes = servers, true
	if o.Config != "" {
		testcluster.Config(o.Config)(&r.cluster)
	}
	r.dir, err = os.MkdirTemp("", "weir-test-")
	return r, err
}

// close cleans up after the last run. Strays live until then, because runs may share one, such as the daemon of a build tool.
func (r *runner) close() {
	killStrays(runVariable + "=" + r.id + "_")
	if err := os.RemoveAll(r.dir); err != nil {
		r.say("The temporary files of the runs are left: %v", err)
	}
}

// say prints a line.
func (r *runner) say(format string, args ...any) {
	r.sayMu.Lock()
	defer r.sayMu.Unlock()
	if _, err := fmt.Fprintf(r.Out, format+"\n", args...); err != nil {
		r.interrupt()
	}
}

// result is the outcome of one run.
type result struct {
	faults faults
	// err says that the run has not taken place, or was interrupted. The other fields are then incomplete.
	err error
	// failure says how the test has ended, as in "exit status 1". It is "" if the test has passed.
	failure string
	hung    bool
	took    time.Duration
	testcluster.Recording
	// processes has the test, and then the services.
	processes []processResult
	// explanation is zero unless the test has failed.
	explanation testcluster.Explanation
}

type processResult struct {
	name, label       string
	connected, exited bool
	output            string
}

func (r *result) failed() bool { return r.failure != "" }

// failedByFault reports whether the test has failed after a fault had met its message.
func (r *result) failedByFault() bool { return r.failed() && r.FaultsMet > 0 }

// struck returns the faults as they have really happened.
func (r *result) struck() faults {
	c := slices.Clone(r.faults[:r.FaultsMet])
	for i := range c {
		if !slices.Contains(r.Overtaken, i) {
			c[i].Overtaken = 0
		}
	}
	return c
}

// host is the testcluster.T of a run.
type host struct{ cleanups []func() }

// clusterError is the panic with which a host ends a run.
type clusterError struct{ error }

func (*host) Helper()             {}
func (*host) Logf(string, ...any) {}
func (*host) Failed() bool        { return false }
func (h *host) Cleanup(f func())  { h.cleanups = append(h.cleanups, f) }

func (*host) Fatalf(format string, args ...any) {
	panic(clusterError{fmt.Errorf(strings.TrimPrefix(format, "weirtest: "), args...)})
}

// end, when deferred, runs the cleanups, and turns a call of Fatalf into an error.
func (h *host) end(err *error) {
	panicked := recover()
	for _, f := range slices.Backward(h.cleanups) {
		f()
	}
	if fatal, ok := panicked.(clusterError); ok {
		*err = fatal.error
	} else if panicked != nil {
		panic(panicked)
	}
}

// run runs the test once, as soon as one of the jobs is free.
func (r *runner) run(ctx context.Context, c faults) (res result) {
	select {
	case r.slots <- struct{}{}:
		defer func() { <-r.slots }()
	case <-ctx.Done():
	}
	if res.faults, res.err = c, ctx.Err(); res.err != nil {
		return res
	}

	h := &host{}
	defer h.end(&res.err)
	cluster := testcluster.Start(h, r.cluster)
	cluster.Play(c.schedule())
	processes, err := r.attach(h, cluster)
	if res.err = err; err != nil {
		return res
	}

	var serving sync.WaitGroup
	running, stop := context.WithCancel(ctx)
	h.Cleanup(func() { stop(); serving.Wait() })
	for _, service := range processes[1:] {
		serving.Go(func() { service.serve(running, cluster) })
	}
	awaitServices(running, processes[1:])

	began := time.Now()
	limited, cancel := context.WithTimeout(running, r.limit)
	defer cancel()
	err = processes[0].run(limited)
	res.took, res.Recording, res.err = time.Since(began), cluster.Recording(), ctx.Err()
	if err != nil {
		res.failure, res.hung, res.explanation = err.Error(), limited.Err() != nil, cluster.Explain()
	}
	for _, p := range processes {
		output := cluster.HideSecrets(p.output()) // programs often print their URL, and a report ends up in the log of a build
		res.processes = append(res.processes, processResult{p.name, p.label, isClosed(p.connected), isClosed(p.exited), output})
	}
	return res
}

// attach prepares the test and then the services for a run, until the host ends.
func (r *runner) attach(h *host, cluster *testcluster.Cluster) (processes []*process, err error) {
	number := r.started.Add(1)
	dir := filepath.Join(r.dir, fmt.Sprint(number))
	temporary := filepath.Join(dir, "tmp")
	if err := os.MkdirAll(temporary, 0o700); err != nil {
		return nil, err
	}
	h.Cleanup(func() { _ = os.RemoveAll(dir) }) // close tries again, and reports what is left
	env := append(os.Environ(), "TMPDIR="+temporary, fmt.Sprintf("%s=%s_%d", runVariable, r.id, number))

	for i, program := range append([]program{{testName, testName, r.Test}}, r.services...) {
		p := &process{program: program, connected: make(chan struct{}), exited: make(chan struct{})}
		if p.log, err = os.OpenFile(filepath.Join(dir, p.label+".log"), os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o600); err != nil {
			return nil, err
		}
		h.Cleanup(func() { _ = p.log.Close() }) // the file is about to be removed

		about := testcluster.Process{Name: p.name, Label: p.label, Server: i % servers, Connected: sync.OnceFunc(func() { close(p.connected) })}
		if p.name != testName {
			about.Kill = p.kill
		}
		ports, err := cluster.Attach(about)
		if err != nil {
			return nil, fmt.Errorf("%w; if the machine has too few ports or file descriptors, lower --jobs", err)
		}
		p.env = slices.Concat(env, addressVariables(ports))
		processes = append(processes, p)
	}
	return processes, nil
}

const (
	// connectTime is how long the test waits for the services to connect. A service need not use the servers at all.
	connectTime = 10 * time.Second
	// subscribeTime is what the services then get to subscribe.
	subscribeTime = 200 * time.Millisecond
)

// awaitServices returns when the services are likely to be ready.
func awaitServices(ctx context.Context, services []*process) {
	ctx, cancel := context.WithTimeout(ctx, connectTime)
	defer cancel()
	for _, p := range services {
		select {
		case <-p.connected:
		case <-p.exited: // it may need something that the test creates
		case <-ctx.Done():
		}
	}
	if len(services) > 0 {
		sleep(ctx, subscribeTime)
	}
}

// repeat runs some cases at once, as far as the jobs allow. It stops early when a result is enough, and then returns that one last.
func (r *runner) repeat(ctx context.Context, cases []faults, enough func(*result) bool) (results []result, err error) {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan result, len(cases))
	for _, c := range cases {
		running.Go(func() { ended <- r.run(ctx, c) })
	}
	for range cases {
		res := <-ended
		if res.err != nil {
			return nil, res.err
		}
		if results = append(results, res); enough(&res) {
			break
		}
	}
	return results, nil
}

// runPlain runs the test without faults, first alone and then some more times at once. It returns an error unless the test passes and uses
// the servers. It also sets the limit of later runs.
func (r *runner) runPlain(ctx context.Context, moreTimes int) ([]result, error) {
	for _, service := range r.services {
		r.say("%s is: %s", service.label, service.args[len(service.args)-1])
	}
	r.say("running the test without faults")
	first := r.run(ctx, nil)
	if first.err != nil {
		return nil, first.err
	}
	if err := r.checkPlain(&first); err != nil {
		return nil, err
	}

	plain, err := r.repeat(ctx, make([]faults, moreTimes), (*result).failed)
	if err != nil {
		return nil, err
	}
	if plain = append([]result{first}, plain...); plain[len(plain)-1].failed() {
		r.show(&plain[len(plain)-1])
		return nil, r.unsteady()
	}

	// The first run may have filled the caches of a compiler. Later runs share the processors, and may wait out two faults.
	last := plain[len(plain)-1]
	r.limit = cmp.Or(r.Timeout, time.Duration(max(r.Jobs, 3))*last.took+3*max(holdTimeOf(last), last.AckWait)+30*time.Second)
	return plain, nil
}

func (r *runner) checkPlain(res *result) error {
	const variables = "It must take the address from NATS_URL, NATS_WEBSOCKET_URL, MQTT_URL or MQTT_WEBSOCKET_URL."
	var why noVerdict
	broken := slices.IndexFunc(res.processes, func(p processResult) bool { return p.exited && !p.connected })
	switch {
	case broken >= 0:
		why = noVerdict(res.processes[broken].label + " has ended, and has never connected to the servers. " + variables)
	case !slices.ContainsFunc(res.processes, func(p processResult) bool { return p.connected }):
		why = "The test has never connected to the servers. " + variables
	case res.failed():
		why = "The test fails without any fault."
	default:
		for _, p := range res.processes[1:] {
			if !p.connected {
				r.say("%s has not connected to the servers", p.label)
			}
		}
		return nil
	}
	r.show(res)
	return why
}

// unsteady returns the error for a test that has both passed and failed without faults.
func (r *runner) unsteady() error {
	why := noVerdict("The test sometimes fails without any fault.")
	if r.Jobs > 1 {
		why += " If its runs share something, such as a database or a port, or if the machine is too busy, use --jobs 1."
	}
	return why
}
