package console

import (
	"cmp"
	"slices"
	"strings"

	"weir/model/jsapi"
	"weir/node/monitor"
)

// Report is one server's part of the page. Servers of different releases exchange it, so fields are only ever added.
type Report struct {
	Server  Server `json:"server"`
	Cluster string `json:"cluster,omitempty"`
	// Members are the servers of the cluster as this one knows them, itself included.
	Members  []monitor.ServerVersions `json:"members,omitempty"`
	Problems []Problem                `json:"problems,omitempty"`
	// Lacking counts the streams led here that have no current replica on a server, by its name.
	Lacking map[string]int `json:"lacking,omitempty"`
	Rows

	// placement is not sent: every server has the catalog.
	placement *jsapi.PlacementReport
}

// Server describes one server. Counters run from its start.
type Server struct {
	Name    string `json:"name"`
	Release string `json:"release,omitempty"`
	// Status is "ok", "trouble", "down", or "silent" for a server that is connected and sent no Report.
	Status       string `json:"status"`
	LeadsCatalog bool   `json:"leads_catalog,omitempty"`
	Clients      int    `json:"clients"`
	// MQTTClients are those of Clients that speak MQTT.
	MQTTClients int    `json:"mqtt_clients,omitempty"`
	Replicas    int    `json:"replicas"`
	Leaders     int    `json:"leaders"`
	StoredBytes uint64 `json:"stored_bytes"`
	// FreeBytes is the free space on the volume of the data directory; -1 if unknown.
	FreeBytes   int64  `json:"free_bytes"`
	MemoryBytes int64  `json:"memory_bytes"`
	AtMillis    int64  `json:"at_ms"`
	Published   uint64 `json:"published"`
	Syncs       uint64 `json:"syncs"`
	SyncNanos   int64  `json:"sync_ns"`
}

// Rows are the first streams and consumers of a selection, and the number of all that it matches.
type Rows struct {
	Streams        []Stream   `json:"streams,omitempty"`
	Consumers      []Consumer `json:"consumers,omitempty"`
	StreamsTotal   int        `json:"streams_total"`
	ConsumersTotal int        `json:"consumers_total"`
}

// Stream is a row of the table of streams.
type Stream struct {
	Account  string `json:"account"`
	Name     string `json:"name"`
	Messages uint64 `json:"messages"`
	Bytes    uint64 `json:"bytes"`
	LastSeq  uint64 `json:"last_seq"`
	AtMillis int64  `json:"at_ms"`
	// Leader is empty while the stream has none. Followers are its other replicas.
	Leader    string     `json:"leader,omitempty"`
	Followers []Follower `json:"followers,omitempty"`
	// CopyLag is the number of messages that its mirror or sources have yet to copy.
	CopyLag uint64 `json:"copy_lag,omitempty"`
	Trouble bool   `json:"trouble,omitempty"`
}

// Follower is a replica as its leader sees it. Lag counts log entries.
type Follower struct {
	Name    string `json:"name"`
	Current bool   `json:"current,omitempty"`
	Offline bool   `json:"offline,omitempty"`
	Lag     uint64 `json:"lag,omitempty"`
}

// Consumer is a row of the table of consumers.
type Consumer struct {
	Account     string `json:"account"`
	Stream      string `json:"stream"`
	Name        string `json:"name"`
	Backlog     uint64 `json:"backlog"`
	AckPending  int    `json:"ack_pending"`
	Redelivered int    `json:"redelivered"`
	// Status is "stuck", "unread", "paused" or empty.
	Status string `json:"status,omitempty"`
}

// describe returns the Report of this server, with all its rows.
func describe(env Env) *Report {
	server := env.Source.Server()
	snapshot := env.Source.Snapshot(monitor.Want{Usage: true, Streams: true, Consumers: true, Placement: true})
	r := &Report{
		Cluster: server.Cluster.Name, Members: snapshot.Versions.Servers, Lacking: map[string]int{},
		Server: Server{
			Name: server.Name, Release: server.Release, Status: "ok", Clients: snapshot.Traffic.OpenConnections, FreeBytes: -1,
			MQTTClients: snapshot.Traffic.MQTTConnections,
			MemoryBytes: server.MemoryBytes, AtMillis: snapshot.NowNanos / 1e6, Published: snapshot.Traffic.InMsgs, SyncNanos: snapshot.Syncs.SumNanos,
		},
	}
	for _, n := range snapshot.Syncs.Counts {
		r.Server.Syncs += n
	}
	r.Problems = healthProblems(env.Source, server.Name)
	if len(r.Problems) > 0 {
		r.Server.Status = "trouble"
	}
	j := snapshot.JetStream
	if j == nil {
		return r
	}
	if snapshot.Cluster != nil {
		r.placement = snapshot.Cluster.Placement
	}
	r.Server.Replicas = j.Streams
	r.Server.Leaders = j.StreamsLed
	r.Server.StoredBytes = j.Storage
	r.Server.LeadsCatalog = snapshot.Cluster != nil && snapshot.Cluster.Meta != nil && snapshot.Cluster.Meta.Leading
	if free, err := env.FreeBytes(j.StoreDir); err == nil {
		r.Server.FreeBytes = free
	}
	accountName := server.Trust.AccountNames()
	for i := range j.Accounts {
		for k := range j.Accounts[i].Streams {
			r.addStream(accountName(j.Accounts[i].Name), &j.Accounts[i].Streams[k])
		}
	}
	r.Problems = bounded(r.Problems)
	return r
}

// addStream adds a stream that is led here, or that nobody leads.
func (r *Report) addStream(account string, s *monitor.Stream) {
	info := &s.Info
	if !s.Led && info.Cluster != nil && info.Cluster.Leader != "" {
		return
	}
	row := Stream{
		Account: account, Name: info.Config.Name, Messages: info.State.Msgs, Bytes: info.State.Bytes, LastSeq: info.State.LastSeq,
		AtMillis: r.Server.AtMillis, Trouble: !s.Led || s.Failure != "" || s.Damage != "" || s.Unsaved != "",
	}
	for _, source := range append([]*jsapi.StreamSourceInfo{info.Mirror}, info.Sources...) {
		if source == nil {
			continue
		}
		row.CopyLag += source.Lag
		if source.Error != nil && s.Led {
			row.Trouble = true
			r.Problems = append(r.Problems, copyProblem(&row, source))
		}
	}
	if s.Led {
		row.Leader = r.Server.Name
		r.addFollowers(&row, info.Cluster)
		for i := range s.Consumers {
			r.addConsumer(account, &s.Consumers[i])
		}
	}
	r.Streams = append(r.Streams, row)
}

func (r *Report) addFollowers(row *Stream, members *jsapi.ClusterInfo) {
	if members == nil {
		return
	}
	var missing []string
	for _, p := range members.Replicas {
		row.Followers = append(row.Followers, Follower{Name: p.Name, Current: p.Current, Offline: p.Offline, Lag: p.Lag})
		if !p.Current {
			missing = append(missing, p.Name)
			r.Lacking[p.Name]++
		}
	}
	row.Trouble = row.Trouble || len(missing) > 0
	if 2*len(missing) > len(members.Replicas) {
		r.Problems = append(r.Problems, minorityProblem(row, missing))
	}
}

func (r *Report) addConsumer(account string, info *jsapi.ConsumerInfo) {
	row := Consumer{
		Account: account, Stream: info.Stream, Name: info.Name, Backlog: info.NumPending, AckPending: info.NumAckPending,
		Redelivered: info.NumRedelivered,
	}
	status, problem := diagnose(account, info)
	row.Status = status
	if problem != nil {
		r.Problems = append(r.Problems, *problem)
	}
	r.Consumers = append(r.Consumers, row)
}

// The bounds of a selection. With names of the longest kind, a Report stays below the default max_payload.
const (
	rowsMax        = 100
	filterBytesMax = 256
)

// selection says which rows a viewer wants.
type selection struct {
	// Filter is a part of the names, in lower case.
	Filter string `json:"filter"`
	// Order is "name", or else rows in trouble come first, and then large ones.
	Order string `json:"order"`
}

func newSelection(filter, order string) selection {
	if order != "name" {
		order = ""
	}
	return selection{Filter: strings.ToLower(filter[:min(len(filter), filterBytesMax)]), Order: order}
}

func (s selection) matches(names ...string) bool {
	return s.Filter == "" || slices.ContainsFunc(names, func(name string) bool { return strings.Contains(strings.ToLower(name), s.Filter) })
}

// selected returns a copy with the rows of a selection.
func (r *Report) selected(s selection) *Report {
	part := *r
	part.Streams = slices.DeleteFunc(slices.Clone(r.Streams), func(row Stream) bool { return !s.matches(row.Account, row.Name) })
	part.Consumers = slices.DeleteFunc(slices.Clone(r.Consumers), func(row Consumer) bool { return !s.matches(row.Account, row.Stream, row.Name) })
	part.StreamsTotal = len(part.Streams)
	part.ConsumersTotal = len(part.Consumers)
	part.keepFirst(s)
	return &part
}

// keepFirst sorts the rows and drops those beyond rowsMax.
func (r *Rows) keepFirst(s selection) {
	slices.SortFunc(r.Streams, func(a, b Stream) int {
		byName := cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.Name, b.Name))
		if s.Order == "name" {
			return byName
		}
		return cmp.Or(trueFirst(a.Trouble, b.Trouble), cmp.Compare(b.Bytes, a.Bytes), byName)
	})
	slices.SortFunc(r.Consumers, func(a, b Consumer) int {
		byName := cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.Stream, b.Stream), cmp.Compare(a.Name, b.Name))
		if s.Order == "name" {
			return byName
		}
		return cmp.Or(trueFirst(a.Status == stuck, b.Status == stuck), cmp.Compare(b.Backlog, a.Backlog), byName)
	})
	r.Streams = r.Streams[:min(len(r.Streams), rowsMax)]
	r.Consumers = r.Consumers[:min(len(r.Consumers), rowsMax)]
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}
