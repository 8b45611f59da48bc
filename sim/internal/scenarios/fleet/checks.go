package fleet

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"weir/model/jsapi"
	"weir/node/monitor"
	"weir/sim/internal/sites"
)

// patience is how long a step of the operator may take.
const patience = time.Minute

func (r *run) name(server int) string { return r.site.World.Name(server) }

// create makes a stream that has its name as its subject.
func (r *run) create(stream string, replicas int) {
	r.app.API("$JS.API.STREAM.CREATE."+stream, fmt.Sprintf(`{"name":%q,"num_replicas":%d}`, stream, replicas), nil)
	r.streams = append(r.streams, stream)
}

func (r *run) publish(stream string, messages, size int) {
	payload := strings.Repeat("x", size)
	for range messages {
		var ack struct{ Seq uint64 }
		r.app.API(stream, payload, &ack)
		r.acked[stream] = max(r.acked[stream], ack.Seq)
	}
}

func (r *run) info(stream string) (info jsapi.StreamInfo) {
	r.app.API("$JS.API.STREAM.INFO."+stream, "", &info)
	return info
}

// holders returns the servers of a stream, its leader first. After a failure of the run it returns the first server.
func (r *run) holders(stream string) (servers []int) {
	cluster := r.info(stream).Cluster
	if cluster == nil || cluster.Leader == "" {
		r.Fail(sites.NoProgress, "%s has no leader", stream)
		return []int{0}
	}
	names := []string{cluster.Leader}
	for _, replica := range cluster.Replicas {
		names = append(names, replica.Name)
	}
	for _, name := range names {
		for server := range r.servers {
			if r.name(server) == name {
				servers = append(servers, server)
			}
		}
	}
	return servers
}

func (r *run) report() (report jsapi.PlacementReport) {
	r.operator.API("$JS.API.META.PLACEMENT", "", &report)
	return report
}

// await asks for the report on placement until done holds.
func (r *run) await(what string, done func(*jsapi.PlacementReport) bool) {
	for end := r.Now() + patience; !r.Failed(); r.Sleep(time.Second / 4) {
		report := r.report()
		if done(&report) {
			return
		}
		if r.Now() > end {
			r.Fail(sites.NoProgress, "waited %v until %s: %s", patience, what, jsapi.AppendJSON(nil, &report))
		}
	}
}

// expectGoodPlacement checks the result of a rebalance or a drain.
func (r *run) expectGoodPlacement(after string) {
	for _, stream := range replicated {
		var zones []string
		for _, server := range r.holders(stream) {
			zones = append(zones, zoneOf(server))
		}
		slices.Sort(zones)
		if !slices.Equal(zones, []string{"a", "b", "c"}) {
			r.Fail(misplaced, "after %s, %s is in the zones %v", after, stream, zones)
		}
	}

	if server := r.holders("LARGE")[0]; server < founders || server == smallDisk || server == smallLimit {
		r.Fail(misplaced, "after %s, LARGE fills %s, although another server has plenty of room", after, r.name(server))
	}
	if abandoned := r.report().Abandoned; len(abandoned) > 0 {
		r.Fail(misplaced, "%s has begun a move that could not fit: %+v", after, abandoned[0])
	}
	if listed := r.streamsWith(monitor.ProblemZoneShared); len(listed) > 0 {
		r.Fail(problemStale, "after %s, %v are still said to share a zone", after, listed)
	}
}

// streamsWith returns the streams for which a server lists a kind of problem, sorted.
func (r *run) streamsWith(kind monitor.ProblemKind) (streams []string) {
	for _, p := range r.site.Problems() {
		if p.Kind == kind {
			streams = append(streams, p.Stream)
		}
	}
	slices.Sort(streams)
	return streams
}

// expectProblem checks that a kind of problem is listed for the streams.
func (r *run) expectProblem(kind monitor.ProblemKind, streams ...string) {
	listed := r.streamsWith(kind)
	for _, stream := range streams {
		if !slices.Contains(listed, stream) {
			r.Fail(problemMissing, "no server lists %s for %s, only for %v", kind, stream, listed)
		}
	}
}

// expectMessages checks that every stream has all that it has acknowledged, and takes more.
func (r *run) expectMessages() {
	for _, stream := range r.streams {
		if state := r.info(stream).State; state.Msgs < r.acked[stream] {
			r.Fail("acknowledged-lost", "%s has acknowledged %d messages, and holds %d", stream, r.acked[stream], state.Msgs)
		}
		r.publish(stream, 1, 1)
	}
}
