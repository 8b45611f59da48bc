package console

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"weir/model/jsapi"
	"weir/node/monitor"
)

const now = jsapi.Time(1e18)

// cluster is a set of servers with one account, whose state a test sets.
type cluster struct {
	account string
	limits  jsapi.AccountLimits
	names   []string
	servers map[string]*server
	streams []*monitor.Stream
	clock   time.Time
}

// server is a monitor.Source.
type server struct {
	cluster *cluster
	name    string
	console *Console
	// answer stands for the console at the other end of a route.
	answer    func(request []byte) []byte
	down      bool
	health    monitor.Health
	release   string
	http      monitor.HTTP
	problems  []monitor.Problem
	published uint64
	// leaderless are the streams whose leader has stepped down, as only this server knows.
	leaderless []string
	// cut names the running servers to which it has no route.
	cut []string
	// rest has the parts of a snapshot that do not follow from the cluster.
	rest      monitor.Snapshot
	snapshots int
}

func newCluster(names ...string) *cluster {
	c := &cluster{account: "A", names: names, servers: map[string]*server{}, clock: time.Unix(1, 0)}
	for _, name := range names {
		s := &server{cluster: c, name: name}
		s.console = New(Env{
			Source: s, Now: func() time.Time { return c.clock }, FreeBytes: func(string) (int64, error) { return 1 << 30, nil },
			Problems: func() []monitor.Problem { return s.problems },
			Health:   func() monitor.Health { return s.health },
			Ask:      func(id string, request []byte) []byte { return c.servers[id].answer(request) },
		})
		s.answer = s.console.Answer
		c.servers[name] = s
	}
	return c
}

func (c *cluster) console(name string) *Console { return c.servers[name].console }

// add adds a stream. It has a leader unless that server is down.
func (c *cluster) add(name, leader string, followers ...*jsapi.PeerInfo) *monitor.Stream {
	s := &monitor.Stream{Led: true, Info: jsapi.StreamInfo{
		Config: jsapi.StreamConfig{Name: name, Replicas: 1 + len(followers)}, Cluster: &jsapi.ClusterInfo{Leader: leader, Replicas: followers},
	}}
	c.streams = append(c.streams, s)
	return s
}

func addSource(s *monitor.Stream, source jsapi.StreamSourceInfo) {
	s.Info.Config.Sources = append(s.Info.Config.Sources, &jsapi.StreamSource{Name: source.Name, External: source.External})
	s.Info.Sources = append(s.Info.Sources, &source)
}

// record lets RecordEvery pass.
func (c *cluster) record() {
	c.clock = c.clock.Add(RecordEvery)
	for _, name := range c.names {
		c.console(name).Record()
	}
}

func (s *server) reaches(name string) bool {
	return !s.cluster.servers[name].down && !slices.Contains(s.cut, name)
}

func (s *server) Server() monitor.Server {
	described := monitor.Server{Name: s.name, StartNanos: int64(*ago(time.Hour)), HTTP: s.http}
	for _, name := range s.cluster.names {
		if name != s.name && s.reaches(name) {
			described.Routes = append(described.Routes, monitor.Route{RemoteID: name, RemoteName: name, IP: "192.0.2.1"})
		}
	}
	return described
}

func (s *server) Snapshot(want monitor.Want) monitor.Snapshot {
	if want.Streams || want.Usage {
		s.snapshots++
	}
	c, snapshot := s.cluster, s.rest
	snapshot.NowNanos = int64(now)
	snapshot.Tenants = []monitor.Tenant{{Name: c.account, Connections: 1, Published: s.published}}
	for _, name := range c.names {
		if member := c.servers[name]; want.Usage || want.Versions {
			snapshot.Versions.Servers = append(snapshot.Versions.Servers, monitor.ServerVersions{Name: name, Offline: !s.reaches(name), Release: member.release})
		}
	}

	account := monitor.Account{Name: c.account, Limits: c.limits}
	for _, stream := range c.streams {
		info, leader := &stream.Info, stream.Info.Cluster.Leader
		listed := monitor.CatalogStream{Account: c.account, Config: &info.Config, Bytes: info.State.Bytes, Servers: []string{leader}}
		steppedDown := slices.Contains(s.leaderless, info.Config.Name)
		if s.reaches(leader) && !steppedDown {
			listed.Leader = leader
		}
		snapshot.Catalog = append(snapshot.Catalog, listed)
		if leader == s.name && !steppedDown {
			account.Streams = append(account.Streams, *stream)
			snapshot.Progress = append(snapshot.Progress, c.progress(stream)...)
		} else if slices.ContainsFunc(info.Cluster.Replicas, func(p *jsapi.PeerInfo) bool { return p.Name == s.name }) {
			account.Streams = append(account.Streams, monitor.Stream{Info: *info, Consumers: stream.Consumers})
		}
	}
	snapshot.JetStream = &monitor.JetStream{Accounts: []monitor.Account{account}}
	return snapshot
}

func (c *cluster) progress(s *monitor.Stream) []monitor.Progress {
	name, state := s.Info.Config.Name, &s.Info.State
	all := []monitor.Progress{{Account: c.account, Stream: name, Created: int64(s.Info.Created), Total: state.LastSeq, Messages: state.Msgs, Bytes: state.Bytes}}
	for _, info := range s.Consumers {
		all = append(all, monitor.Progress{Account: c.account, Stream: name, Consumer: info.Name, Total: info.Delivered.Consumer, Messages: info.NumPending})
	}
	return all
}

func get(c *Console, base, path, query string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	target := base + path
	if base != "" && path == "/" {
		target = base
	}
	c.ServePath(w, httptest.NewRequest(http.MethodGet, target+query, nil), path)
	return w
}

func getState(t *testing.T, c *Console, query string) (s state) {
	t.Helper()
	if err := json.Unmarshal(get(c, "", statePath, query).Body.Bytes(), &s); err != nil {
		t.Fatal(err)
	}
	return s
}

func ago(d time.Duration) *jsapi.Time { return new(now - jsapi.Time(d)) }

func consumer(change func(*jsapi.ConsumerInfo)) jsapi.ConsumerInfo {
	c := jsapi.ConsumerInfo{
		Stream: "S", Name: "c", Created: *ago(time.Hour), TimeStamp: now, Config: &jsapi.ConsumerConfig{AckWait: 30 * time.Second, MaxAckPending: 10},
	}
	change(&c)
	return c
}
