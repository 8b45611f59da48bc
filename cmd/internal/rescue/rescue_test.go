package rescue

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"weir/model/jsapi"
)

// fakeCluster changes its plan as the servers would, and notes the requests that it carries out.
type fakeCluster struct {
	mutex sync.Mutex
	plan  jsapi.RescuePlan
	// refusals is how often the rescue of a stream is refused. The catalog has the empty name.
	refusals map[string]int
	requests []string
}

func (f *fakeCluster) Plan(context.Context) (*jsapi.RescuePlan, error) {
	plan := f.plan
	plan.Missing, plan.Streams = slices.Clone(plan.Missing), slices.Clone(plan.Streams)
	return &plan, nil
}

func (f *fakeCluster) Rescue(_ context.Context, request jsapi.RescueRequest) error {
	f.mutex.Lock()
	defer f.mutex.Unlock()
	if f.refusals[request.Stream] > 0 {
		f.refusals[request.Stream]--
		return errors.New("not now")
	}

	f.requests = append(f.requests, fmt.Sprintf("rescue %q by %d", request.Stream, request.QuorumNeeded))
	if request.Stream == "" {
		f.plan.CatalogLeader, f.plan.Voters = true, len(f.plan.Survivors)
		if f.plan.Majority != nil {
			f.plan.Majority = new(true)
		}
		for i := range f.plan.Missing {
			f.plan.Missing[i].Removed, f.plan.Missing[i].Gone = true, true
		}
		return nil
	}
	i := slices.IndexFunc(f.plan.Streams, func(s jsapi.ImpairedStream) bool { return s.Stream == request.Stream })
	f.plan.Streams[i].State = jsapi.FewReplicas
	return nil
}

func (f *fakeCluster) Remove(_ context.Context, id string) error {
	f.requests = append(f.requests, "remove "+id)
	return nil
}

func stream(name string, state jsapi.Impairment, replicas int, missing ...string) jsapi.ImpairedStream {
	return jsapi.ImpairedStream{Account: "APP", Stream: name, State: state, Replicas: replicas, Reachable: replicas - len(missing), Missing: missing}
}

// withoutMajority has lost two of four servers.
func withoutMajority() *fakeCluster {
	return &fakeCluster{plan: jsapi.RescuePlan{
		Voters: 4, Survivors: []string{"n1", "n2"}, Missing: []jsapi.MissingServer{{Name: "n3", ID: "3"}, {Name: "n4", ID: "4"}},
		Streams: []jsapi.ImpairedStream{stream("ORDERS", jsapi.NoMajority, 3, "3", "4"), stream("AUDIT", jsapi.NoReplica, 1, "4")},
	}}
}

// meanwhile is an operator during whose pause something happens.
type meanwhile func()

func (m meanwhile) Read(p []byte) (int, error) {
	m()
	return copy(p, "yes\n"), nil
}

func TestRescue(t *testing.T) {
	const catalog, orders = `rescue "" by 2`, `rescue "ORDERS" by 1`
	for name, c := range map[string]struct {
		// prepare changes the cluster, and returns the operator's answer, or nil for --yes.
		prepare  func(*fakeCluster) io.Reader
		requests []string
		says     []string
		fails    string
	}{
		"agreed": {
			prepare:  func(*fakeCluster) io.Reader { return strings.NewReader("yes\n") },
			requests: []string{catalog, orders},
			says: []string{
				"LOST FOR GOOD, because no replica has survived:\n  1 stream of account APP (missing on n4):\n    AUDIT\n", "cannot be undone",
				"Give up n3, n4 for good?", "1 of 1 rescued", "--replace-lost", "(1 of 3 replicas):\n    ORDERS\n",
				"APP > ORDERS: unknown", "No running server suits APP > AUDIT",
			},
		},
		"the survivors are shown before the question": {
			prepare: func(f *fakeCluster) io.Reader {
				stored := jsapi.Time(time.Now().Add(-time.Hour).UnixNano())
				f.plan.Streams[0].Survivors = []jsapi.SurvivingReplica{{Server: "n1", LastSeq: 100, LastTime: stored, Unapplied: 2}}
				f.plan.Streams[0].Reachable = 2
				return strings.NewReader("no\n")
			},
			says:  []string{"APP > ORDERS on n1: last sequence 100, stored 1h0m", "2 later writes", "APP > ORDERS on 1 other server: not reported"},
			fails: "nothing was changed",
		},
		"declined":  {prepare: func(*fakeCluster) io.Reader { return strings.NewReader("y\n") }, fails: "nothing was changed"},
		"no answer": {prepare: func(*fakeCluster) io.Reader { return strings.NewReader("") }, fails: "--yes"},
		"a server returns during the question": {
			prepare: func(f *fakeCluster) io.Reader { return meanwhile(func() { f.plan.Missing = f.plan.Missing[:1] }) },
			fails:   "a server has come or gone",
		},
		"the catalog is refused": {
			prepare: func(f *fakeCluster) io.Reader { f.refusals = map[string]int{"": 1}; return nil },
			fails:   "the catalog was not rescued: not now",
		},
		"a stream is refused at first": {
			prepare:  func(f *fakeCluster) io.Reader { f.refusals = map[string]int{"ORDERS": attempts - 1}; return nil },
			requests: []string{catalog, orders},
		},
		"a stream is refused": {
			prepare:  func(f *fakeCluster) io.Reader { f.refusals = map[string]int{"ORDERS": attempts}; return nil },
			requests: []string{catalog},
			says:     []string{"NOT RESCUED:\n  1 stream of account APP (not now):\n    ORDERS\n"},
			fails:    "1 stream could not be rescued",
		},
		"only a stream, which spares the server that it does not use": {
			prepare: func(f *fakeCluster) io.Reader {
				f.plan.CatalogLeader, f.plan.Voters, f.plan.Survivors = true, 5, []string{"n1", "n2", "n5"}
				f.plan.Streams[0] = stream("ORDERS", jsapi.NoMajority, 2, "3")
				return nil
			},
			requests: []string{"remove 3", orders},
			says:     []string{"Servers to give up: n3\n", "Unavailable until a missing server returns:\n  1 stream of account APP (on n4)"},
		},
		"a stream without a reachable replica loses one, which is said before the question": {
			prepare: func(f *fakeCluster) io.Reader {
				f.plan.CatalogLeader, f.plan.Voters, f.plan.Survivors = true, 5, []string{"n1", "n2", "n5"}
				f.plan.Streams[0] = stream("ORDERS", jsapi.NoMajority, 2, "3")
				f.plan.Streams = append(f.plan.Streams, stream("BILLS", jsapi.NoReplica, 2, "3", "4"))
				return strings.NewReader("no\n")
			},
			says:  []string{"servers that are down:\n  1 stream of account APP (missing on n3, n4):\n    BILLS\n\nA rescue cannot"},
			fails: "nothing was changed",
		},
		"a server that others still reach": {
			prepare: func(f *fakeCluster) io.Reader {
				f.plan.CatalogLeader, f.plan.Voters, f.plan.Survivors = true, 5, []string{"n1", "n2", "n5"}
				f.plan.Streams[0] = stream("ORDERS", jsapi.NoMajority, 2, "3")
				f.plan.Disagreeing = []string{"n2"}
				return nil
			},
			fails: "check the routes and the problems of n2",
		},
		"nothing to rescue": {
			prepare: func(f *fakeCluster) io.Reader {
				f.plan.CatalogLeader, f.plan.Voters, f.plan.Streams = true, 3, f.plan.Streams[1:]
				return nil
			},
			says: []string{"nothing to rescue", "AUDIT"},
		},
		"only standbys survive": {
			prepare: func(f *fakeCluster) io.Reader {
				f.plan.Survivors, f.plan.Standbys, f.plan.Majority = nil, f.plan.Survivors, new(false)
				return nil
			},
			requests: []string{catalog, orders},
			says:     []string{"Surviving servers: n1, n2", "no vote in it: n1, n2", "The catalog continues on n1, n2."},
		},
		"most voters survive, but no joint majority": {
			prepare: func(f *fakeCluster) io.Reader {
				f.plan.Voters, f.plan.Survivors, f.plan.Majority = 5, []string{"n1", "n2", "n5"}, new(false)
				return nil
			},
			requests: []string{`rescue "" by 3`, orders},
		},
		"a majority without a leader": {
			prepare: func(f *fakeCluster) io.Reader { f.plan.Voters = 3; return nil },
			fails:   "although a majority of its servers is reachable",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster, out := withoutMajority(), &strings.Builder{}
				answer := c.prepare(cluster)
				err := (&Rescue{Cluster: cluster, In: answer, Yes: answer == nil, Out: out}).Run(t.Context())

				if (err != nil) != (c.fails != "") || !strings.Contains(fmt.Sprint(err), c.fails) {
					t.Errorf("the error is %v, want %q", err, c.fails)
				}
				if !slices.Equal(cluster.requests, c.requests) {
					t.Errorf("the requests are %q, want %q", cluster.requests, c.requests)
				}
				for _, text := range c.says {
					if !strings.Contains(out.String(), text) {
						t.Errorf("no %q in\n%s", text, out)
					}
				}
			})
		})
	}
}
