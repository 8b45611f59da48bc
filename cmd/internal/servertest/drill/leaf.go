//go:build unix

package drill

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"weir/cmd/internal/servertest/testbed"
)

// LeafOptions configures Leaf and LeafSpeed.
type LeafOptions struct {
	Options
	// Reference is the binary of nats-server. Without it only a pair of Weir servers runs.
	Reference string
	// Nodes is the number of servers on each side of the link.
	Nodes int
	// Cuts is how often the link is cut, evenly spread over Duration.
	Cuts     int
	Duration time.Duration
}

// side is the hub or the spoke of a pair. Its name is also its cluster name and JetStream domain.
type side struct {
	name    string
	options Options
	cluster *testbed.Cluster
	// dialOptions is added to the leafnodes block of a spoke.
	dialOptions string
}

// pair is a hub and a spoke.
type pair struct {
	name       string
	hub, spoke side
	// proxies lead to the servers of the hub, unless direct is set. linkOptions is added to the spoke's remote.
	proxies     []*testbed.Proxy
	direct      bool
	linkOptions string
}

// pairs returns the combinations of Weir and the reference server, Weir with itself first and the reference with itself last.
func (o *LeafOptions) pairs() (all []*pair) {
	// nats-server keeps its default of a second, since 2.9 takes no fraction of one.
	kinds := []side{{name: "weir", options: o.Options, dialOptions: `reconnect: "100ms"`}}
	if o.Reference != "" {
		kinds = append(kinds, side{name: "nats", options: Options{Binary: o.Reference}})
	}
	for _, hub := range kinds {
		for _, spoke := range kinds {
			all = append(all, &pair{
				name: hub.name + "-hub+" + spoke.name + "-spoke",
				hub:  side{name: "hub", options: hub.options}, spoke: side{name: "spoke", options: spoke.options, dialOptions: spoke.dialOptions},
			})
		}
	}
	return all
}

// start starts both sides, with options that nats-server knows from 2.9 on. The caller calls stop even if it fails.
func (p *pair) start(ctx context.Context, dir string, nodes int) error {
	dir = filepath.Join(dir, p.name)
	if err := p.hub.create(dir, nodes); err != nil {
		return err
	}

	var urls []string
	for _, server := range p.hub.cluster.Servers {
		address := server.Leaf
		if !p.direct {
			proxy, err := testbed.NewProxy(testbed.Loopback(0), address)
			if err != nil {
				return err
			}
			p.proxies = append(p.proxies, proxy)
			address = proxy.Address()
		}
		urls = append(urls, strconv.Quote("nats-leaf://"+address))

		// A spoke that learned the server's own address would bypass the proxy.
		if err := server.Configure(fmt.Sprintf("leafnodes { listen: %q, advertise: %q }", server.Leaf, address)); err != nil {
			return err
		}
	}
	if err := startAll(ctx, p.hub.cluster); err != nil {
		return err
	}

	if err := p.spoke.create(dir, nodes); err != nil {
		return err
	}
	remote := fmt.Sprintf("{ urls: [%s], %s }", strings.Join(urls, ", "), p.linkOptions)
	for _, server := range p.spoke.cluster.Servers {
		if err := server.Configure(fmt.Sprintf("leafnodes { remotes: [%s], %s }", remote, p.spoke.dialOptions)); err != nil {
			return err
		}
	}
	return startAll(ctx, p.spoke.cluster)
}

// create picks the ports of a side, which other programs can take until it starts.
func (s *side) create(dir string, nodes int) (err error) {
	s.cluster, err = newCluster(&s.options, filepath.Join(dir, s.name), nodes, s.name)
	return err
}

func (p *pair) stop() {
	for _, proxy := range p.proxies {
		_ = proxy.Close() // the drill is over
	}
	for _, cluster := range []*testbed.Cluster{p.spoke.cluster, p.hub.cluster} {
		if cluster != nil {
			cluster.KillAll()
		}
	}
}

// Leaf runs publishers, services, buckets, mirrors and sources in both directions across a leaf link that is cut repeatedly, in all
// pairs of Weir and the reference server at once. It checks that nothing acknowledged is lost and that nothing arrives twice. The times
// in the report are those from the end of a cut to the next acknowledged publish in both directions.
func Leaf(ctx context.Context, o LeafOptions) (*Report, error) {
	if o.Cuts < 1 || o.Nodes < 1 {
		return nil, errors.New("a leaf drill needs at least one cut and one server on each side")
	}
	return withDir(o.Options, func(dir string, report *Report) error {
		pairs := o.pairs()
		for _, p := range pairs {
			defer p.stop()
			if err := p.start(ctx, dir, o.Nodes); err != nil {
				return err
			}
		}
		t, errs := &findings{report: report}, make([]error, len(pairs))
		var running sync.WaitGroup
		for i, p := range pairs {
			running.Go(func() {
				if err := p.run(ctx, &o, t); err != nil {
					errs[i] = fmt.Errorf("%s: %w", p.name, err)
				}
			})
		}
		running.Wait()
		return errors.Join(errs...)
	})
}

// findings is a report that several goroutines add to.
type findings struct {
	mu     sync.Mutex
	report *Report
}

func (f *findings) add(change func(*Report)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(f.report)
}

func (p *pair) run(ctx context.Context, o *LeafOptions, found *findings) error {
	flows := []*flow{newFlow(p.name, &p.spoke, &p.hub, found), newFlow(p.name, &p.hub, &p.spoke, found)}
	for _, f := range flows {
		defer f.close()
		if err := f.open(ctx); err != nil {
			return err
		}
	}
	load, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, f := range flows {
		f.start(load, &running)
	}
	err := p.cutRepeatedly(ctx, o, flows, found)
	stop()
	running.Wait()
	if err != nil {
		return err
	}
	return errors.Join(flows[0].verify(ctx), flows[1].verify(ctx))
}

// cutRepeatedly cuts the link in four ways in turn: at once, or after it has silently lost the traffic of one direction, the other, or
// both. Traffic has to resume after each cut, so every cut hits a working link.
func (p *pair) cutRepeatedly(ctx context.Context, o *LeafOptions, flows []*flow, found *findings) error {
	begin, period := time.Now(), o.Duration/time.Duration(o.Cuts)
	for n := range o.Cuts {
		testbed.Sleep(ctx, period/2)
		proxies := p.proxies
		if n%3 == 2 {
			proxies = proxies[n/3%len(proxies):][:1] // a cluster fails over to the hub's other servers
		}
		for _, proxy := range proxies {
			proxy.Stall(testbed.ToTarget, n&1 != 0)
			proxy.Stall(testbed.FromTarget, n&2 != 0)
		}
		for _, cut := range []bool{true, false} {
			testbed.Sleep(ctx, period/8)
			for _, proxy := range proxies {
				proxy.Refuse(cut)
				proxy.Stall(testbed.ToTarget, false)
				proxy.Stall(testbed.FromTarget, false)
			}
		}
		healed := time.Now()
		if err := errors.Join(flows[0].awaitAck(ctx, healed), flows[1].awaitAck(ctx, healed)); err != nil {
			return fmt.Errorf("after cut %d: %w", n+1, err)
		}
		found.add(func(r *Report) {
			r.Times = append(r.Times, time.Since(healed))
			_, _ = fmt.Fprintf(o.Out, "%s: cut %d of %d\n", p.name, n+1, o.Cuts)
		})
		testbed.Sleep(ctx, time.Until(begin.Add(time.Duration(n+1)*period)))
	}
	return ctx.Err()
}
