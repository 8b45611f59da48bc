package metrics

import (
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/node/monitor"
)

const now = int64(1_800_000_000_000_000_000)

// member is a server that leads a stream with a consumer, a mirror and sources, and that has a leaf node.
type member struct{ fails bool }

func (member) Server() monitor.Server {
	return monitor.Server{ID: "NID", Name: "a", SystemAccount: "$SYS", Version: "2.15.2", StartNanos: now, ConfigNanos: now,
		Release: "0.2.0", GitCommit: "abc1234", Requests: map[string]uint64{"/varz": 2}, Cluster: monitor.ClusterOptions{Name: "C", Port: 6222}}
}

func (m member) Snapshot(want monitor.Want) monitor.Snapshot {
	if m.fails && want.Usage {
		panic("defect")
	}
	last := jsapi.Time(now)
	group := &jsapi.ClusterInfo{Leader: "a", Replicas: []*jsapi.PeerInfo{{Name: "b", Lag: 7}}}
	config := jsapi.StreamConfig{Name: "S\xff", MaxMsgs: -1, MaxBytes: 9, Replicas: 3}
	s := monitor.Snapshot{
		NowNanos: now, Links: []monitor.Connection{{ID: 4, Name: "leaf", Account: "A"}}, Tenants: []monitor.Tenant{{Name: "A", Connections: 1}},
		Queues:  []monitor.Queue{{Name: "Writes", Pending: 3}},
		Cluster: &monitor.Cluster{Name: "C", Meta: &monitor.MetaGroup{Leader: "a", Leading: true, Replicas: group.Replicas, Size: 3, Quorum: 2}},
		JetStream: &monitor.JetStream{Limits: monitor.JetStreamLimits{DefaultMaxConsumers: 9}, Accounts: []monitor.Account{{Name: "A", ReservedMemory: -1, Streams: []monitor.Stream{{
			Led: true, DeadLetters: []jsapi.SubjectCount{{Subject: "a", Msgs: 2}, {Subject: "b", Msgs: 3}}, Info: jsapi.StreamInfo{
				Config: config, Cluster: group, State: jsapi.StreamState{Msgs: 5}, Mirror: &jsapi.StreamSourceInfo{Name: "M", Lag: 2},
				Sources: []*jsapi.StreamSourceInfo{{Name: "M"}, {Name: "M"}, {Name: "N", External: &jsapi.ExternalStream{APIPrefix: "$JS.d.API"}}},
			},
			Consumers: []jsapi.ConsumerInfo{{Name: "c", TimeStamp: last + 2e9, Delivered: jsapi.SequenceInfo{Last: &last}, AckFloor: jsapi.SequenceInfo{Last: &last}}},
		}}}}},
	}
	s.Versions = monitor.Versions{Active: 5, Servers: []monitor.ServerVersions{{Name: "a", Oldest: 5, Newest: 6}, {Name: "b", Offline: true}}}
	s.JetStream.StallNanos = 4500e6
	s.Busy = monitor.BusyTimes{EngineNanos: 15e8, LogNanos: 2e9, StoreNanos: 3e9}
	if want.Memory {
		s.MemoryLimit, s.Memory = 900, []monitor.MemoryPart{{Name: "cache", Bytes: 70}}
		s.MemoryRetained = 400
	}
	s.Syncs.Add(3e6)
	s.Syncs.Add(60e9)
	return s
}

func scrapeOf(t *testing.T, source monitor.Source, query string) (status int, body string) {
	t.Helper()
	answer := httptest.NewRecorder()
	New(source).ServeHTTP(answer, httptest.NewRequest("GET", "/metrics"+query, nil))
	return answer.Code, answer.Body.String()
}

// TestMetricsHaveTheNamesOfTheExporter compares with the names that prometheus-nats-exporter 0.20 makes of a nats-server.
func TestMetricsHaveTheNamesOfTheExporter(t *testing.T) {
	names, err := os.ReadFile("testdata/exporter.txt")
	if err != nil {
		t.Fatal(err)
	}
	status, body := scrapeOf(t, member{}, "")
	if status != 200 {
		t.Fatalf("status %d: %s", status, body)
	}
	for name := range strings.FieldsSeq(string(names)) {
		if !strings.Contains(body, "\n"+name+"{") {
			t.Errorf("there is no metric %s", name)
		}
	}
}

func TestPrefixReplacesBothOfTheExporter(t *testing.T) {
	_, body := scrapeOf(t, member{}, "?prefix=nats")
	for name, want := range map[string]bool{
		"nats_varz_connections{": true, "nats_stream_total_messages{": true, "weir_build_info{": true, "gnatsd_": false, "jetstream_": false,
	} {
		if strings.Contains(body, "\n"+name) != want {
			t.Errorf("a series begins with %s: %t", name, !want)
		}
	}
	if status, _ := scrapeOf(t, member{}, "?prefix=a-b"); status != 400 {
		t.Errorf("a prefix that makes no name has status %d", status)
	}
}

func TestEverySourceCounts(t *testing.T) {
	got := byOrigin([]*jsapi.StreamSourceInfo{
		{Name: "E", Lag: 1, Active: 5}, {Name: "E", Lag: 2, Active: 9},
		{Name: "E", Lag: 4, External: &jsapi.ExternalStream{APIPrefix: "a"}}, {Name: "E", Lag: 8, External: &jsapi.ExternalStream{APIPrefix: "b"}},
	})
	if len(got) != 3 || got[0].Lag != 3 || got[0].Active != 9 || got[1].Lag != 4 || got[2].Lag != 8 {
		t.Errorf("the series are %+v", got)
	}
}

func TestMetricsIncludeServerInternals(t *testing.T) {
	_, body := scrapeOf(t, member{}, "")
	for _, line := range []string{
		`weir_replica_lag_entries{account="A",replica="b",server_id="NID",stream_name="S?"} 7`,
		`weir_stream_dead_letters{account="A",server_id="NID",stream_name="S?"} 5`,
		`weir_stream_replicas_missing{account="A",server_id="NID",stream_name="S?"} 2`,
		`weir_replica_lag_entries{account="",replica="b",server_id="NID",stream_name=""} 7`,
		`weir_busy_seconds_total{part="engine",server_id="NID"} 1.5`,
		`weir_busy_seconds_total{part="log",server_id="NID"} 2`,
		`weir_busy_seconds_total{part="store",server_id="NID"} 3`,
		`weir_memory_limit_bytes{server_id="NID"} 900`,
		`weir_memory_retained_bytes{server_id="NID"} 400`,
		`weir_memory_bytes{part="cache",server_id="NID"} 70`,
		`weir_queue_pending{queue="Writes",server_id="NID"} 3`,
		`weir_log_sync_seconds_bucket{server_id="NID",le="0.0025"} 0`,
		`weir_log_sync_seconds_bucket{server_id="NID",le="0.005"} 1`,
		`weir_log_sync_seconds_bucket{server_id="NID",le="+Inf"} 2`,
		`weir_disk_stalled_seconds{server_id="NID"} 4.5`,
		`weir_log_sync_seconds_sum{server_id="NID"} 60.003`,
		`weir_storage_writable{server_id="NID"} 1`,
		`weir_build_info{commit="abc1234",release="0.2.0",server_id="NID"} 1`,
		`weir_cluster_version{server_id="NID"} 5`,
		`weir_member_newest_version{member="a",server_id="NID"} 6`,
		`gnatsd_healthz_status{server_id="NID"} 0`,
	} {
		if !strings.Contains(body, line+"\n") {
			t.Errorf("missing: %s", line)
		}
	}
}

func TestScrapesMayAskForLess(t *testing.T) {
	for query, want := range map[string][2]bool{"": {true, true}, "?jsz=streams": {true, false}, "?jsz=accounts": {false, false}} {
		_, body := scrapeOf(t, limited{}, query)
		got := [2]bool{strings.Contains(body, "jetstream_stream_"), strings.Contains(body, "jetstream_consumer_")}
		if got != want {
			t.Errorf("%q: streams and consumers are there: %v, want %v", query, got, want)
		}
	}
}

// limited has in a snapshot no more than is wanted.
type limited struct{ member }

func (l limited) Snapshot(want monitor.Want) monitor.Snapshot {
	s := l.member.Snapshot(want)
	a := &s.JetStream.Accounts[0]
	if !want.Consumers {
		a.Streams[0].Consumers = nil
	}
	if !want.Streams {
		a.Streams = nil
	}
	return s
}

func TestPanicsCostOneScrape(t *testing.T) {
	if status, body := scrapeOf(t, member{fails: true}, ""); status != 500 || !strings.Contains(body, "defect") {
		t.Errorf("status %d: %s", status, body)
	}
}

// twins has two streams whose names are equal once they are valid UTF-8.
type twins struct{ member }

func (m twins) Snapshot(want monitor.Want) monitor.Snapshot {
	s := m.member.Snapshot(want)
	a := &s.JetStream.Accounts[0]
	a.Streams = append(a.Streams, a.Streams[0])
	a.Streams[1].Info.Config.Name = "S\xfe"
	return s
}

func TestABadSeriesCostsOnlyItself(t *testing.T) {
	if status, body := scrapeOf(t, twins{}, ""); status != 200 || !strings.Contains(body, "\nweir_log_sync_seconds_count{") {
		t.Errorf("status %d: %.300s", status, body)
	}
}
