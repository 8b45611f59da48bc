//go:build unix

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"weir/cmd/internal/servertest/testbed"
	"weir/cmd/internal/servertest/testbed/noisy"
)

// Time limits of administrative faults.
const (
	// scaleMax is the timeout of a change of replicas during other faults. mendMax is the timeout for repairing one server's destroyed data
	// without other faults.
	scaleMax = 60 * time.Second
	mendMax  = 60 * time.Second
	// flapEvery is the time between two changes of a link that flaps.
	flapEvery = 300 * time.Millisecond
)

// The kinds of faults that need something set up.
const (
	// Hostile needs Options.Attack.
	Hostile = "hostile"
	// ThinLink limits the routes of a server to Options.LinkRate.
	ThinLink = "thin-link"
	// HungDisk makes the syncs of a server wait. It needs Options.Prepare.
	HungDisk = "hung-disk"
)

// kinds are all kinds of faults.
var kinds = []kind{
	{"kill", 10, 1, false, func(n *Nemesis, f fault) (string, func() error, error) { return n.kill(n.some(f, 1)) }},
	{"kill-leader", 12, 1, false, func(n *Nemesis, f fault) (string, func() error, error) { return n.kill([]int{n.leader(f)}) }},
	{"kill-two", 4, 3, false, func(n *Nemesis, f fault) (string, func() error, error) { return n.killMany(f, 2) }},
	{"kill-all", 5, 1, false, func(n *Nemesis, f fault) (string, func() error, error) { return n.killMany(f, len(n.cluster.Servers)) }},
	{"restart", 5, 1, false, (*Nemesis).restart},
	{"restart-in-storm", 5, 1, false, (*Nemesis).restartInStorm},
	{"reload", 4, 1, true, (*Nemesis).reload},
	{Hostile, 8, 1, true, (*Nemesis).attack},
	{"pause", 6, 1, false, func(n *Nemesis, f fault) (string, func() error, error) { return n.pause(n.some(f, 1)) }},
	{"pause-leader", 12, 1, false, func(n *Nemesis, f fault) (string, func() error, error) { return n.pause([]int{n.leader(f)}) }},
	{"isolate", 6, 2, false, func(n *Nemesis, f fault) (string, func() error, error) { return n.apartFrom(n.some(f, 1)) }},
	{"isolate-leader", 14, 2, false, func(n *Nemesis, f fault) (string, func() error, error) { return n.apartFrom([]int{n.leader(f)}) }},
	{"isolate-kill-leader", 8, 2, false, (*Nemesis).isolateAndKill},
	{"split", 4, 4, false, func(n *Nemesis, f fault) (string, func() error, error) {
		return n.apartFrom(n.some(f, len(n.cluster.Servers)/2))
	}},
	{"shatter", 3, 3, false, (*Nemesis).shatter},
	{"bridge", 6, 3, false, (*Nemesis).bridge},
	{"one-way", 6, 2, false, (*Nemesis).oneWay},
	{"mute-leader", 5, 2, false, func(n *Nemesis, f fault) (string, func() error, error) { return n.deaf(n.leader(f), false) }},
	{"deaf-leader", 5, 2, false, func(n *Nemesis, f fault) (string, func() error, error) { return n.deaf(n.leader(f), true) }},
	{"flap", 5, 2, false, (*Nemesis).flap},
	{"unplug", 5, 2, false, (*Nemesis).pull},
	{"slow", 4, 2, false, (*Nemesis).slowDown},
	{ThinLink, 4, 2, false, (*Nemesis).thinLink},
	{HungDisk, 5, 1, false, (*Nemesis).hangDisk},
	{"step-down", 8, 2, true, (*Nemesis).stepDown},
	{"meta-step-down", 4, 2, true, (*Nemesis).metaStepDown},
	{"consumer-step-down", 3, 2, true, (*Nemesis).consumerStepDown},
	{"wipe", 3, 3, false, (*Nemesis).wipe},
	{"rot", 3, 3, false, (*Nemesis).rot},
	{"scale", 5, 3, true, (*Nemesis).scale},
}

// kill ends processes at once and starts them again.
func (n *Nemesis) kill(servers []int) (string, func() error, error) {
	for _, i := range servers {
		n.cluster.Servers[i].Signal(syscall.SIGKILL)
	}
	for _, i := range servers {
		n.cluster.Servers[i].Kill()
	}
	return names(servers), func() error {
		var all error
		for _, i := range servers {
			all = errors.Join(all, n.cluster.Servers[i].Start())
		}
		return all
	}, nil
}

// stormMax bounds the burst of publishes before servers are killed.
const stormMax = 40 * time.Millisecond

// killMany kills servers during a publish storm, when the most data is waiting for the disk.
func (n *Nemesis) killMany(f fault, count int) (string, func() error, error) {
	n.startStorm(f)
	return n.kill(n.some(f, count))
}

// restartInStorm gracefully restarts a server during a publish storm.
func (n *Nemesis) restartInStorm(f fault) (string, func() error, error) {
	n.startStorm(f)
	return n.restart(f)
}

// startStorm begins a storm of publishes.
func (n *Nemesis) startStorm(f fault) {
	n.workload.Burst()
	time.Sleep(time.Duration(f.at % uint64(stormMax)))
}

// reload changes the users and limits of a running server.
func (n *Nemesis) reload(f fault) (string, func() error, error) {
	s := n.cluster.Servers[n.some(f, 1)[0]]
	err := s.Reconfigure()
	if rejected := s.CheckReloads(); rejected != nil {
		n.observer.Failed(rejected)
	}
	return s.Name, nil, err
}

// attack lets hostile clients of another account loose on all servers.
func (n *Nemesis) attack(f fault) (string, func() error, error) {
	if len(n.attacker) == 0 {
		return "", nil, errors.ErrUnsupported
	}
	clients, err := noisy.Attack(n.cluster, n.attacker, nil, f.at)
	if err != nil {
		return "clients", nil, err
	}
	return "clients", func() error {
		done, err := clients.Close()
		if err == nil {
			n.observer.Logf("hostile clients leave after %d operations", done.Count())
		}
		return err
	}, nil
}

// restart gracefully restarts a server.
func (n *Nemesis) restart(f fault) (string, func() error, error) {
	s := n.cluster.Servers[n.some(f, 1)[0]]
	if err := s.Stop(); err != nil {
		n.observer.Failed(err)
	}
	return s.Name, nil, s.Start()
}

// pause stops processes for longer than an election takes.
func (n *Nemesis) pause(servers []int) (string, func() error, error) {
	for _, i := range servers {
		n.cluster.Servers[i].Signal(syscall.SIGSTOP)
	}
	return names(servers), func() error {
		for _, i := range servers {
			n.cluster.Servers[i].Signal(syscall.SIGCONT)
		}
		return nil
	}, nil
}

// apartFrom separates servers from the others.
func (n *Nemesis) apartFrom(servers []int) (string, func() error, error) {
	end, err := n.split(servers)
	return names(servers), end, err
}

// aloneMax is how long a leader is cut off at most before it is killed: less than an election takes.
const aloneMax = 900 * time.Millisecond

// isolateAndKill cuts a leader off, but not from its clients, and kills it while it may still think that it leads. What
// it alone has acknowledged is gone then.
func (n *Nemesis) isolateAndKill(f fault) (string, func() error, error) {
	server := n.leader(f)
	whole, err := n.isolate(server)
	if err != nil {
		return testbed.ServerName(server), whole, err
	}
	time.Sleep(time.Duration(f.at % uint64(aloneMax)))
	_, back, err := n.kill([]int{server})
	return testbed.ServerName(server), func() error { return errors.Join(whole(), back()) }, err
}

// shatter isolates every server from all others.
func (n *Nemesis) shatter(fault) (string, func() error, error) {
	set := func(on bool) error {
		var all error
		for a := range n.cluster.Servers {
			for b := range n.cluster.Servers {
				if a != b {
					all = errors.Join(all, n.cluster.Cut(a, b, on))
				}
			}
		}
		return all
	}
	return "all", func() error { return set(false) }, set(true)
}

// bridge cuts the link of two servers, while both still reach the others.
func (n *Nemesis) bridge(f fault) (string, func() error, error) {
	pair := n.some(f, 2)
	set := func(on bool) error {
		return errors.Join(n.cluster.Cut(pair[0], pair[1], on), n.cluster.Cut(pair[1], pair[0], on))
	}
	return names(pair), func() error { return set(false) }, set(true)
}

// oneWay stops what one server sends to another.
func (n *Nemesis) oneWay(f fault) (string, func() error, error) {
	pair := n.some(f, 2)
	return fmt.Sprintf("%s to %s", testbed.ServerName(pair[0]), testbed.ServerName(pair[1])),
		func() error { return n.cluster.Cut(pair[0], pair[1], false) }, n.cluster.Cut(pair[0], pair[1], true)
}

// deaf blocks all traffic from the other servers to one server or, if mute, from it to them.
func (n *Nemesis) deaf(server int, hears bool) (string, func() error, error) {
	set := func(on bool) error {
		var all error
		for other := range n.cluster.Servers {
			switch {
			case other == server:
			case hears:
				all = errors.Join(all, n.cluster.Cut(other, server, on))
			default:
				all = errors.Join(all, n.cluster.Cut(server, other, on))
			}
		}
		return all
	}
	return testbed.ServerName(server), func() error { return set(false) }, set(true)
}

// flap isolates a server again and again.
func (n *Nemesis) flap(f fault) (string, func() error, error) {
	server := n.some(f, 1)[0]
	for range 2 + f.at%6 {
		end, err := n.isolate(server)
		if err != nil {
			return testbed.ServerName(server), end, err
		}
		time.Sleep(flapEvery)
		if err := end(); err != nil {
			return testbed.ServerName(server), nil, err
		}
		time.Sleep(flapEvery)
	}
	return testbed.ServerName(server), nil, nil
}

// pull takes a server off the network altogether.
func (n *Nemesis) pull(f fault) (string, func() error, error) {
	server := n.leaderOrAny(f)
	return testbed.ServerName(server), func() error { return n.cluster.Unplug(server, false) }, n.cluster.Unplug(server, true)
}

// slowDown delays a server's outgoing traffic.
func (n *Nemesis) slowDown(f fault) (string, func() error, error) {
	server := n.some(f, 1)[0]
	if err := n.cluster.Slow(server, true); err != nil {
		return testbed.ServerName(server), nil, err
	}
	return testbed.ServerName(server), func() error { return n.cluster.Slow(server, false) }, nil
}

// thinLink limits the bandwidth between a server and the others.
func (n *Nemesis) thinLink(f fault) (string, func() error, error) {
	server := n.leaderOrAny(f)
	if err := n.cluster.Thin(server, n.linkRate); err != nil {
		return testbed.ServerName(server), nil, err
	}
	return testbed.ServerName(server), func() error { return n.cluster.Thin(server, 0) }, nil
}

// hangDisk makes the syncs of a server wait.
func (n *Nemesis) hangDisk(f fault) (string, func() error, error) {
	s := n.cluster.Servers[n.leaderOrAny(f)]
	if err := s.HangDisk(true); err != nil {
		return s.Name, nil, err
	}
	return s.Name, func() error { return s.HangDisk(false) }, nil
}

// leaderOrAny picks a leader for half of the faults, and any server for the others.
func (n *Nemesis) leaderOrAny(f fault) int {
	if f.at%2 == 0 {
		return n.leader(f)
	}
	return n.some(f, 1)[0]
}

// stepDown asks the leader of a stream to step down, now and then for a certain server.
func (n *Nemesis) stepDown(f fault) (string, func() error, error) {
	stream, to := n.workload.Stream(f.at>>8), "anybody"
	if stream == "" {
		return "", nil, errors.ErrUnsupported
	}
	var request any
	if f.at%2 == 0 {
		to = testbed.ServerName(int(f.at / 2 % uint64(len(n.cluster.Servers))))
		request = map[string]any{"placement": map[string]any{"preferred": to}}
	}
	return stream + " for " + to, nil, send(n.app, "STREAM.LEADER.STEPDOWN."+stream, request)
}

// consumerStepDown asks the leader of a consumer to step down.
func (n *Nemesis) consumerStepDown(f fault) (string, func() error, error) {
	stream, name := n.workload.Consumer(f.at)
	if name == "" {
		return "", nil, errors.ErrUnsupported
	}
	return name, nil, send(n.app, "CONSUMER.LEADER.STEPDOWN."+stream+"."+name, nil)
}

// send makes one attempt at a request, which may well fail while something is broken.
func send(as testbed.Admin, subject string, body any) error {
	ctx, cancel := context.WithTimeout(context.Background(), testbed.AnswerMax)
	defer cancel()
	return as.Request(ctx, subject, body, nil)
}

// metaStepDown asks the leader of the catalog to step down, as the operator.
func (n *Nemesis) metaStepDown(fault) (string, func() error, error) {
	return "", nil, send(n.system, "META.LEADER.STEPDOWN", nil)
}

// scale takes a stream down to fewer replicas, mostly one, and back to all, under load.
func (n *Nemesis) scale(f fault) (string, func() error, error) {
	streams := n.workload.Streams()
	if len(streams) == 0 {
		return "", nil, errors.ErrUnsupported
	}
	stream, most, fewer := streams[0].Name, streams[0].Replicas, 1
	if f.at%3 == 0 {
		fewer = max(1, most-2)
	}
	what := fmt.Sprintf("%s to R%d and back", stream, fewer)
	n.whole.Lock()
	n.observer.Scaling(true)
	back := func() error {
		defer n.whole.Unlock()
		defer n.observer.Scaling(false)
		return n.replicas(stream, most)
	}
	return what, back, n.replicas(stream, fewer)
}

// replicas changes how many replicas a stream has and waits until all are there.
func (n *Nemesis) replicas(stream string, count int) error {
	ctx, cancel := context.WithTimeout(context.Background(), scaleMax)
	defer cancel()
	err := testbed.Retry(ctx, func(ctx context.Context) error {
		info, err := n.app.StreamInfo(ctx, stream)
		if err != nil {
			return err
		}
		info.Config.Replicas = count
		return n.app.Request(ctx, "STREAM.UPDATE."+stream, info.Config, nil)
	})
	if err != nil {
		return fmt.Errorf("ask for %d replicas: %w", count, err)
	}
	err = testbed.Retry(ctx, func(ctx context.Context) error {
		return n.app.CheckCurrent(ctx, testbed.Stream{Name: stream, Replicas: count})
	})
	if err != nil {
		return fmt.Errorf("wait for %d replicas: %w", count, err)
	}
	return nil
}
